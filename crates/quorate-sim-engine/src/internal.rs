//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::clock::LocalClock;
pub use crate::context::{end_rare_branches, send_command};
pub use crate::engine_command::EngineCommand;
pub use crate::plan::STOP_LASTING;
pub use crate::trace::hash::digest;
pub use crate::trace::recorder::shorten;
pub use crate::world::random_majority;
