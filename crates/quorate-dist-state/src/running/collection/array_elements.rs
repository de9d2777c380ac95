//! Finds the same element in the versions of a JSON array, so that an update keeps its unknown fields with it.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;

/// For each element of `before`, the stored one from which it was decoded. A set may have changed their order.
pub(super) fn stored_elements<'a>(stored: &[&'a str], before: &[&'a str]) -> Option<Vec<&'a str>> {
    let parse = |elements: &[&str]| -> Option<Vec<Value>> {
        elements.iter().map(|element| serde_json::from_str(element).ok()).collect()
    };
    let mut unused: VecDeque<_> = parse(stored)?.into_iter().zip(stored).collect();
    let mut found = Vec::new();
    for value in &parse(before)? {
        let has_fields = value.is_object() || value.is_array();
        let at = has_fields.then(|| unused.iter().position(|(stored, _)| agree(stored, value)));
        found.push(at.flatten().and_then(|at| unused.remove(at)).map(|(_, stored)| *stored));
    }
    // A type may write a known field differently from how it is stored. Then only the first field can tell.
    let by_first_field = |text: &str| {
        let (name, value) = members(text).into_iter().next()?;
        let value: Value = serde_json::from_str(value).ok()?;
        let mut alike = unused.iter().filter(|(stored, _)| stored.get(&name) == Some(&value));
        let (_, only) = alike.next()?;
        alike.next().is_none().then_some(**only)
    };
    let source = |(found, text): (Option<&'a str>, &&'a str)| {
        found.or_else(|| by_first_field(text)).unwrap_or(text)
    };
    Some(found.into_iter().zip(before).map(source).collect())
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
    let mut changed: BTreeMap<Vec<&str>, (Vec<usize>, Vec<usize>)> = BTreeMap::new();
    for at in unchanged.into_values().flatten() {
        changed.entry(identity(before[at])).or_default().0.push(at);
    }
    for at in new {
        changed.entry(identity(after[at])).or_default().1.push(at);
    }
    changed.remove(&Vec::new());
    for (from, to) in changed.into_values() {
        if let ([from], [to]) = (&from[..], &to[..]) {
            origins[*to] = Some(*from);
        }
    }
    origins
}

/// Finds out which fields of a changed value are the tags of enums, because JSON doesn't show that.
pub(super) struct Tags<'a> {
    whole: &'a str,
    /// The error from decoding a text as the type of the whole value; empty if there is none.
    error_of: fn(&str) -> String,
    /// The results so far, by the depth and the name of the field.
    known: RefCell<BTreeMap<(usize, String), bool>>,
}

impl<'a> Tags<'a> {
    /// `whole` is an encoded `T`.
    pub(super) fn of<T: DeserializeOwned>(whole: &'a str) -> Self {
        let error_of = |text: &str| match serde_json::from_str::<T>(text) {
            Ok(_) => String::new(),
            Err(error) => error.to_string(),
        };
        Self { whole, error_of, known: RefCell::default() }
    }

    /// Tries wrong values in the first field of `element`, which is a slice of the whole value, to learn what serde
    /// expects there.
    fn begins_with_tag(&self, element: &str, depth: usize) -> bool {
        let members = members(element);
        let Some((name, value)) = members.first() else { return false };
        if !value.starts_with('"') {
            return false;
        }
        let error_with = |wrong: &str| {
            let start = value.as_ptr().addr() - self.whole.as_ptr().addr();
            let mut trial = self.whole.to_owned();
            trial.replace_range(start..start + value.len(), wrong);
            (self.error_of)(&trial)
        };
        *self.known.borrow_mut().entry((depth, name.clone())).or_insert_with(|| {
            // With `#[serde(content)]`, a tag is decoded like a field that holds an enum, which can be an ID.
            let has_content = matches!(members[..], [_, (_, second)] if second.starts_with('{'));
            error_with("true").contains("variant identifier")
                || (has_content && error_with(r#""?""#).starts_with("unknown variant"))
        })
    }
}

/// The fields of an object in their order, or the elements of a tuple with empty names.
fn members(json: &str) -> Vec<(String, &str)> {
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
