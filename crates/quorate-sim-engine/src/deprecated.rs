//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::renamed;

use crate::fault_kind::FaultKind;
use crate::plan::{Corruption, CrashPoint, Direction, PartitionShape};
use crate::trace::event::OperationOutcome;

renamed!(type Way = Direction);
renamed!(type CutPoint = CrashPoint);
renamed!(type Harm = Corruption);
renamed!(type Shape = PartitionShape);
renamed!(type Ending = OperationOutcome);

impl FaultKind {
    renamed!(const HandOver = Transfer);
    renamed!(fn played() -> impl Iterator<Item = Self> = Self::supported);
}
