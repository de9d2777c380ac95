//! Flags: empty files beside the journal, for facts that earlier releases must be able to ignore.

use std::io;

use crate::journal::Journal;

impl Journal {
    /// Whether the flag `name` is set. A disk that cannot be read has none.
    #[doc(hidden)]
    #[must_use]
    pub fn has_flag(&self, name: &str) -> bool {
        self.disk.names().is_ok_and(|names| names.iter().any(|file| file == name))
    }

    /// Sets the flag `name` durably.
    #[doc(hidden)]
    pub fn set_flag(&mut self, name: &str) -> io::Result<()> {
        self.disk.open(name)?.sync()?;
        self.disk.sync_names()
    }
}
