//! The sections of a configuration file as plain structs, with their defaults. Nothing here parses or validates, so these
//! files are the place to look up what an option means.

pub(crate) mod state;
pub(crate) mod store;
