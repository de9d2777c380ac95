//! Old names of public items, so that programs written for them still compile.

use quorate_core::NodeId;

use crate::membership::Membership;

/// See [`Notification`](crate::Notification).
#[cfg(feature = "tokio")]
#[deprecated(note = "renamed to `Notification`")]
pub type Told = crate::running::Notification;

/// See [`RequestError`](crate::RequestError).
#[cfg(feature = "tokio")]
#[deprecated(note = "renamed to `RequestError`")]
pub type OrderError = crate::running::RequestError;

#[doc(hidden)]
impl Membership {
    /// See [`known_peers`](Self::known_peers).
    #[deprecated(note = "renamed to `known_peers`")]
    pub fn acquaintances(&self) -> impl Iterator<Item = (&NodeId, &str)> {
        self.known_peers()
    }

    /// See [`known_peers_version`](Self::known_peers_version).
    #[deprecated(note = "renamed to `known_peers_version`")]
    #[must_use]
    pub const fn acquaintances_version(&self) -> u64 {
        self.known_peers_version()
    }
}

#[cfg(feature = "tokio")]
#[doc(hidden)]
impl crate::running::Options {
    /// See [`data_dir`](Self::data_dir).
    #[deprecated(note = "renamed to `data_dir`")]
    pub fn data_folder(self, directory: impl Into<std::path::PathBuf>) -> Self {
        self.data_dir(directory)
    }
}
