//! Ends the background threads of a test, even if the test panics.

use std::sync::atomic::{AtomicBool, Ordering};

/// Sets a flag when it is dropped.
///
/// `thread::scope` waits for its threads before it passes a panic on. If they run until a flag is
/// set, a failed assertion would therefore hang the test. Create this guard first in the scope.
#[derive(Debug)]
#[must_use = "dropping it sets the flag"]
pub struct SetOnDrop<'a>(pub &'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}
