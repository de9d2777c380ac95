//! `quoratectl kv usage`: shows which prefixes take the room.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clap::Args;
use indicatif::{HumanBytes, HumanCount};
use serde_json::json;

use super::many_keys::{Count, Direction, Listed, ManyKeys};
use crate::exit::CommandError;
use crate::online::Api;
use crate::output::print_table;
use crate::progress;

/// Shows the number and size of the keys for each segment after a prefix, the largest first
///
/// A segment ends with `/`. The size is that of keys and values; in memory, each key takes about 300 bytes more.
#[derive(Debug, Args)]
pub(super) struct Usage {
    #[arg(default_value = "")]
    prefix: String,
}

/// The counts by the prefix up to the next slash. `None` has the keys without one.
type Segments = BTreeMap<Option<Vec<u8>>, Count>;

impl Usage {
    pub(super) fn run(&self, api: &Api) -> Result<(), CommandError> {
        let mut segments = Vec::from_iter(self.count(&ManyKeys::connect(api)?)?);
        segments.sort_by_key(|(_, count)| Reverse(count.bytes));
        let name = |segment: &[u8]| String::from_utf8_lossy(segment).into_owned();
        if api.output.is_json() {
            let mut entries = Vec::new();
            for (segment, Count { keys, bytes }) in &segments {
                let prefix = segment.as_deref().map(name);
                entries.push(json!({ "prefix": prefix, "keys": keys, "bytes": bytes }));
            }
            api.output.print_json(&json!({ "segments": entries }));
            return Ok(());
        }
        let row = |(segment, count): &(Option<Vec<u8>>, Count)| {
            let prefix = segment.as_deref().map_or_else(|| "(no further /)".to_owned(), name);
            [prefix, HumanCount(count.keys).to_string(), HumanBytes(count.bytes).to_string()]
        };
        print_table(["PREFIX", "KEYS", "SIZE"], segments.iter().map(row).collect());
        Ok(())
    }

    /// Adds up small segments from their pages, and lets the node count one that reaches beyond a page. In reverse order,
    /// the page after a segment's own name skips all its keys.
    fn count(&self, keys: &ManyKeys) -> Result<Segments, CommandError> {
        let bar = progress::keys("counting");
        let mut segments = Segments::new();
        let mut after = None;
        loop {
            let page = keys.page(self.prefix.as_bytes(), after.as_deref(), Direction::Reverse)?;
            for Listed { row, .. } in &page.items {
                let count = segments.entry(self.segment_of(&row.key)).or_default();
                count.keys += 1;
                count.bytes += (row.key.len() + row.value.len()) as u64;
            }
            bar.inc(page.items.len() as u64);
            let last = match page.items.last() {
                Some(last) if page.more => last,
                _ => return Ok(segments),
            };
            after = match self.segment_of(&last.row.key) {
                Some(segment) => {
                    segments.insert(Some(segment.clone()), keys.count(&segment)?);
                    Some(segment)
                }
                None => Some(last.row.key.clone()),
            };
        }
    }

    fn segment_of(&self, key: &[u8]) -> Option<Vec<u8>> {
        let slash = key.iter().skip(self.prefix.len()).position(|byte| *byte == b'/')?;
        Some(key[..=self.prefix.len() + slash].to_vec())
    }
}
