//! Superseded behaviour, so that programs written for it keep working.

mod array_elements;
pub(crate) mod field_inference;
