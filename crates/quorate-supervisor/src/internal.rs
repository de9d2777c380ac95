//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::launcher::own_launcher;
#[cfg(unix)]
pub use crate::reaper::Adopted;
#[cfg(target_os = "linux")]
pub use crate::{
    lock_deadline::LockDeadline,
    locked_command::{KILL, LockedCommand, adopt_orphans, pid},
    process_groups::in_foreground,
    program::{Program, ProgramOrder, ProgramSpec, Report, supervise_program},
    signals::{Received, Signals},
};
