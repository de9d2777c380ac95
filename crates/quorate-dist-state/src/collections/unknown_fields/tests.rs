use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::*;

/// What an update stores.
pub(super) fn updated<T: Serialize + DeserializeOwned>(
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
    let name = path.rsplit('.').next().unwrap().to_owned();
    Err(Undecided::Place { path: path.to_owned(), name })
}

#[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Item {
    n: u32,
}

#[test]
fn elements_may_be_added_removed_or_reordered_but_not_edited() {
    let update = |change: fn(&mut Vec<Item>)| {
        let stored = r#"{"a":[{"n":1,"x":5},{"n":2,"x":6}]}"#;
        updated::<BTreeMap<char, Vec<Item>>>(stored, |all| change(all.get_mut(&'a').unwrap()))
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
    assert_eq!(updated::<Vec<Entry>>(stored, |_| {}).unwrap(), stored);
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
        updated::<Vec<Slim>>(stored, |all| all[0].n = 7).unwrap(),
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
    assert_eq!(updated::<Renamed>(&stored, |_| {}).unwrap(), stored.replace("old", "new"));
    assert_eq!(updated::<Renamed>(r#"{"old":{"7":{"n":1,"x":5}}}"#, |_| {}), refused("old.7.x"));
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
    let expected = r#"[{"name":"p\u00e2t\u00e9","price":4,"tags":[2, 1],"x":5}]"#;
    assert_eq!(updated::<Vec<Dish>>(stored, |all| all.truncate(1)).unwrap(), expected);
}

#[test]
fn a_set_in_another_order_is_kept_or_refused_as_a_whole() {
    let stored = r#"[{"n":2,"x":6},{"n":1,"x":5}]"#;
    assert_eq!(updated::<BTreeSet<Item>>(stored, |_| {}).unwrap(), stored);
    assert_eq!(
        updated::<BTreeSet<Item>>(stored, |all| all.retain(|it| it.n == 1)),
        refused("[0].x")
    );
}

#[test]
fn a_very_deep_value_does_not_overflow_the_stack() {
    let deep = format!("{}1{}", r#"{"a":"#.repeat(10_000), "}".repeat(10_000));
    let stored = format!(r#"[{{"n":2,"x":{deep}}},{{"n":1}}]"#);
    assert!(updated::<BTreeSet<Item>>(&stored, |_| {}).unwrap() == stored);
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
    assert_eq!(updated::<Vec<Line>>(stored, |_| {}).unwrap(), expected);
    assert_eq!(updated::<BTreeSet<Line>>(r#"[{"n":2},{"n":1,"x":5}]"#, |_| {}), refused("[1].x"));
}

#[test]
fn an_alias_is_found_only_among_a_limited_number_of_unknown_fields() {
    #[derive(Serialize, Deserialize)]
    struct Stock {
        #[serde(alias = "count")]
        left: u32,
    }
    let wide = |name: &str, width: u32| {
        let others = Vec::from_iter((0..width).map(|n| format!(r#""x{n:02}":{n}"#))).join(",");
        format!(r#"{{"{name}":1,{others}}}"#)
    };
    let update = |stored: String| updated::<Stock>(&stored, |_| {});
    assert_eq!(update(wide("left", 99)).unwrap(), wide("left", 99));
    assert_eq!(update(wide("count", 63)).unwrap(), wide("left", 63));
    assert_eq!(update(wide("count", 64)), Err(Undecided::Fields("count".to_owned())));
}

#[test]
fn an_unknown_field_with_half_an_emoji_is_kept_in_an_array() {
    let stored = r#"[{"n":1,"x":5},{"n":2,"x":"\ud83d"}]"#;
    assert_eq!(updated::<Vec<Item>>(stored, |_| {}).unwrap(), stored);
}

#[test]
fn a_renamed_field_does_not_get_its_old_name_as_well() {
    #[derive(Serialize, Deserialize)]
    struct User {
        logins: u32,
        mail: Option<String>,
    }
    let stored = r#"{"logins":1,"email":"a"}"#;
    assert_eq!(
        updated::<User>(stored, |user| user.logins = 2).unwrap(),
        r#"{"logins":2,"email":"a"}"#
    );
}

#[test]
fn a_known_field_does_not_hide_an_unknown_one_of_the_same_name() {
    #[derive(Serialize, Deserialize)]
    struct Order {
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
        line: Item,
    }
    let stored = r#"{"note":null,"line":{"n":1,"note":"x"}}"#;
    assert_eq!(updated::<Order>(stored, |_| {}).unwrap(), r#"{"line":{"n":1,"note":"x"}}"#);
}

#[test]
fn a_known_field_does_not_hide_an_unknown_one_in_another_struct_at_its_depth() {
    #[derive(Serialize, Deserialize)]
    struct Sender {
        #[serde(alias = "note")]
        text: String,
    }
    #[derive(Serialize, Deserialize)]
    struct Order {
        a: Sender,
        b: Item,
    }
    let stored = r#"{"a":{"note":"a"},"b":{"n":1,"note":"x"}}"#;
    let expected = r#"{"a":{"text":"a"},"b":{"n":1,"note":"x"}}"#;
    assert_eq!(updated::<Order>(stored, |_| {}).unwrap(), expected);
}

#[test]
fn a_field_that_the_type_reads_but_does_not_write_is_not_kept() {
    #[derive(Serialize, Deserialize)]
    struct Account {
        #[serde(alias = "money")]
        cents: u32,
        #[serde(default, skip_serializing)]
        old_bonus: u32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        note: Option<String>,
    }
    let stored = r#"{"money":5,"old_bonus":2,"note":"x","new":true}"#;
    let migrate: fn(&mut Account) = |account| {
        account.cents += account.old_bonus;
        account.note = None;
    };
    assert_eq!(updated(stored, migrate).unwrap(), r#"{"cents":7,"new":true}"#);
}

#[test]
fn tagged_and_flattened_types_keep_unknown_fields_too() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Shape {
        Line {
            #[serde(flatten)]
            item: Item,
        },
    }
    let change: fn(&mut Shape) = |Shape::Line { item }| item.n = 2;
    let stored = r#"{"type":"Line","n":1,"colour":"red"}"#;
    assert_eq!(updated(stored, change).unwrap(), r#"{"type":"Line","n":2,"colour":"red"}"#);
}

#[test]
fn a_field_that_would_change_the_meaning_of_the_value_is_refused() {
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Invoice {
        Paid { cents: u32, at: u32 },
        Open { cents: u32 },
        Draft { text: String },
    }
    let open: fn(&mut Invoice) = |invoice| *invoice = Invoice::Open { cents: 7 };
    assert_eq!(updated(r#"{"text":"x","at":5}"#, open), refused("at"));
}

#[test]
fn the_error_has_the_lines_that_allow_the_update() {
    #[derive(Serialize, Deserialize)]
    struct Slim {
        n: u32,
        #[serde(default, skip_serializing, rename = "is.Paid")]
        _is_paid: IgnoredAny,
    }
    let stored = r#"[{"n":1,"is.Paid":true}]"#;
    let error = updated::<Vec<Item>>(stored, |all| all[0].n = 2).unwrap_err().to_string();
    for part in [
        r#""[0].is.Paid""#,
        "`#[serde(flatten)] rest: serde_json::Map<String, serde_json::Value>`",
        r#"`#[serde(default, skip_serializing, rename = "is.Paid")] _is_paid: serde::de::IgnoredAny`"#,
    ] {
        assert!(error.contains(part), "{error}");
    }
    assert_eq!(updated::<Vec<Slim>>(stored, |all| all[0].n = 2).unwrap(), r#"[{"n":2}]"#);
}

type Hosts = BTreeMap<Ipv6Addr, Vec<u32>>;

#[test]
fn another_spelling_of_a_map_key_is_not_an_unknown_field() {
    let reverse: fn(&mut Hosts) = |hosts| hosts.values_mut().next().unwrap().reverse();
    assert_eq!(updated(r#"{"FD00::1":[1,2]}"#, reverse).unwrap(), r#"{"fd00::1":[2,1]}"#);
}

/// How often an update decodes `stored`, whether it succeeds or is refused.
fn decodings<T: Serialize + DeserializeOwned>(stored: &Value, change: fn(&mut T)) -> u32 {
    thread_local!(static COUNT: Cell<u32> = const { Cell::new(0) });
    #[derive(Serialize)]
    struct Counted<T>(T);
    impl<'de, T: Deserialize<'de>> Deserialize<'de> for Counted<T> {
        fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            COUNT.set(COUNT.get() + 1);
            T::deserialize(from).map(Self)
        }
    }
    let _ = updated::<Counted<T>>(&stored.to_string(), |value| change(&mut value.0));
    COUNT.take()
}

#[test]
fn the_number_of_probes_does_not_grow_with_the_data() {
    #[derive(Serialize, Deserialize)]
    struct Row {
        id: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<u32>,
        #[serde(flatten)]
        columns: BTreeMap<String, u32>,
    }
    let rows =
        (0..200).map(|n| json!({"id": "a", "note": null, format!("column{n}"): n})).collect();
    assert!(decodings::<Vec<Row>>(&rows, |_| {}) < 10);
    let hosts = (1..100).map(|n| (format!("FD00::{n}"), json!([n])));
    assert!(decodings::<Hosts>(&hosts.collect(), |_| {}) < 10);
    let loads = (1..500).map(|n| json!([format!("FD00::{n}"), 0])).collect();
    let raise_all: fn(&mut Vec<(Ipv6Addr, u32)>) = |loads| {
        for (_, load) in loads {
            *load += 1;
        }
    };
    assert!(decodings(&loads, raise_all) < 100);
}
