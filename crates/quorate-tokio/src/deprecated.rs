//! Old names of public items, so that programs written for them still compile.

use crate::boxed_future::BoxedFuture;
use crate::ended::Ended;
use crate::event_loop::WithPermit;
use crate::state_dir::StateDir;
use crate::transport::{ClientGone, ClientStream, MemoryPermit};
use quorate_storage::DataDirError;

/// See [`BoxedFuture`].
#[deprecated(note = "renamed to `BoxedFuture`")]
pub type Boxed<T> = BoxedFuture<T>;

/// See [`DataDirError`].
#[deprecated(note = "renamed to `DataDirError`")]
pub type FolderError = DataDirError;

/// See [`WithPermit`].
#[deprecated(note = "renamed to `WithPermit`")]
pub type Held<I> = WithPermit<I>;

/// See [`MemoryPermit`].
#[deprecated(note = "renamed to `MemoryPermit`")]
pub type Room = MemoryPermit;

/// See [`StateDir`].
#[deprecated(note = "renamed to `StateDir`")]
pub type StateFolder = StateDir;

#[doc(hidden)]
impl ClientStream {
    /// See [`Self::count_violation`].
    #[deprecated(note = "renamed to `count_violation`")]
    pub fn broke(&self, why: &'static str) -> ClientGone {
        self.count_violation(why)
    }
}

#[doc(hidden)]
impl<E: Clone> Ended<E> {
    /// See [`Self::set`].
    #[deprecated(note = "renamed to `set`")]
    pub fn tell(&self, why: E) {
        self.set(why);
    }

    /// See [`Self::is_set`].
    #[deprecated(note = "renamed to `is_set`")]
    #[must_use]
    pub fn is_told(&self) -> bool {
        self.is_set()
    }
}
