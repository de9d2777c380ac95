//! Reads settings from files, environment variables, flags and presets, and merges them by precedence into
//! [`Layers`](layers::Layers). The values are still untyped here.

pub(crate) mod flags;
pub(crate) mod host_names;
pub(crate) mod layers;
pub(crate) mod presets;
pub(crate) mod spelling;
