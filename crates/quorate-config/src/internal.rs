//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::builder::with_program_defaults;
pub use crate::config::api_options;
pub use crate::derived::ephemeral::{
    check_ephemeral_peers, ephemeral_min_nodes, ephemeral_replace_after, temporary_data_dir,
};
#[cfg(feature = "health")]
pub use crate::derived::health_checks::{configured_checks, with_check_defaults};
#[cfg(feature = "tokio")]
pub use crate::derived::keyring::keyring_of_config;
pub use crate::derived::protocol_configs::{forms_cluster, takes_init};
pub use crate::missing_options::{PluggedIn, ProgramDefaults, accept_cluster_name, check_new_node};
pub use crate::secret::remove_secrets;
pub use crate::sources::environment::{VariableValue, read_variable};
pub use crate::sources::file::{FILE_BYTES_MAX, settings_of_file, variables_of_file};
pub use crate::sources::lenient_parsing::{parse_duration, parse_size};
pub use crate::tokens::{TokenKind, TokenOption, has_old_tokens};
