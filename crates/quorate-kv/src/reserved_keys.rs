//! Which keys and lock names are reserved for quorate itself.

use quorate_core::internal::reserved_names;

/// Whether `key` belongs to quorate itself, for the records of jobs and failover. Users neither list, watch
/// nor write such keys, and take no locks with such names.
#[must_use]
pub fn is_reserved(key: &[u8]) -> bool {
    key.starts_with(reserved_names::PREFIX.as_bytes())
}
