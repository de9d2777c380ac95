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
    let mut unknown = BTreeSet::new();
    let mut all = Merge::new(|field| {
        unknown.insert(field.clone());
        0
    });
    all.value(versions, 0);
    if all.has_unmatched_element {
        tracing::warn!(
            "an update drops the unknown fields of an array element that it has replaced, or whose first field it has changed"
        );
    }
    if !unknown.is_empty() && !are_ignored::<T>(versions, |field| unknown.contains(field)) {
        unknown.retain(|field| are_ignored::<T>(versions, |other| other == field));
    }
    if unknown.is_empty() {
        return None;
    }
    Some(Merge::new(|field| usize::from(unknown.contains(field))).value(versions, 0))
}

/// The depth and the name of a field. All elements of an array or a map share them.
type Field = (usize, String);

/// Whether `T` ignores the fields that are `chosen`. It may also read a field that it doesn't write, through `alias` or
/// `skip_serializing`. Serde rejects a duplicate of any field that it reads, so the trial has each field twice.
fn are_ignored<T: Serialize + DeserializeOwned>(
    versions: Versions<'_>,
    chosen: impl Fn(&Field) -> bool,
) -> bool {
    let trial = Merge::new(|field| if chosen(field) { 2 } else { 0 }).value(versions, 0);
    let as_read = |text: &str| -> Option<Value> {
        let encoded = serde_json::to_vec(&serde_json::from_str::<T>(text).ok()?).ok()?;
        let mut value = serde_json::from_slice(&encoded).ok()?;
        normalise(&mut value);
        Some(value)
    };
    as_read(&trial).is_some_and(|trial| Some(trial) == as_read(versions.after))
}

/// Sorts all arrays and objects, because a hash set has another order each time that it is decoded.
fn normalise(value: &mut Value) {
    match value {
        Value::Array(elements) => {
            for element in elements.iter_mut() {
                normalise(element);
            }
            elements.sort_by_cached_key(Value::to_string);
        }
        Value::Object(fields) => {
            for field in fields.values_mut() {
                normalise(field);
            }
            fields.sort_keys();
        }
        _ => {}
    }
}

/// One pass over the three versions.
struct Merge<F> {
    /// How many copies of an unknown field the result gets.
    copies: F,
    /// Whether an element with unknown fields is gone, while another one is new and may be the same.
    has_unmatched_element: bool,
}

impl<F: FnMut(&Field) -> usize> Merge<F> {
    const fn new(copies: F) -> Self {
        Self { copies, has_unmatched_element: false }
    }

    fn value(&mut self, versions: Versions<'_>, depth: usize) -> String {
        if versions.stored == versions.before {
            return versions.after.to_owned();
        }
        self.object(versions, depth)
            .or_else(|| self.array(versions, depth))
            .unwrap_or_else(|| versions.after.to_owned())
    }

    fn object(&mut self, versions: Versions<'_>, depth: usize) -> Option<String> {
        let stored = fields(versions.stored)?;
        let before = fields(versions.before)?;
        let after = fields(versions.after)?;
        let field = |name: &str, value: &str| format!("{}:{value}", Value::from(name));
        let mut unknown = Vec::new();
        for (name, value) in &stored {
            if !before.contains_key(name) && !after.contains_key(name) {
                let copies = (self.copies)(&(depth, name.clone()));
                unknown.extend(std::iter::repeat_n(field(name, value), copies));
            }
        }
        let mut merged = Vec::new();
        for (name, &after) in &after {
            match (stored.get(name), before.get(name)) {
                (Some(stored), Some(before)) => {
                    let value = self.value(Versions { stored, before, after }, depth + 1);
                    merged.push(field(name, &value));
                }
                // If the newer program has renamed this field and has an alias for it, it can't read both names.
                (None, Some(&before))
                    if !unknown.is_empty() && before == after && is_empty(after) => {}
                _ => merged.push(field(name, after)),
            }
        }
        merged.append(&mut unknown);
        Some(format!("{{{}}}", merged.join(",")))
    }

    fn array(&mut self, versions: Versions<'_>, depth: usize) -> Option<String> {
        let before = elements(versions.before)?;
        let after = elements(versions.after)?;
        let stored = stored_elements(&elements(versions.stored)?, &before)?;
        let origins = origins(&before, &after);
        if origins.contains(&None) {
            let kept: BTreeSet<usize> = origins.iter().flatten().copied().collect();
            let has_more = |at: usize| stored[at].len() > before[at].len();
            self.has_unmatched_element |=
                (0..before.len()).any(|at| !kept.contains(&at) && has_more(at));
        }
        let mut merged = Vec::new();
        for (after, origin) in after.into_iter().zip(origins) {
            merged.push(match origin {
                Some(at) => self
                    .value(Versions { stored: stored[at], before: before[at], after }, depth + 1),
                None => after.to_owned(),
            });
        }
        Some(format!("[{}]", merged.join(",")))
    }
}

/// Whether this is the JSON of a typical default.
fn is_empty(json: &str) -> bool {
    ["null", "false", "0", "0.0", r#""""#, "[]", "{}"].contains(&json)
}

/// For each element of `before`, the stored one from which it was decoded. A set may have changed their order.
fn stored_elements<'a>(stored: &[&'a str], before: &[&'a str]) -> Option<Vec<&'a str>> {
    let parse = |elements: &[&str]| -> Option<Vec<Value>> {
        elements.iter().map(|element| serde_json::from_str(element).ok()).collect()
    };
    let mut unused: VecDeque<_> = parse(stored)?.into_iter().zip(stored).collect();
    let mut found = Vec::new();
    for (value, text) in parse(before)?.iter().zip(before) {
        let has_fields = value.is_object() || value.is_array();
        let at = has_fields.then(|| unused.iter().position(|(stored, _)| agree(stored, value)));
        let source = at.flatten().and_then(|at| unused.remove(at));
        found.push(source.map_or(*text, |(_, stored)| *stored));
    }
    Some(found)
}

/// Whether `known` may be what a type has made of `stored`: they differ in no field that both have.
fn agree(stored: &Value, known: &Value) -> bool {
    match (stored, known) {
        (Value::Object(stored), Value::Object(known)) => known
            .iter()
            .all(|(name, known)| stored.get(name).is_none_or(|stored| agree(stored, known))),
        (Value::Array(stored), Value::Array(known)) => {
            let is_in_place = |(stored, known)| agree(stored, known);
            let is_anywhere = |known| stored.iter().any(|stored| agree(stored, known));
            stored.len() == known.len()
                && (stored.iter().zip(known).all(is_in_place) || known.iter().all(is_anywhere))
        }
        // A float may be stored without its fraction, or with more digits than an `f32` keeps.
        (Value::Number(stored), Value::Number(known)) if known.is_f64() => {
            let both = stored.as_f64().zip(known.as_f64());
            both.is_some_and(|(stored, known)| (stored - known).abs() <= stored.abs() * 1e-6)
        }
        _ => stored == known,
    }
}

/// For each element of `after`, the index that it had in `before`; `None` for a new one.
///
/// JSON doesn't show whether an element was changed or replaced, and a new one must not inherit the fields of another. A
/// changed element therefore counts as the same only if its first field, which usually identifies it, is.
fn origins(before: &[&str], after: &[&str]) -> Vec<Option<usize>> {
    let mut unchanged: BTreeMap<&str, VecDeque<usize>> = BTreeMap::new();
    for (at, element) in before.iter().enumerate() {
        unchanged.entry(element).or_default().push_back(at);
    }
    let mut origins: Vec<Option<usize>> =
        after.iter().map(|element| unchanged.get_mut(element)?.pop_front()).collect();

    // The elements that are left, on both sides, by their first field.
    let mut changed: BTreeMap<Option<&str>, (Vec<usize>, Vec<usize>)> = BTreeMap::new();
    for at in unchanged.into_values().flatten() {
        changed.entry(first_member(before[at])).or_default().0.push(at);
    }
    for at in (0..after.len()).filter(|at| origins[*at].is_none()) {
        changed.entry(first_member(after[at])).or_default().1.push(at);
    }
    changed.remove(&None);
    for (from, to) in changed.into_values() {
        if let ([from], [to]) = (&from[..], &to[..]) {
            origins[*to] = Some(*from);
        }
    }
    origins
}

/// The value of the first field of an object, or the first element of a tuple.
fn first_member(json: &str) -> Option<&str> {
    match fields(json) {
        // The values are slices of `json`.
        Some(fields) => fields.into_values().min_by_key(|value| value.as_ptr()),
        None => elements(json)?.first().copied(),
    }
}

fn fields(json: &str) -> Option<BTreeMap<String, &str>> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
    Some(fields.into_iter().map(|(name, value)| (name, value.get())).collect())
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

    #[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
    struct Player {
        name: char,
        goals: u32,
    }

    const PLAYERS: &str =
        r#"[{"name":"z","goals":1,"admin":true},{"name":"a","goals":1,"admin":false}]"#;

    /// The name, the goals and the unknown field of each player.
    fn players(json: &str) -> String {
        let players: Vec<Value> = serde_json::from_str(json).unwrap();
        let text =
            |it: &Value| format!("{}{} {}", it["name"].as_str().unwrap(), it["goals"], it["admin"]);
        players.iter().map(text).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn the_fields_of_an_element_stay_with_it_and_never_go_to_another() {
        let check = |change: fn(&mut Vec<Player>), expected: &str| {
            assert_eq!(players(&updated(PLAYERS, change)), expected);
        };
        check(|all| all[1].goals = 3, "z1 true, a3 false");
        check(|all| all.reverse(), "a1 false, z1 true");
        check(|all| all.retain(|player| player.name == 'a'), "a1 false");
        check(|all| all[0] = Player { name: 'g', goals: 1 }, "g1 null, a1 false");
        let score_and_sort: fn(&mut Vec<Player>) = |all| {
            all[0].goals = 2;
            all[1].goals = 3;
            all.push(Player { name: 'g', goals: 0 });
            all.sort();
        };
        check(score_and_sort, "a3 false, g0 null, z2 true");
        assert_eq!(players(&updated::<BTreeSet<Player>>(PLAYERS, |_| {})), "a1 false, z1 true");
    }

    #[test]
    #[expect(clippy::disallowed_types, reason = "users have such types")]
    fn the_order_of_a_hash_set_does_not_matter() {
        #[derive(Serialize, Deserialize)]
        struct User {
            roles: std::collections::HashSet<u32>,
        }
        let stored = r#"{"roles":[1,2,3,4,5,6,7,8,9,10,11,12],"mfa":true}"#;
        assert!(updated::<User>(stored, |_| {}).ends_with(r#"],"mfa":true}"#));
    }

    #[test]
    fn a_renamed_field_does_not_get_its_old_name_as_well() {
        #[derive(Serialize, Deserialize)]
        struct User {
            logins: u32,
            mail: Option<String>,
        }
        let stored = r#"{"logins":1,"email":"a"}"#;
        assert_eq!(updated::<User>(stored, |user| user.logins = 2), r#"{"logins":2,"email":"a"}"#);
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
        assert_eq!(updated::<Order>(stored, |_| {}), r#"{"line":{"n":1,"note":"x"}}"#);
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
