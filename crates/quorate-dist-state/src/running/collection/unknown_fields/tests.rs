use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::*;

/// What a strict update stores.
pub(super) fn strictly<T: Serialize + DeserializeOwned>(
    stored: &str,
    change: impl FnOnce(&mut T),
) -> Result<String, Undecided> {
    let mut value: T = serde_json::from_str(stored).unwrap();
    let before = serde_json::to_string(&value).unwrap();
    change(&mut value);
    let after = serde_json::to_string(&value).unwrap();
    Ok(with_unknown_fields::<T>(Versions { stored, before: &before, after: &after })?
        .unwrap_or(after))
}

fn refused(path: &str) -> Result<String, Undecided> {
    Err(Undecided::Place(path.to_owned()))
}

#[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Item {
    n: u32,
}

#[test]
fn elements_may_be_added_removed_or_reordered_but_not_edited() {
    let update = |change: fn(&mut Vec<Item>)| {
        let stored = r#"{"a":[{"n":1,"x":5},{"n":2,"x":6}]}"#;
        strictly::<BTreeMap<char, Vec<Item>>>(stored, |all| change(all.get_mut(&'a').unwrap()))
    };
    assert_eq!(update(|all| all.reverse()).unwrap(), r#"{"a":[{"n":2,"x":6},{"n":1,"x":5}]}"#);
    assert_eq!(update(|all| all.truncate(1)).unwrap(), r#"{"a":[{"n":1,"x":5}]}"#);
    assert_eq!(
        update(|all| all.insert(0, Item { n: 3 })).unwrap(),
        r#"{"a":[{"n":3},{"n":1,"x":5},{"n":2,"x":6}]}"#
    );
    assert_eq!(update(|all| all[1].n = 3), refused("a[1].x"));
}

#[test]
fn a_field_that_one_variant_knows_can_be_new_to_another() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "t")]
    enum Entry {
        A { note: u32 },
        B {},
    }
    let stored = r#"[{"t":"A","note":1},{"t":"B","note":2}]"#;
    assert_eq!(strictly::<Vec<Entry>>(stored, |_| {}).unwrap(), stored);
}

#[test]
fn a_field_that_is_declared_as_removed_goes_with_all_its_contents() {
    #[derive(Serialize, Deserialize)]
    struct Slim {
        n: u32,
        #[serde(default, skip_serializing, rename = "old")]
        _old: IgnoredAny,
    }
    let stored = r#"[{"n":1,"old":{"a":{"b":1}}},{"n":2,"old":3,"x":6}]"#;
    assert_eq!(
        strictly::<Vec<Slim>>(stored, |all| all[0].n = 7).unwrap(),
        r#"[{"n":7},{"n":2,"x":6}]"#
    );
}

#[test]
fn an_alias_matters_only_if_there_are_unknown_fields_below_it() {
    #[derive(Serialize, Deserialize)]
    struct Renamed {
        #[serde(alias = "old")]
        new: BTreeMap<u32, Item>,
    }
    let items = Vec::from_iter((0..100).map(|n| format!(r#""{n}":{{"n":1}}"#))).join(",");
    let stored = format!(r#"{{"old":{{{items}}}}}"#);
    assert_eq!(strictly::<Renamed>(&stored, |_| {}).unwrap(), stored.replace("old", "new"));
    assert_eq!(strictly::<Renamed>(r#"{"old":{"7":{"n":1,"x":5}}}"#, |_| {}), refused("old.7.x"));
}

#[test]
fn the_spelling_of_another_language_does_not_keep_elements_from_being_paired() {
    #[derive(Serialize, Deserialize)]
    struct Dish {
        name: String,
        price: f64,
        tags: BTreeSet<u32>,
    }
    let stored = r#" [{"name": "p\u00e2t\u00e9", "price": 4, "tags": [2, 1], "x": 5}, {"name": "", "price": 1, "tags": []}]"#;
    let expected = r#"[{"name":"pâté","price":4.0,"tags":[1,2],"x":5}]"#;
    assert_eq!(strictly::<Vec<Dish>>(stored, |all| all.truncate(1)).unwrap(), expected);
}

#[test]
fn a_set_in_another_order_is_kept_or_refused_as_a_whole() {
    let stored = r#"[{"n":2,"x":6},{"n":1,"x":5}]"#;
    assert_eq!(strictly::<BTreeSet<Item>>(stored, |_| {}).unwrap(), stored);
    assert_eq!(
        strictly::<BTreeSet<Item>>(stored, |all| all.retain(|it| it.n == 1)),
        refused("[0].x")
    );
}

#[test]
fn a_very_deep_value_does_not_overflow_the_stack() {
    let deep = format!("{}1{}", r#"{"a":"#.repeat(10_000), "}".repeat(10_000));
    let stored = format!(r#"[{{"n":2,"x":{deep}}},{{"n":1}}]"#);
    assert!(strictly::<BTreeSet<Item>>(&stored, |_| {}).unwrap() == stored);
}

#[test]
fn an_unchanged_array_is_stored_with_the_fields_that_its_type_adds_and_drops() {
    #[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
    struct Line {
        n: u32,
        #[serde(default)]
        new: u32,
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
    }
    let stored = r#"[{"n":2,"note":null},{"n":1,"note":"","new":3,"x":5}]"#;
    let expected = r#"[{"n":2,"new":0},{"n":1,"new":3,"note":"","x":5}]"#;
    assert_eq!(strictly::<Vec<Line>>(stored, |_| {}).unwrap(), expected);
    assert_eq!(strictly::<BTreeSet<Line>>(r#"[{"n":2},{"n":1,"x":5}]"#, |_| {}), refused("[1].x"));
}
