//! Flags: empty files beside the journal, for facts that earlier releases must be able to ignore.

use std::io;

use crate::journal::Journal;

/// Whether the flag `name` is set. A disk that cannot be read has none.
#[must_use]
pub fn has_flag(journal: &Journal, name: &str) -> bool {
    journal.disk.names().is_ok_and(|names| names.iter().any(|file| file == name))
}

/// Sets the flag `name` durably.
pub fn set_flag(journal: &mut Journal, name: &str) -> io::Result<()> {
    journal.disk.open(name)?.sync()?;
    journal.disk.sync_names()
}
