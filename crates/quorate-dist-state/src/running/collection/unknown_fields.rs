//! Keeps the JSON fields that an update's type doesn't know, so that an old program doesn't erase those of a new one.
//!
//! Three versions of a value are compared: as it is stored, as the type encodes it before the change, and after it. A
//! field that only the first one has is unknown. Everything is copied as text, so that numbers keep their precision.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;

/// The three versions of a value, or of a part of it, as JSON.
#[derive(Clone, Copy)]
pub(super) struct Versions<'a> {
    pub(super) stored: &'a str,
    pub(super) before: &'a str,
    pub(super) after: &'a str,
}

/// The changed value, with the stored fields that `T` ignores. `None` if there are none.
pub(super) fn with_unknown_fields<T: Serialize + DeserializeOwned>(
    versions: Versions<'_>,
) -> Option<String> {
    if versions.stored == versions.before {
        return None;
    }
    let mut names = BTreeSet::new();
    merge(versions, &mut |name| {
        names.insert(name.to_owned());
        0
    });
    if !names.is_empty() && !are_ignored::<T>(versions, |name| names.contains(name)) {
        names.retain(|name| are_ignored::<T>(versions, |other| other == name));
    }
    if names.is_empty() {
        return None;
    }
    Some(merge(versions, &mut |name| usize::from(names.contains(name))))
}

/// Whether `T` ignores the fields that are `chosen`. It may also read a field that it doesn't write, through `alias` or
/// `skip_serializing`. Serde rejects a duplicate of any field that it reads, so the trial has each field twice.
fn are_ignored<T: Serialize + DeserializeOwned>(
    versions: Versions<'_>,
    chosen: impl Fn(&str) -> bool,
) -> bool {
    let trial = merge(versions, &mut |name| if chosen(name) { 2 } else { 0 });
    let as_read = |text: &str| -> Option<Value> {
        let encoded = serde_json::to_vec(&serde_json::from_str::<T>(text).ok()?).ok()?;
        serde_json::from_slice(&encoded).ok()
    };
    as_read(&trial).is_some_and(|trial| Some(trial) == as_read(versions.after))
}

/// How many copies of the unknown field with this name the result gets.
type Copies<'a> = &'a mut dyn FnMut(&str) -> usize;

fn merge(versions: Versions<'_>, copies: Copies<'_>) -> String {
    if versions.stored == versions.before {
        return versions.after.to_owned();
    }
    merge_objects(versions, copies)
        .or_else(|| merge_arrays(versions, copies))
        .unwrap_or_else(|| versions.after.to_owned())
}

fn merge_objects(versions: Versions<'_>, copies: Copies<'_>) -> Option<String> {
    let stored = fields(versions.stored)?;
    let before = fields(versions.before)?;
    let after = fields(versions.after)?;
    let field = |name: &str, value: &str| format!("{}:{value}", Value::from(name));
    let mut merged = Vec::new();
    for (name, after) in &after {
        let value = match (stored.get(name), before.get(name)) {
            (Some(stored), Some(before)) => {
                let versions =
                    Versions { stored: stored.get(), before: before.get(), after: after.get() };
                merge(versions, copies)
            }
            _ => after.get().to_owned(),
        };
        merged.push(field(name, &value));
    }
    for (name, value) in &stored {
        if !before.contains_key(name) && !after.contains_key(name) {
            merged.extend(std::iter::repeat_n(field(name, value.get()), copies(name)));
        }
    }
    Some(format!("{{{}}}", merged.join(",")))
}

fn merge_arrays(versions: Versions<'_>, copies: Copies<'_>) -> Option<String> {
    let stored = elements(versions.stored)?;
    let before = elements(versions.before)?;
    let after = elements(versions.after)?;
    if stored.len() != before.len() {
        return None;
    }
    let mut merged = Vec::new();
    for (after, origin) in after.iter().zip(origins(&before, &after)) {
        merged.push(match origin {
            Some(at) => merge(Versions { stored: stored[at], before: before[at], after }, copies),
            None => (*after).to_owned(),
        });
    }
    Some(format!("[{}]", merged.join(",")))
}

/// For each element of `after`, the index that it had in `before`; `None` for a new one. An unchanged element is
/// recognised wherever it has moved, and a changed one only in its place, in an array of the same length.
fn origins(before: &[&str], after: &[&str]) -> Vec<Option<usize>> {
    let is_same_length = before.len() == after.len();
    let mut origins = vec![None; after.len()];
    let mut moved: BTreeMap<&str, VecDeque<usize>> = BTreeMap::new();
    for (at, element) in before.iter().enumerate() {
        if is_same_length && after[at] == *element {
            origins[at] = Some(at);
        } else {
            moved.entry(element).or_default().push_back(at);
        }
    }
    for (origin, element) in origins.iter_mut().zip(after) {
        if origin.is_none() {
            *origin = moved.get_mut(element).and_then(VecDeque::pop_front);
        }
    }
    if is_same_length {
        for at in moved.into_values().flatten() {
            origins[at].get_or_insert(at);
        }
    }
    origins
}

fn fields(json: &str) -> Option<BTreeMap<String, &RawValue>> {
    serde_json::from_str(json).ok()
}

fn elements(json: &str) -> Option<Vec<&str>> {
    let elements: Vec<&RawValue> = serde_json::from_str(json).ok()?;
    Some(elements.into_iter().map(RawValue::get).collect())
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    /// What an update stores.
    fn updated<T: Serialize + DeserializeOwned>(stored: &str, change: fn(&mut T)) -> String {
        let mut value: T = serde_json::from_str(stored).unwrap();
        let before = serde_json::to_string(&value).unwrap();
        change(&mut value);
        let after = serde_json::to_string(&value).unwrap();
        with_unknown_fields::<T>(Versions { stored, before: &before, after: &after })
            .unwrap_or(after)
    }

    #[derive(Serialize, Deserialize)]
    struct Item {
        n: u32,
    }

    #[test]
    fn unknown_fields_keep_their_text_at_any_depth() {
        let stored =
            r#"{"a":{"id":340282366920938463463374607431768211455,"n":1},"b":{"n":2,"x":1}}"#;
        let change: fn(&mut BTreeMap<String, Item>) = |items| {
            items.get_mut("a").unwrap().n = 7;
            items.remove("b");
        };
        let expected = r#"{"a":{"n":7,"id":340282366920938463463374607431768211455}}"#;
        assert_eq!(updated(stored, change), expected);
    }

    #[test]
    fn the_fields_of_an_element_stay_with_it() {
        let stored = r#"[{"n":1,"x":"a"},{"n":2,"x":"b"}]"#;
        let check = |change: fn(&mut Vec<Item>), expected: &str| {
            assert_eq!(updated(stored, change), expected);
        };
        check(|items| items[1].n = 3, r#"[{"n":1,"x":"a"},{"n":3,"x":"b"}]"#);
        check(|items| items[0].n = 2, r#"[{"n":2,"x":"a"},{"n":2,"x":"b"}]"#);
        check(|items| items.reverse(), r#"[{"n":2,"x":"b"},{"n":1,"x":"a"}]"#);
        check(|items| items.retain(|item| item.n == 2), r#"[{"n":2,"x":"b"}]"#);
        let rotate: fn(&mut Vec<Item>) = |items| {
            items.remove(0);
            items.push(Item { n: 3 });
        };
        check(rotate, r#"[{"n":2,"x":"b"},{"n":3}]"#);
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
        assert_eq!(updated(stored, migrate), r#"{"cents":7,"new":true}"#);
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
        assert_eq!(updated(stored, change), r#"{"n":2,"type":"Line","colour":"red"}"#);
    }
}
