//! Real processes on full or unusable disks, under overload, and in other trouble.

pub(crate) mod bad_days;
pub(crate) mod full_disk;
pub(crate) mod lost_writes;
pub(crate) mod memory;
pub(crate) mod overload;
pub(crate) mod stalls;
pub(crate) mod unusable_data_dir;
