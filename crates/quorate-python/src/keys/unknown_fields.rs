//! Applies the rules of Rust's collections to the update of a Python model.

use std::cell::OnceCell;

use pyo3::prelude::*;
use quorate_dist_state::internal::{Undecided, Versions, keep_unknown_fields};

use crate::bridge::value::Raise;

/// `after`, with the data of `stored` that the model doesn't know. `reencode` decodes a text as the model, and returns its
/// JSON, or `None` if it doesn't fit.
#[pyfunction]
pub(crate) fn with_unknown_fields(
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
        Err(Undecided::Place { path, name }) => format!(
            "this program doesn't know the stored field {path:?}, and the update could lose it. Add a line to its \
             class: `{name}: Any = None`, or in a Pydantic model `model_config = ConfigDict(extra=\"allow\")`"
        ),
        Err(Undecided::CatchAll { path, read_as }) => format!(
            "this program reads the stored value of {path:?} as {read_as}, and the update could lose the original. \
             Declare the field as `str`, or add the stored value to its enum"
        ),
        Err(Undecided::Fields(field)) => format!(
            "the stored value differs so much from how this program writes it that its unknown fields cannot be \
             found, for example at {field:?}. Rewrite it with set, from a program that knows all its fields"
        ),
    };
    Err(Raise("Failed", why).into())
}
