//! The tests of quorate-kv.

mod invariants;
mod key_ttl;
mod locks;
mod mutants;
mod reference_store;
mod scenarios;
mod script;
mod session_keys;
mod shared_locks;

use quorate_kv::{Image, Limits, RestoreError, Store};

/// Restores a store that has nothing but keys and sessions.
fn restore_keys(image: Image) -> Result<Store, RestoreError> {
    Store::restore(image, Store::new(Limits::default()).image_parts(), None)
}
