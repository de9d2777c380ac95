//! Keeps the JSON fields that an update's type doesn't know, so that an old program doesn't erase those of a new one.
//!
//! Editing a nested struct and replacing it can give the same JSON, so nothing shows whether its unknown fields still
//! belong to it. The rule therefore keeps them only at the top level, and in nested structs that are unchanged in their
//! field or array. Such a struct may also be deleted, as long as no nested data is added that it could have become.
//! Everything else is [`Undecided`].
//!
//! `detection` finds the unknown fields, and `merge` applies the rule. A known field can have an unknown value too:
//! `stored_text` keeps that, and `catch_alls` refuses to lose it. All work on text, so numbers keep their precision.

mod catch_alls;
mod detection;
mod json;
mod merge;
#[cfg(test)]
mod oracle_tests;
mod stored_text;
#[cfg(test)]
mod stored_text_tests;
#[cfg(test)]
mod tests;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::json::{Json, Position};
use self::stored_text::StoredText;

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
    /// An unknown field has no certain place in the changed value.
    #[error(
        "this program doesn't know the stored field {path:?}, and cannot tell where it belongs after the update. Add a \
         line to its struct. To keep the field: `#[serde(flatten)] rest: serde_json::Map<String, serde_json::Value>`. To \
         remove it: `#[serde(default, skip_serializing, rename = {name:?})] _{}: serde::de::IgnoredAny`",
        name.replace(|it: char| !it.is_ascii_alphanumeric(), "_").to_lowercase()
    )]
    Place {
        /// The path of the field.
        path: String,
        /// Its name, with which the path ends.
        name: String,
    },
    /// A value that the type reads as a catch-all has no certain place in the changed value.
    #[error(
        "this program reads the stored value of {path:?} as {read_as}, and cannot tell where the original belongs after \
         the update. Replace the catch-all of its enum with the last variant `#[serde(untagged)] Other(String)`"
    )]
    CatchAll {
        /// The path of the value.
        path: String,
        /// The JSON of the catch-all.
        read_as: String,
    },
    /// Nothing shows whether the type knows this field.
    #[error(
        "the stored value differs so much from how this program writes it that its unknown fields cannot be found, for \
         example at {0:?}. Rewrite it with `set`, from a program that knows all its fields"
    )]
    Fields(String),
}

/// The changed value, with the stored data that `T` doesn't write back. `None` if it writes back everything.
pub(super) fn with_unknown_fields<T: Serialize + DeserializeOwned>(
    versions: Versions<'_>,
) -> Result<Option<String>, Undecided> {
    keep_unknown_fields(versions, &|text| {
        let value: T = serde_json::from_str(text).ok()?;
        serde_json::to_string(&value).ok()
    })
}

/// Decodes a text as the value's type, and encodes it again.
type Reencode<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Decodes a text as the value's type, and returns the [structure](Json::structure) of what that writes.
type RoundTrip<'a> = &'a dyn Fn(&str) -> Option<u64>;

/// As `with_unknown_fields`, for any type system. `reencode` decodes a text as the value's type, and encodes it again.
pub fn keep_unknown_fields(
    versions: Versions<'_>,
    reencode: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<String>, Undecided> {
    if versions.stored == versions.before {
        return Ok(None);
    }
    let stored = Json::new(versions.stored);
    let before = Json::new(versions.before);
    let after = Json::new(versions.after);
    let round_trip = |text: &str| Some(Json::new(&reencode(text)?).structure());
    let unknown = detection::unknown_fields(&stored, &before, &round_trip)
        .map_err(|field| Undecided::Fields(stored.path_to(field)))?;
    let stored_text = StoredText::find(&stored, &before, &after, reencode);
    let merged = merge::merge(&unknown, &stored_text, &stored, &before, &after)
        .map_err(|field| without_place(&stored, field))?;
    // A kept field must not make the type read something else, such as another variant of an untagged enum.
    if let Some(&first) = unknown.first()
        && round_trip(&merged) != round_trip(versions.after)
    {
        return Err(without_place(&stored, first));
    }
    catch_alls::check(&stored, &before, &Json::new(&merged), reencode)?;
    Ok(Some(merged))
}

fn without_place(stored: &Json<'_>, field: Position) -> Undecided {
    Undecided::Place { path: stored.path_to(field), name: stored.name_at(field).to_owned() }
}
