//! Applies the rule of Rust's strict collections to the update of a Python model.

use std::cell::OnceCell;

use pyo3::prelude::*;
use quorate_dist_state::internal::{Undecided, Versions, keep_unknown_fields};

use crate::bridge::value::Raise;

/// `after`, with the fields of `stored` that the model doesn't know. `reencode` decodes a text as the model, and returns its
/// JSON, or `None` if it doesn't fit.
#[pyfunction]
pub(crate) fn with_unknown_fields(
    key: &str,
    stored: &str,
    before: &str,
    after: &str,
    reencode: &Bound<'_, PyAny>,
) -> PyResult<String> {
    let interruption = OnceCell::new();
    let merged = keep_unknown_fields(Versions { stored, before, after }, &|text| {
        let result = reencode.call1((text,)).and_then(|json| json.extract());
        result.map_err(|error| interruption.set(error)).ok()?
    });
    if let Some(error) = interruption.into_inner() {
        return Err(error);
    }
    let why = match merged {
        Ok(merged) => return Ok(merged.unwrap_or_else(|| after.to_owned())),
        Err(Undecided::Place(field)) => format!(
            "this program doesn't know the stored field {field:?}, and the update could lose it. Declare the field, \
             or give its Pydantic model extra=\"allow\""
        ),
        Err(Undecided::Fields(field)) => format!(
            "the stored value differs so much from how this program writes it that its unknown fields cannot be \
             found, for example at {field:?}. Rewrite it with set, from a program that knows all its fields"
        ),
    };
    Err(Raise("Failed", format!("{key:?} was not updated: {why}")).into())
}
