//! [`Rollout`]: how the cluster differs from the one that the folders described before this command.

use quorate::Config;
use quorate_config::ReplicationMode;
use quorate_config::internal::TokenKind;

use super::directory::{Directory, RECORD};
use super::record::{Machine, Record};
use crate::exit::CommandError;

/// The folders, and not the record, say which machines there were, because people edit the record too.
pub(super) struct Rollout<'a> {
    pub(super) added: Vec<&'a Machine>,
    pub(super) kept: Vec<&'a Machine>,
    pub(super) removed: Vec<String>,
    /// The options of the first kept machine with data.
    options_before: Option<Config>,
}

/// How the kept machines get their new options.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Restart {
    Rolling,
    /// The first node with multi-master data is ready only once there is a second one.
    FirstWithoutWaiting,
    /// Nodes with different leases refuse each other.
    FullStop,
}

impl<'a> Rollout<'a> {
    /// Moves the folders of removed machines away. Call this before any folder is prepared.
    pub(super) fn plan(
        record: &'a Record,
        directory: &mut Directory,
    ) -> Result<Self, CommandError> {
        let mut removed = machine_folders(directory)?;
        let (kept, added): (Vec<_>, Vec<_>) =
            record.machines.iter().partition(|it| removed.contains(&it.name.to_string()));
        removed.retain(|name| kept.iter().all(|it| it.name.to_string() != *name));
        let first = kept.iter().find(|machine| !machine.witness);
        // The new machines would have no seed in the cluster, so `init` would create a second one.
        if first.is_none() && !removed.is_empty() {
            return Err(CommandError::Usage(format!(
                "no machine with data would stay. Add and install the new machines first, and remove the old ones \
                 afterwards. If the old ones are lost, keep their names, and change their addresses in {RECORD}"
            )));
        }
        let options_before = first.map(|it| options_of(it, directory)).transpose()?.flatten();
        for name in &removed {
            directory.remove_folder(name);
        }
        Ok(Self { added, kept, removed, options_before })
    }

    /// Call this once the folders are prepared.
    pub(super) fn restart(&self, directory: &Directory) -> Result<Restart, CommandError> {
        let first = self.kept.iter().find(|machine| !machine.witness);
        let after = first.map(|it| options_of(it, directory)).transpose()?.flatten();
        let Some((before, after)) = self.options_before.as_ref().zip(after.as_ref()) else {
            return Ok(Restart::Rolling);
        };
        check_tokens(before, after)?;
        let lease = |config: &Config| config.replication_config().lease_terms();
        let is_master = |config: &Config| config.replication.mode == ReplicationMode::MultiMaster;
        Ok(if lease(before) != lease(after) {
            Restart::FullStop
        } else if is_master(after) && !is_master(before) {
            Restart::FirstWithoutWaiting
        } else {
            Restart::Rolling
        })
    }
}

/// While the nodes restart, some token of each kind must work at all of them.
fn check_tokens(before: &Config, after: &Config) -> Result<(), CommandError> {
    for kind in TokenKind::ALL {
        let [(option, token), _] = kind.options(before);
        let stays = |token| kind.accepted(after).any(|it| it == token);
        if token.is_some() && !kind.accepted(before).any(stays) {
            return Err(CommandError::Refused(format!(
                "{RECORD} has another value for {option}, so the nodes would refuse all who have the previous one. \
                 Put that back, from the quorate.toml of any folder, and rotate the tokens with --new-tokens"
            )));
        }
    }
    Ok(())
}

/// The names of the folders that this command has written, without any copies of them.
fn machine_folders(directory: &Directory) -> Result<Vec<String>, CommandError> {
    let mut names = Vec::new();
    for name in directory.folders()? {
        let script = directory.read(&format!("{name}/install.sh"))?;
        if script.is_some_and(|script| script.lines().any(|it| it == format!("node='{name}'"))) {
            names.push(name);
        }
    }
    Ok(names)
}

/// `None` if the file is missing, or an edit has broken it.
fn options_of(machine: &Machine, directory: &Directory) -> Result<Option<Config>, CommandError> {
    let text = directory.read(&machine.file("quorate.toml"))?;
    Ok(text.and_then(|text| Config::builder().file(&text).build().ok()))
}
