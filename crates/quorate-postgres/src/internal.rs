//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::moves::MoveError;
pub use crate::moves::dump::{Dump, dump};
pub use crate::moves::load::load;
