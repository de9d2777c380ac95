//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::{NodeId, renamed};

use crate::membership::Membership;
#[cfg(feature = "tokio")]
use crate::running::{Notification, RequestError};

#[cfg(feature = "tokio")]
renamed!(type Told = Notification);
#[cfg(feature = "tokio")]
renamed!(type OrderError = RequestError);

impl Membership {
    renamed!(fn acquaintances(&self) -> impl Iterator<Item = (&NodeId, &str)> = known_peers);
    renamed!(#[must_use] const fn acquaintances_version(&self) -> u64 = known_peers_version);
}

#[cfg(feature = "tokio")]
impl crate::running::Options {
    renamed!(fn data_folder(self, directory: impl Into<std::path::PathBuf>) -> Self = data_dir);
}
