//! Values that belong to one process, and that its forked children must not use.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use pyo3::prelude::*;

use crate::bridge::value::Raise;

/// The number of forks that lead to this process.
static GENERATION: AtomicU32 = AtomicU32::new(0);

/// Tells this process from its ancestors. The PID alone doesn't, because it may be that of one that has exited.
#[pyfunction]
pub(crate) fn process_id() -> u64 {
    u64::from(GENERATION.load(Ordering::Relaxed)) << 32 | u64::from(std::process::id())
}

/// Runs in the child after each fork.
#[pyfunction]
pub(crate) fn note_fork() {
    GENERATION.fetch_add(1, Ordering::Relaxed);
}

/// A value that a forked child can neither use nor drop: its tasks don't run there, and its locks belong to the parent.
pub(crate) struct Owned<T> {
    process: u64,
    value: Option<T>,
}

impl<T> Owned<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { process: process_id(), value: Some(value) }
    }

    pub(crate) fn get(&self) -> Result<&T, Raise> {
        if self.process == process_id()
            && let Some(value) = &self.value
        {
            return Ok(value);
        }
        let text = "this object belongs to the parent process, and does not work after fork. Create it in the \
                    child, or use quorate.sync.connect, which reconnects in each process";
        Err(Raise("Forked", text.to_owned()))
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        if self.process != process_id() {
            std::mem::forget(self.value.take());
        }
    }
}

/// The number, device and inode of each socket and directory lock that quorate has opened.
#[pyfunction]
pub(crate) fn descriptors() -> Vec<(i32, u64, u64)> {
    quorate_core::descriptors::list().map(|file| (file.number, file.device, file.inode)).collect()
}

/// Not `parking_lot`, whose global table may be locked at a fork.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
