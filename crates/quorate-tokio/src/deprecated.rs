//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::renamed;
use quorate_storage::DataDirError;

use crate::boxed_future::BoxedFuture;
use crate::ended::Ended;
use crate::event_loop::WithPermit;
use crate::state_dir::StateDir;
use crate::transport::{ClientGone, ClientStream, MemoryPermit};

renamed!(type Boxed<T> = BoxedFuture);
renamed!(type FolderError = DataDirError);
renamed!(type Held<I> = WithPermit);
renamed!(type Room = MemoryPermit);
renamed!(type StateFolder = StateDir);

impl ClientStream {
    renamed!(fn broke(&self, why: &'static str) -> ClientGone = count_violation);
}

impl<E: Clone> Ended<E> {
    renamed!(fn tell(&self, why: E) = set);
    renamed!(#[must_use] fn is_told(&self) -> bool = is_set);
}
