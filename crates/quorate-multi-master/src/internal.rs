//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::running::backup::{back_up, restore, restore_running};
