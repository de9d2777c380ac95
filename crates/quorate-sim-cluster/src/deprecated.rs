//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::renamed;

use crate::campaign::profile::Profile;
use crate::clients::operation::Act;

impl Act {
    renamed!(const Peek = ReadLocal);
    renamed!(const Glance = ReadBounded);
    renamed!(const HandOver = TransferLeadership);
    renamed!(const Follow = QueryOutcome);
}

impl Profile {
    renamed!(#[must_use] fn birth() -> Self = Self::bootstrap);
}
