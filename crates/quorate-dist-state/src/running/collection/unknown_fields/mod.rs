//! Keeps the JSON fields that an update's type doesn't know, so that an old program doesn't erase those of a new one.
//!
//! Editing a nested struct and replacing it can give the same JSON, so nothing shows whether its unknown fields still
//! belong to it. The rule therefore keeps them only at the top level, and in nested structs that are unchanged in their
//! field or array. Such a struct may also be deleted, as long as no nested data is added that it could have become.
//! Everything else is [`Undecided`].
//!
//! `detection` finds the unknown fields, and `merge` applies the rule. Both work on text, so numbers keep their precision.

mod detection;
mod json;
mod merge;
#[cfg(test)]
mod oracle_tests;
#[cfg(test)]
mod tests;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::json::Json;

/// The three versions of a value as JSON.
#[derive(Debug, Clone, Copy)]
pub struct Versions<'a> {
    /// As it is stored.
    pub stored: &'a str,
    /// As the type encodes it before the change.
    pub before: &'a str,
    /// As the type encodes it after the change.
    pub after: &'a str,
}

/// Why the rule doesn't determine what to store. Each variant has the path of a stored field.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Undecided {
    /// This unknown field has no certain place in the changed value.
    #[error(
        "this program doesn't know the stored field {0:?}, and cannot tell where it belongs after the update. To keep \
         the field, give its struct `#[serde(flatten)] rest: serde_json::Map<String, serde_json::Value>`. To remove it, \
         declare it with `#[serde(default, skip_serializing)]` and the type `serde::de::IgnoredAny`"
    )]
    Place(String),
    /// Nothing shows whether the type knows this field.
    #[error(
        "the stored value differs so much from how this program writes it that its unknown fields cannot be found, for \
         example at {0:?}. Rewrite it with `set`, from a program that knows all its fields"
    )]
    Fields(String),
}

/// The changed value, with the stored fields that `T` ignores. `None` if there are none.
pub(super) fn with_unknown_fields<T: Serialize + DeserializeOwned>(
    versions: Versions<'_>,
) -> Result<Option<String>, Undecided> {
    keep_unknown_fields(versions, &|text| {
        let value: T = serde_json::from_str(text).ok()?;
        serde_json::to_string(&value).ok()
    })
}

/// As `with_unknown_fields`, for any type system. `reencode` decodes a text as the value's type, and encodes it again.
pub fn keep_unknown_fields(
    versions: Versions<'_>,
    reencode: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<String>, Undecided> {
    if versions.stored == versions.before {
        return Ok(None);
    }
    apply_rule(versions, &|text| Some(Json::new(&reencode(text)?).structure()))
}

/// Decodes a text as the value's type, and returns the [structure](Json::structure) of what that writes.
type RoundTrip<'a> = &'a dyn Fn(&str) -> Option<u64>;

fn apply_rule(
    versions: Versions<'_>,
    round_trip: RoundTrip<'_>,
) -> Result<Option<String>, Undecided> {
    let stored = Json::new(versions.stored);
    let before = Json::new(versions.before);
    let after = Json::new(versions.after);
    let unknown = detection::unknown_fields(&stored, &before, round_trip)
        .map_err(|field| Undecided::Fields(stored.path_to(field)))?;
    let Some(&first) = unknown.first() else { return Ok(None) };
    let undecided = |field| Undecided::Place(stored.path_to(field));
    let merged = merge::merge(&unknown, &stored, &before, &after).map_err(undecided)?;
    // A kept field must not make the type read something else, such as another variant of an untagged enum.
    if round_trip(&merged) != round_trip(versions.after) {
        return Err(undecided(first));
    }
    Ok(Some(merged))
}
