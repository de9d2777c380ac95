//! Reads settings from files, environment variables, flags and presets, and merges them by precedence into
//! [`Layers`](layers::Layers). The values are still untyped here.

mod empty_secrets;
pub(crate) mod environment;
pub(crate) mod file;
mod flags;
pub(crate) mod host_names;
pub(crate) mod layers;
pub(crate) mod lenient_parsing;
mod presets;
pub(crate) mod values;
