//! Checks the configuration and prints the options, without starting a node.

use std::io::Write as _;

use quorate::internal::with_supervised_command;
use quorate::{Node, NodeBuilder};
use quorate_config::ConfigOption;
use quorate_core::internal::with_causes;

use crate::exit::{End, Exit, Failure};
use crate::external_store::{self, Purpose};
use crate::flag_hints;

/// Prints the options, and runs the checks of a real start that need no file, port or other machine.
pub(crate) async fn check_config(config: quorate::Config) -> Result<End, Failure> {
    for ConfigOption { name, value, origin, .. } in config.options() {
        let origin = origin.map_or_else(|| "default".to_owned(), |origin| origin.to_string());
        // The reader may have closed the pipe, as `head` does.
        let _ = writeln!(std::io::stdout(), "{name:<32}{value:<31} {origin}");
    }
    for note in config.notes() {
        tracing::warn!("{}", flag_hints::named_in(&note));
    }
    checked_builder(config, Purpose::Check).await.map(|_| End::Requested)
}

/// The builder of the node, after the checks that a start and `--check-config` share.
pub(crate) async fn checked_builder(
    config: quorate::Config,
    purpose: Purpose,
) -> Result<NodeBuilder, Failure> {
    let node = with_supervised_command(Node::builder(config), cfg!(target_os = "linux"));
    let node = external_store::plug_in(node, purpose).await.map_err(|why| (Exit::Usage, why))?;
    node.check().map_err(|error| (Exit::Usage, with_causes(&error)))?;
    Ok(node)
}
