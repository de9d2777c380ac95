//! What all handlers need to read a request and write a response: parameters and headers, the body and its limits,
//! the `meta` object, and errors as problem details.

pub(crate) mod body;
pub(crate) mod meta;
pub(crate) mod params;
pub(crate) mod problem;
