//! Keeps a node with an empty data directory from guessing its cluster.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use quorate_config::internal::{PluggedIn, check_new_node};
use quorate_config::{Config, ConfigError};
use quorate_core::Disk;
use quorate_storage::internal::is_journal_file;

use crate::runtime::driver::builder::{Part, Parts};

/// Fails if the node is new, and its options leave open which cluster it belongs to. It creates no file, so that a
/// second attempt is refused too.
pub(super) fn check(config: &Config, parts: &Parts) -> Result<(), ConfigError> {
    let disk = parts.disk.as_ref().map(|Part(disk)| &**disk);
    let plugged_in =
        PluggedIn { has_disk: disk.is_some(), has_initial_members: parts.founders.is_some() };
    check_with(config, plugged_in, disk)
}

/// For the Python package, which refuses settings before it stops a running node: the same check, without any parts.
pub fn check_data_dir(config: &Config) -> Result<(), ConfigError> {
    check_with(config, PluggedIn::default(), None)
}

fn check_with(
    config: &Config,
    plugged_in: PluggedIn,
    disk: Option<&dyn Disk>,
) -> Result<(), ConfigError> {
    match check_new_node(config, plugged_in) {
        Err(error) if is_new(config, disk) => Err(error),
        _ => Ok(()),
    }
}

/// Whether no node has run here before. If the files can't be listed, opening the journal says why.
fn is_new(config: &Config, disk: Option<&dyn Disk>) -> bool {
    match (disk, &config.node.data_dir) {
        (Some(disk), _) => {
            disk.names().is_ok_and(|names| !names.iter().any(|name| is_journal_file(name)))
        }
        (None, Some(directory)) => lacks_journal(directory),
        // An arbiter is checked once its disk is plugged in.
        (None, None) => config.arbiter.key.is_none(),
    }
}

/// A new volume may have other entries, such as `lost+found`.
fn lacks_journal(directory: &Path) -> bool {
    match fs::read_dir(directory) {
        Ok(files) => {
            !files.flatten().any(|file| is_journal_file(&file.file_name().to_string_lossy()))
        }
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}
