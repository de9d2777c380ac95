//! Infers where the unknown fields of an updated value belong, as 0.1.1 did. Collections that aren't strict fall back to
//! this where the exact rule can't decide, because programs rely on its results. No inference can always be right, so
//! don't extend it.
//!
//! Three versions of a value are compared: as it is stored, as the type encodes it before the change, and after it. A
//! field that only the first one has is unknown. Everything is copied as text, so that numbers keep their precision.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::Index;

use super::array_elements::{Tags, elements, fields, members, origins, stored_elements};

/// The three versions of a value, or of a part of it, as JSON.
#[derive(Clone, Copy)]
struct Versions<'a> {
    stored: &'a str,
    before: &'a str,
    after: &'a str,
}

/// The changed value, with the stored fields that `T` ignores. `None` if there are none.
pub(crate) fn with_inferred_fields<T: Serialize + DeserializeOwned>(
    stored: &str,
    before: &str,
    after: &str,
) -> Option<String> {
    let versions = Versions { stored, before, after };
    if versions.stored == versions.before || differ_only_in_order(versions.stored, versions.before)
    {
        return None;
    }
    let mut candidates = BTreeSet::new();
    let tags = Tags::of::<T>(versions.after);
    let mut all = Merge::new(&tags, |field| {
        candidates.insert(field.clone());
        Treatment::Drop
    });
    all.value(versions, 0);
    if candidates.is_empty() {
        return None;
    }
    let trials = Trials {
        versions,
        tags: &tags,
        read: read::<T>,
        expected: read::<T>(versions.after)?,
        rereads: OnceCell::new(),
    };
    let unknown = trials.ignored_among(Vec::from_iter(candidates));
    (!unknown.is_empty()).then(|| trials.merged(&unknown, Treatment::Keep))
}

fn differ_only_in_order(one: &str, other: &str) -> bool {
    one.len() == other.len() && normalised(one.as_bytes()) == normalised(other.as_bytes())
}

/// A stored field that the type doesn't write, in all structs that look alike.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Field {
    depth: usize,
    name: String,
    /// The known fields beside it, which tell the structs at one depth apart.
    siblings: Vec<String>,
}

/// What a merge does with such a field.
#[derive(Clone, Copy)]
enum Treatment {
    Drop,
    Keep,
    /// Writes it twice, with values of different types. Serde rejects a duplicate of any field that a struct reads, and a
    /// map that reads it as a key rejects one of the values, or takes the last.
    Probe,
}

/// Finds out which fields a type ignores. It may also read a field that it doesn't write, through `alias` or
/// `skip_serializing`, or as another spelling of a key.
struct Trials<'a> {
    versions: Versions<'a>,
    tags: &'a Tags<'a>,
    read: fn(&str) -> Option<Value>,
    /// What the type reads from the changed value alone.
    expected: Value,
    /// The other results of reading it again, for a type that writes the time or the order of a hash set into a value.
    rereads: OnceCell<Vec<Value>>,
}

impl Trials<'_> {
    /// Each trial decodes the whole value, so this tries groups of the sorted `fields` before single ones.
    fn ignored_among(&self, fields: Vec<Field>) -> Vec<Field> {
        if self.are_ignored(&fields) {
            return fields;
        }
        let mut ignored = Vec::new();
        for namesakes in
            fields.chunk_by(|one, other| one.depth == other.depth && one.name == other.name)
        {
            if self.are_ignored(namesakes) {
                ignored.extend_from_slice(namesakes);
            } else if (2..=SHAPES_MAX).contains(&namesakes.len()) {
                let singles = namesakes.chunks(1).filter(|single| self.are_ignored(single));
                ignored.extend(singles.flatten().cloned());
            }
        }
        ignored
    }

    /// Untagged enums and flattened options swallow the error of a probe, so this also tries the text to be stored.
    fn are_ignored(&self, fields: &[Field]) -> bool {
        [Treatment::Probe, Treatment::Keep].into_iter().all(|treatment| {
            (self.read)(&self.merged(fields, treatment))
                .is_some_and(|found| self.is_expected(&found))
        })
    }

    fn is_expected(&self, found: &Value) -> bool {
        if *found == self.expected {
            return true;
        }
        let rereads = self.rereads.get_or_init(|| {
            let all = (0..REREADS).filter_map(|_| (self.read)(self.versions.after));
            all.filter(|reread| *reread != self.expected).collect()
        });
        differs_only_by_chance(found, &self.expected, &Vec::from_iter(rereads))
    }

    /// The changed value, with `treatment` for the sorted `fields`.
    fn merged(&self, fields: &[Field], treatment: Treatment) -> String {
        let treat =
            |field: &Field| fields.binary_search(field).map_or(Treatment::Drop, |_| treatment);
        Merge::new(self.tags, treat).value(self.versions, 0)
    }
}

/// A name that the type reads beside more different siblings than this belongs to one struct with optional fields.
const SHAPES_MAX: usize = 16;

/// An object with more known and more unknown fields than this is probably a map, so they are tried together.
const NAMES_MAX: usize = 32;

/// The same holds for an object with more unknown fields than this, however few the type knows.
const FIELDS_MAX: usize = 256;

/// A part that has two encodings, such as a hash set of two words, is missed once in 65,536 updates.
const REREADS: usize = 16;

/// Whether `found` differs from `expected` only in parts in which one of the `rereads` does, too.
fn differs_only_by_chance(found: &Value, expected: &Value, rereads: &[&Value]) -> bool {
    let in_part = |at: &dyn Index| {
        let parts: Vec<&Value> = rereads.iter().map(|reread| &reread[at]).collect();
        differs_only_by_chance(&found[at], &expected[at], &parts)
    };
    match (found, expected) {
        (Value::Object(found), Value::Object(expected)) => {
            found.keys().eq(expected.keys()) && expected.keys().all(|name| in_part(name))
        }
        (Value::Array(found), Value::Array(expected)) => {
            found.len() == expected.len() && (0..expected.len()).all(|at| in_part(&at))
        }
        _ => found == expected || rereads.iter().any(|reread| *reread != expected),
    }
}

/// What `T` makes of `text`.
fn read<T: Serialize + DeserializeOwned>(text: &str) -> Option<Value> {
    normalised(&serde_json::to_vec(&serde_json::from_str::<T>(text).ok()?).ok()?)
}

fn normalised(json: &[u8]) -> Option<Value> {
    let mut value = serde_json::from_slice(json).ok()?;
    normalise(&mut value);
    Some(value)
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
struct Merge<'a, F> {
    tags: &'a Tags<'a>,
    treat: F,
}

impl<'a, F: FnMut(&Field) -> Treatment> Merge<'a, F> {
    const fn new(tags: &'a Tags<'a>, treat: F) -> Self {
        Self { tags, treat }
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
        let mut unknown = self.unknown(&stored, &before, &after, depth);
        let mut merged = Vec::new();
        // The order matters to ordered maps, and to enums whose tag must precede the content.
        for (name, after) in &members(versions.after) {
            let after = *after;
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

    /// The fields that only `stored` has, as the result gets them.
    fn unknown(
        &mut self,
        stored: &Object<'_>,
        before: &Object<'_>,
        after: &Object<'_>,
        depth: usize,
    ) -> Vec<String> {
        let is_known = |name: &str| before.contains_key(name) || after.contains_key(name);
        let unknown: Vec<_> = stored.iter().filter(|(name, _)| !is_known(name)).collect();
        let is_map = unknown.len() > FIELDS_MAX || unknown.len().min(before.len()) > NAMES_MAX;
        let mut texts = Vec::new();
        for (name, value) in unknown {
            let identity = if is_map {
                Field { depth, ..Field::default() }
            } else {
                Field { depth, name: name.clone(), siblings: before.keys().cloned().collect() }
            };
            match (self.treat)(&identity) {
                Treatment::Drop => {}
                Treatment::Keep => texts.push(field(name, value)),
                Treatment::Probe => texts.extend([field(name, "true"), field(name, r#""?""#)]),
            }
        }
        texts
    }

    fn array(&mut self, versions: Versions<'_>, depth: usize) -> Option<String> {
        let before = elements(versions.before)?;
        let after = elements(versions.after)?;
        let stored = stored_elements(&elements(versions.stored)?, &before);
        let origins = origins(&before, &after, self.tags, depth);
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

type Object<'a> = BTreeMap<String, &'a str>;

fn field(name: &str, value: &str) -> String {
    format!("{}:{value}", Value::from(name))
}

/// Whether this is the JSON of a typical default.
fn is_empty(json: &str) -> bool {
    ["null", "false", "0", "0.0", r#""""#, "[]", "{}"].contains(&json)
}
