//! What all handlers need to read a request and write a response: parameters and headers, the body, base64
//! encodings, the `meta` object, and errors as problem details.

pub(crate) mod body;
pub(crate) mod caller;
pub(crate) mod encoding;
pub(crate) mod forwarding;
pub(crate) mod meta;
pub(crate) mod params;
pub(crate) mod problem;
pub(crate) mod responder;
