//! The limits on writes.

/// The maximum number of writes that can wait for other masters.
pub(crate) const PENDING_MAX: usize = 10_000;

/// The longest name of a register, counter or set, in bytes.
pub const NAME_BYTES_MAX: usize = 1_024;

/// The longest value of a register and the longest element of a set, in bytes.
pub const VALUE_BYTES_MAX: usize = 1 << 20;

/// The size of all data, in bytes, beyond which a master refuses writes that add to it. Each key counts as its name, its
/// value and about 64 bytes.
pub const DATA_BYTES_MAX: usize = 1 << 30;
