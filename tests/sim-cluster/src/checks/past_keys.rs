//! [`PastKeys`]: the keys at each revision, against which pages, counts and reads of many keys are checked.
//!
//! Such a read is linearizable if it shows exactly the keys of its revision, and the cluster had that revision at some
//! time during the call. This file checks the first part.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_kv::{Found, KeyChange, KeyScan, Query, Revision};

/// Every change of each key, with the length of the new value.
#[derive(Debug, Default)]
pub(crate) struct PastKeys {
    changes: BTreeMap<Bytes, Vec<(Revision, Option<usize>)>>,
    newest: Revision,
}

/// A key, the revision of its last change, and the length of its value.
type Version = (Bytes, Revision, usize);

impl PastKeys {
    pub(super) fn add(&mut self, revision: Revision, changes: Vec<KeyChange>) {
        self.newest = revision;
        for KeyChange { key, value, .. } in changes {
            self.changes.entry(key).or_default().push((revision, value.map(|value| value.len())));
        }
    }

    /// Says what is wrong if `found` is not the result of `query` at `revision`.
    pub(crate) fn check(
        &self,
        query: &Query,
        found: &Found,
        revision: Revision,
    ) -> Result<(), String> {
        // The reference copy has not seen that entry yet.
        if revision > self.newest {
            return Ok(());
        }
        let expected = self.matching(query, revision);
        let is_right = match found {
            Found::Count { keys, bytes } => {
                let size: usize = expected.iter().map(|(key, _, length)| key.len() + length).sum();
                (*keys, *bytes) == (expected.len() as u64, size as u64)
            }
            Found::Listed { items, more } => {
                let items = items
                    .iter()
                    .map(|it| (it.key.clone(), it.item.mod_revision, it.item.value.len()));
                let items: Vec<Version> = items.collect();
                let is_cut = items.len() < expected.len();
                expected.starts_with(&items) && *more == is_cut && !(is_cut && items.is_empty())
            }
            _ => true,
        };
        if is_right {
            return Ok(());
        }
        Err(format!("{query:?} does not show the keys that {revision:?} had: {expected:?}"))
    }

    /// The keys that `query` asks for, in its order and without any limit.
    fn matching(&self, query: &Query, revision: Revision) -> Vec<Version> {
        let below = |prefix| self.changes.keys().filter(move |key| key.starts_with(prefix));
        let keys: Vec<&Bytes> = match query {
            Query::GetMany { keys } => keys.iter().collect(),
            Query::Count { prefix } => below(prefix).collect(),
            Query::Scan(KeyScan { prefix, after, reverse: false, .. }) => {
                below(prefix).filter(|key| Some(*key) > after.as_ref()).collect()
            }
            Query::Scan(KeyScan { prefix, after, reverse: true, .. }) => below(prefix)
                .rev()
                .filter(|key| after.as_ref().is_none_or(|it| *key < it))
                .collect(),
            _ => Vec::new(),
        };
        keys.into_iter().filter_map(|key| self.version(key, revision)).collect()
    }

    fn version(&self, key: &Bytes, revision: Revision) -> Option<Version> {
        let changes = self.changes.get(key)?;
        let (changed, length) = changes.iter().rfind(|(changed, _)| *changed <= revision)?;
        Some((key.clone(), *changed, (*length)?))
    }
}

#[cfg(test)]
mod tests {
    use quorate_kv::{Item, Listed};

    use super::*;

    #[test]
    fn a_read_must_show_the_keys_of_its_own_revision() {
        let mut past = PastKeys::default();
        for (revision, key, value) in [(1, "a", Some("x")), (2, "b", Some("x")), (3, "a", None)] {
            let revision = Revision(revision);
            past.add(
                revision,
                vec![KeyChange { revision, key: key.into(), value: value.map(Bytes::from) }],
            );
        }
        let fitting = |query: Query, found: Found| {
            Vec::from_iter((0..=3).filter(|at| past.check(&query, &found, Revision(*at)).is_ok()))
        };
        let count = || Query::Count { prefix: Bytes::new() };
        assert_eq!(fitting(count(), Found::Count { keys: 1, bytes: 2 }), [1, 3]);

        let item = Item {
            value: "x".into(),
            create_revision: Revision(2),
            mod_revision: Revision(2),
            version: 1,
        };
        let only_b = |more| Found::Listed {
            items: vec![Listed {
                key: "b".into(),
                item: item.clone(),
                ttl: None,
                has_session: false,
            }],
            more,
        };
        let backwards = || Query::Scan(KeyScan { reverse: true, ..KeyScan::of(Bytes::new()) });
        assert_eq!(fitting(backwards(), only_b(true)), [2]);
        assert_eq!(fitting(backwards(), only_b(false)), [3]);
        assert_eq!(
            fitting(Query::GetMany { keys: vec!["a".into(), "b".into()] }, only_b(false)),
            [3]
        );
    }
}
