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
