//! The boundary around the code of the program's state machine: names it in panics, times it, and checks that it loses
//! no data.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_core::internal::panic_message;
use quorate_core::{Instant, LogIndex, RestoreError};

use crate::dropped_fields::lost_field;

/// A call that takes this long is reported, because all later writes wait for it.
const SLOW: Duration = Duration::from_millis(500);

/// The file that marks a data directory as checked. Earlier releases dropped unknown fields silently, so their data may
/// have fields that the program removed long ago. Without this file, those only cause a warning.
pub const CHECKED: &str = "state-machine-checked";

/// How a node supervises its state machine.
#[derive(Default)]
pub struct Supervision {
    /// Whether a stored field that this program would drop is an error. Otherwise it is logged once.
    pub refuses_loss: bool,
    /// The fields that may be dropped.
    pub drop_fields: Vec<String>,
    /// Times the calls.
    pub timer: Option<Box<dyn CallTimer>>,
    /// Whether a dropped field was logged.
    pub has_warned: AtomicBool,
}

/// The driver's side of the timing.
pub trait CallTimer: Send + Sync {
    /// The current time.
    fn now(&self) -> Instant;
    /// Reports a slow call.
    fn slow(&self, text: String);
}

impl std::fmt::Debug for Supervision {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Supervision").finish_non_exhaustive()
    }
}

/// The payload of a panic in the state machine: a message for the operator.
#[derive(Debug)]
pub struct StateMachinePanic(pub String);

impl Supervision {
    /// Runs `code`, which calls `function` of the state machine `name`. A panic continues as [`StateMachinePanic`]. Calls
    /// for a log entry, `at`, are timed.
    pub fn call<T>(
        &self,
        name: &str,
        function: &str,
        at: Option<LogIndex>,
        code: impl FnOnce() -> T,
    ) -> T {
        let place = || {
            let index = at.map_or_default(|at| format!(" at log index {}", at.0));
            format!("`{function}`{index}")
        };
        let timer = if at.is_some() { self.timer.as_ref() } else { None };
        let began = timer.map(|timer| timer.now());
        let result = catch_unwind(AssertUnwindSafe(code)).unwrap_or_else(|panic| {
            resume_unwind(Box::new(StateMachinePanic(format!(
                "the state machine `{name}` panicked in {} ({}): deploy a build that fixes this",
                place(),
                panic_message(&*panic)
            ))))
        });
        if let Some(timer) = timer
            && let Some(began) = began
            && let took = timer.now().since(began)
            && took >= SLOW
        {
            timer.slow(format!(
                "the state machine `{name}` took {took:.1?} in {}, and later writes had to wait: move slow work out of it",
                place()
            ));
        }
        result
    }

    /// Checks that `recoded`, which this program made of `stored`, still has all its fields. The error names the
    /// first field that would be lost.
    pub fn check_loss(
        &self,
        name: &str,
        stored: &[u8],
        recoded: &[u8],
    ) -> Result<(), RestoreError> {
        let Some(field) = lost_field(stored, recoded, &self.drop_fields) else { return Ok(()) };
        let text = format!(
            "the data of the state machine `{name}` has the field `{field}`, which this program would drop: deploy a build \
             that knows it, or add its name to the option `state_machine.drop_fields`"
        );
        if self.refuses_loss {
            return Err(RestoreError(text));
        }
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!("{text}");
        }
        Ok(())
    }
}
