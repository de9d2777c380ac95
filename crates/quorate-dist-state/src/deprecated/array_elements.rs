//! Finds the same element in the versions of a JSON array, so that an update keeps its unknown fields with it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;

/// For each element of `before`, the stored one from which it was decoded. A set may have changed their order.
pub(super) fn stored_elements<'a>(stored: &[&'a str], before: &[&'a str]) -> Vec<&'a str> {
    let mut unused = Unused::new(stored.iter().map(|element| parse(element)).collect());
    let mut decoded = Unused::new(before.iter().map(|element| parse(element)).collect());
    let mut found = vec![None; before.len()];
    // A first field that is unique on both sides decides before a vaguer match can.
    for (at, text) in before.iter().enumerate() {
        if decoded.only_one_like(text).is_some()
            && let Some(source) = unused.only_one_like(text)
            && agree(&unused.values[source], &decoded.values[at])
        {
            unused.remove(source);
            found[at] = Some(source);
        }
    }
    let variants: BTreeSet<&String> = decoded.values.iter().filter_map(variant).collect();
    for (at, value) in decoded.values.iter().enumerate() {
        if found[at].is_none() && (value.is_object() || value.is_array()) {
            found[at] = unused.take(value, before[at], &variants);
        }
    }
    let source = |(found, text): (Option<usize>, &&'a str)| {
        let found = found.or_else(|| unused.only_one_like(text));
        found.or_else(|| unused.only_one_with_first_two_fields(text)).map_or(*text, |at| stored[at])
    };
    found.into_iter().zip(before).map(source).collect()
}

/// A field that a `Value` can't hold, such as text with a lone surrogate, becomes null.
fn parse(element: &str) -> Value {
    serde_json::from_str(element).unwrap_or_else(|_| {
        let Some(fields) = fields(element) else { return Value::Null };
        let readable = |(name, text)| (name, serde_json::from_str(text).unwrap_or_default());
        Value::Object(fields.into_iter().map(readable).collect())
    })
}

/// The elements of one version of an array that have no counterpart yet.
struct Unused {
    values: Vec<Value>,
    indexes: BTreeSet<usize>,
    /// The same indexes, by the name and the value of each field that is the first one of a decoded element.
    by_field: BTreeMap<String, BTreeMap<String, BTreeSet<usize>>>,
}

impl Unused {
    fn new(values: Vec<Value>) -> Self {
        Self { indexes: (0..values.len()).collect(), values, by_field: BTreeMap::new() }
    }

    /// Takes the first element that agrees with `known`, whose JSON is `text`, and isn't another of the `variants`.
    fn take(&mut self, known: &Value, text: &str, variants: &BTreeSet<&String>) -> Option<usize> {
        let is_other_variant = |stored: &Value| {
            variant(stored).is_some_and(|name| variants.contains(name) && known.get(name).is_none())
        };
        let first_field = self.index_first_field(text);
        let alike = first_field.and_then(|(name, value)| self.by_field.get(&name)?.get(&value));
        // The next element is the usual match, and the index keeps a set in another order from taking quadratic time.
        let next = self.indexes.first().into_iter();
        let mut candidates = next.chain(alike.into_iter().flatten()).chain(&self.indexes).copied();
        let at = candidates
            .find(|at| !is_other_variant(&self.values[*at]) && agree(&self.values[*at], known))?;
        self.remove(at);
        Some(at)
    }

    fn remove(&mut self, at: usize) {
        self.indexes.remove(&at);
        for (name, by_value) in &mut self.by_field {
            let value = self.values[at].get(name).map(Value::to_string);
            if let Some(alike) = value.and_then(|value| by_value.get_mut(&value)) {
                alike.remove(&at);
            }
        }
    }

    /// A type may write a known field differently from how it is stored. Then only the first field can tell.
    fn only_one_like(&mut self, text: &str) -> Option<usize> {
        let (name, value) = self.index_first_field(text)?;
        let alike = self.by_field.get(&name)?.get(&value)?;
        if alike.len() == 1 { alike.first().copied() } else { None }
    }

    /// The first field may be the tag of an enum, which many elements share.
    fn only_one_with_first_two_fields(&mut self, text: &str) -> Option<usize> {
        let (tag_name, tag) = self.index_first_field(text)?;
        let (id_name, id) = members(text).into_iter().nth(1)?;
        let id: Value = serde_json::from_str(id).ok()?;
        let same_tag = self.by_field.get(&tag_name)?.get(&tag)?.iter().copied();
        let mut alike = same_tag.filter(|at| self.values[*at].get(&id_name) == Some(&id));
        let first = alike.next()?;
        let is_unique = alike.next().is_none();
        is_unique.then_some(first)
    }

    /// Returns the keys of the first field of `text` in `by_field`. Maps have other names in each element, so only a few
    /// names are indexed.
    fn index_first_field(&mut self, text: &str) -> Option<(String, String)> {
        let (name, value) = members(text).into_iter().next()?;
        let value: Value = serde_json::from_str(value).ok()?;
        if !self.by_field.contains_key(&name) && self.by_field.len() < INDEXED_NAMES_MAX {
            let by_value = self.by_field.entry(name.clone()).or_default();
            for at in &self.indexes {
                if let Some(value) = self.values[*at].get(&name) {
                    by_value.entry(value.to_string()).or_default().insert(*at);
                }
            }
        }
        Some((name, value.to_string()))
    }
}

const INDEXED_NAMES_MAX: usize = 32;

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

/// The name of the variant, if `value` looks like an enum in serde's default form.
fn variant(value: &Value) -> Option<&String> {
    let (name, content) = value.as_object().filter(|fields| fields.len() == 1)?.iter().next()?;
    content.is_object().then_some(name)
}

/// For each element of `after`, the index that it had in `before`; `None` for a new one.
///
/// JSON doesn't show whether an element was changed or replaced, and a new one must not inherit the fields of another. A
/// changed element therefore counts as the same only if its first field, which usually identifies it, is. The tag of an
/// enum identifies nothing, so the field after it must be the same, too.
pub(super) fn origins(
    before: &[&str],
    after: &[&str],
    tags: &Tags<'_>,
    depth: usize,
) -> Vec<Option<usize>> {
    let mut unchanged: BTreeMap<&str, VecDeque<usize>> = BTreeMap::new();
    for (at, element) in before.iter().enumerate() {
        unchanged.entry(element).or_default().push_back(at);
    }
    let mut origins: Vec<Option<usize>> =
        after.iter().map(|element| unchanged.get_mut(element)?.pop_front()).collect();

    let new: Vec<usize> = (0..after.len()).filter(|at| origins[*at].is_none()).collect();
    let has_tags = new.iter().any(|at| tags.begins_with_tag(after[*at], depth));
    let identity = |element| -> Vec<&str> {
        let members = members(element).into_iter().map(|(_, value)| value);
        members.take(if has_tags { 2 } else { 1 }).collect()
    };

    // The elements that are left, on both sides, by their identity.
    let mut changed: BTreeMap<Vec<&str>, Unmatched> = BTreeMap::new();
    for &at in unchanged.values().flatten() {
        changed.entry(identity(before[at])).or_default().gone.push(at);
    }
    if changed.is_empty() {
        return origins;
    }
    for at in new {
        changed.entry(identity(after[at])).or_default().new.push(at);
    }
    changed.remove(&Vec::new());

    // If several elements share an identity, nothing shows which of two equal ones is gone. And if one has moved, the
    // leftovers are more likely a removed and an added element than a changed one.
    for (at, origin) in origins.iter_mut().enumerate() {
        let Some(from) = *origin else { continue };
        let Some(alike) = changed.get_mut(&identity(after[at])) else { continue };
        let has_lost_twin = !unchanged[after[at]].is_empty();
        alike.is_ambiguous |= has_lost_twin || from != at;
        if has_lost_twin {
            *origin = None;
        }
    }
    for Unmatched { gone, new, is_ambiguous } in changed.into_values() {
        if !is_ambiguous && let ([from], [to]) = (&gone[..], &new[..]) {
            origins[*to] = Some(*from);
        }
    }
    origins
}

/// The indexes of the elements with one identity that have no counterpart in the other version of the array.
#[derive(Default)]
struct Unmatched {
    gone: Vec<usize>,
    new: Vec<usize>,
    is_ambiguous: bool,
}

/// Finds out which fields of a changed value are the tags of enums, because JSON doesn't show that.
pub(super) struct Tags<'a> {
    whole: &'a str,
    /// Decodes a text as the type of the whole value, and encodes it again.
    round_trip: fn(&str) -> serde_json::Result<String>,
    /// The results so far, by the depth and the names of the element's first two fields.
    known: RefCell<BTreeMap<(usize, Vec<String>), bool>>,
}

impl<'a> Tags<'a> {
    /// `whole` is an encoded `T`.
    pub(super) fn of<T: Serialize + DeserializeOwned>(whole: &'a str) -> Self {
        let round_trip = |text: &str| serde_json::to_string(&serde_json::from_str::<T>(text)?);
        Self { whole, round_trip, known: RefCell::default() }
    }

    /// `element` is a slice of the whole value.
    fn begins_with_tag(&self, element: &str, depth: usize) -> bool {
        let members = members(element);
        let Some((_, value)) = members.first() else { return false };
        if !value.starts_with('"') {
            return false;
        }
        let mut key = (depth, Vec::from_iter(members.iter().take(2).map(|(name, _)| name.clone())));
        let mut known = self.known.borrow_mut();
        // With a flattened map, the second name is data, and each element would need its own trial.
        if known.len() >= INDEXED_NAMES_MAX && !known.contains_key(&key) {
            key.1.truncate(1);
        }
        *known.entry(key).or_insert_with(|| self.is_tag(value, element))
    }

    /// Tries wrong values in place of `element` and of its first field `value`, to learn what serde expects there.
    fn is_tag(&self, value: &str, element: &str) -> bool {
        let error_without = |part| self.try_with(part, "true").err().map(|error| error.to_string());
        match error_without(value).filter(|error| !error.contains("untagged enum")) {
            Some(error) if error.contains("variant identifier") => true,
            // With `#[serde(content)]`, a tag is decoded like a field that holds an enum, which can be an ID.
            Some(_) => {
                error_without(element).is_some_and(|it| it.contains("adjacently tagged enum"))
            }
            // An untagged enum or a flattened option around the array has swallowed the error.
            None => !self.looks_like_id(value),
        }
    }

    /// A date begins with a digit, and free text, a UUID or an address may end in any. The name of a variant rarely does.
    fn looks_like_id(&self, value: &str) -> bool {
        let mut other: String = serde_json::from_str(value).unwrap_or_default();
        if other.starts_with(|first: char| first.is_ascii_digit()) {
            return true;
        }
        let digit = if other.pop() == Some('9') { '8' } else { '9' };
        other.push(digit);
        let other = Value::from(other).to_string();
        self.try_with(value, &other).is_ok_and(|encoded| encoded.contains(&other))
    }

    /// The round trip of the whole value, with `replacement` in place of its slice `part`.
    fn try_with(&self, part: &str, replacement: &str) -> serde_json::Result<String> {
        let start = part.as_ptr().addr() - self.whole.as_ptr().addr();
        let mut trial = self.whole.to_owned();
        trial.replace_range(start..start + part.len(), replacement);
        (self.round_trip)(&trial)
    }
}

/// The fields of an object in their order, or the elements of a tuple with empty names.
pub(super) fn members(json: &str) -> Vec<(String, &str)> {
    let Some(fields) = fields(json) else {
        return elements(json).into_iter().flatten().map(|value| (String::new(), value)).collect();
    };
    let mut fields = Vec::from_iter(fields);
    // The values are slices of `json`.
    fields.sort_by_key(|(_, value)| value.as_ptr());
    fields
}

pub(super) fn fields(json: &str) -> Option<BTreeMap<String, &str>> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
    Some(fields.into_iter().map(|(name, value)| (name, value.get())).collect())
}

pub(super) fn elements(json: &str) -> Option<Vec<&str>> {
    let elements: Vec<&RawValue> = serde_json::from_str(json).ok()?;
    Some(elements.into_iter().map(RawValue::get).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reordered_set_is_matched_by_variant_and_by_exact_id() {
        for (stored, before) in [
            (
                [r#"{"User":{"id":1,"x":5}}"#, r#"{"Group":{"id":2,"x":6}}"#],
                [r#"{"Group":{"id":2}}"#, r#"{"User":{"id":1}}"#],
            ),
            (
                [r#"{"id":{"shop":1},"x":5}"#, r#"{"id":{"shop":1,"user":7},"x":6}"#],
                [r#"{"id":{"shop":1,"user":7}}"#, r#"{"id":{"shop":1}}"#],
            ),
        ] {
            assert_eq!(stored_elements(&stored, &before), [stored[1], stored[0]]);
        }
    }

    #[test]
    fn defaulted_fields_do_not_reorder_a_list() {
        for (stored, before) in [
            ([r#"{"x":5}"#, r#"{"n":0,"x":6}"#], [r#"{"n":0}"#; 2]),
            ([r#"{"x":5}"#, r#"{"tag":1,"n":0,"x":6}"#], [r#"{"n":0}"#, r#"{"tag":1,"n":0}"#]),
            ([r#"{"x":{"a":1}}"#, "{}"], [r#"{"labels":{}}"#; 2]),
        ] {
            assert_eq!(stored_elements(&stored, &before), stored);
        }
    }
}
