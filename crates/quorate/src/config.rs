//! Configuration from code, a file, the environment and flags.

pub use quorate_config::*;
