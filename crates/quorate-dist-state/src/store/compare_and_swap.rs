//! Applies a compare-and-swap of one key.

use bytes::Bytes;
use quorate_core::mutant;

use super::Store;
use crate::protocol::command::Expected;
use crate::protocol::item::Revision;
use crate::protocol::reply::Reply;

impl Store {
    pub(super) fn compare_and_swap(
        &mut self,
        now: Revision,
        key: Bytes,
        expected: &Expected,
        new: Option<Bytes>,
    ) -> Reply {
        let swapped = self.keys.matches(&key, expected) || mutant!("cas-always-swaps");
        if swapped {
            self.make_permanent(&key);
            match new {
                Some(value) => {
                    self.keys.put(now, key.clone(), value);
                }
                None => {
                    self.keys.delete(now, &key);
                }
            }
        }
        Reply::Swapped { swapped, current: self.get(&key), revision: self.revision() }
    }
}
