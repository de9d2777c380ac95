//! Runs the same random changes in an old and a new version of a program. The new one shows what should be stored.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde::{Deserialize, Serialize};

use super::tests::updated;

/// Which change, at which index, and a new ID. The rule counts structs with equal contents as one, so IDs are unique.
type Change = (u8, usize, u32);

macro_rules! program {
    ($version:ident { $($added:tt)* }) => {
        mod $version {
            use super::*;

            #[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
            struct Parcel { id: u32, grams: u32, $($added)* }

            #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
            #[serde(tag = "state")]
            enum Van { Loading { parcel: Parcel }, Driving { parcel: Parcel } }

            #[derive(Debug, PartialEq, Serialize, Deserialize)]
            pub(super) struct Depot {
                scans: u32,
                scale: Parcel,
                desk: Option<Parcel>,
                belt: Vec<Parcel>,
                shelves: BTreeMap<usize, Parcel>,
                vans: Vec<Van>,
                $($added)*
            }

            impl Depot {
                pub(super) fn change(&mut self, changes: &[Change]) {
                    for &(kind, index, id) in changes {
                        let new = Parcel { id, ..Parcel::default() };
                        let is_on_belt = index < self.belt.len();
                        match kind {
                            0 => self.scale.grams = id,
                            1 => self.scale = new,
                            2 => self.desk = None,
                            3 => self.desk = self.belt.pop(),
                            4 => self.belt.push(new),
                            5 => self.belt.reverse(),
                            6 if is_on_belt => drop(self.belt.remove(index)),
                            7 if is_on_belt => self.belt[index].grams = id,
                            8 if is_on_belt => self.belt[index].id = id,
                            9 if is_on_belt => std::mem::swap(&mut self.belt[index], &mut self.scale),
                            10 => drop(self.shelves.insert(index, new)),
                            11 => drop(self.shelves.remove(&index)),
                            12 => self.belt.extend(self.shelves.remove(&index)),
                            13 => self.vans.push(Van::Loading { parcel: self.scale.clone() }),
                            14 => {
                                if let Some(Van::Loading { parcel }) = self.vans.pop() {
                                    self.vans.insert(0, Van::Driving { parcel });
                                }
                            }
                            _ => self.scans += 1,
                        }
                    }
                }
            }
        }
    };
}

program!(old {});
program!(new { owner: Option<u32> });
program!(with_rest { #[serde(flatten)] rest: serde_json::Map<String, serde_json::Value> });

/// A stored value in which the `marked` parcels have the new field.
fn depot(marked: &BTreeSet<u32>) -> String {
    let parcel = |id| {
        let mut parcel = serde_json::json!({"id": id, "grams": 1});
        if marked.contains(&id) {
            parcel["owner"] = id.into();
        }
        parcel
    };
    let depot = serde_json::json!({
        "scans": 0, "owner": 99, "scale": parcel(0), "desk": parcel(1),
        "belt": [parcel(2), parcel(3), parcel(4)], "shelves": {"0": parcel(5), "1": parcel(6)},
        "vans": [{"state": "Loading", "parcel": parcel(7)}],
    });
    depot.to_string()
}

#[test]
fn an_update_is_right_or_refused_and_with_rest_it_is_always_right() {
    let config = Config {
        cases: 2_000,
        rng_seed: RngSeed::Fixed(7),
        failure_persistence: None,
        ..Config::default()
    };
    let marked = prop::collection::btree_set(0..8_u32, 0..7);
    let changes = prop::collection::vec((0..16_u8, 0..3_usize), 1..5);
    let accepted = std::cell::Cell::new(0);
    let result = TestRunner::new(config).run(&(marked, changes), |(marked, changes)| {
        let changes: Vec<Change> =
            changes.into_iter().zip(100..).map(|((kind, index), id)| (kind, index, id)).collect();
        let read = |json: &str| serde_json::from_str::<new::Depot>(json).unwrap();
        let stored = depot(&marked);
        let mut expected = read(&stored);
        expected.change(&changes);

        if let Ok(json) = updated::<old::Depot>(&stored, |depot| depot.change(&changes)) {
            prop_assert_eq!(&read(&json), &expected);
            accepted.set(accepted.get() + 1);
        }
        let json = updated::<with_rest::Depot>(&stored, |depot| depot.change(&changes))?;
        prop_assert_eq!(read(&json), expected);
        Ok(())
    });
    result.unwrap();
    assert!((800..1_600).contains(&accepted.get()), "both outcomes are common: {accepted:?}");
}
