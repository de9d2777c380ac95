//! [`Outcome`]: what a service returns.

use std::fmt::Display;
use std::process::ExitCode;

/// What a service can return: `()`, a `Result`, or an [`ExitCode`], as `main` can.
pub trait Outcome {
    /// Returns why the service failed, or `None` if it succeeded.
    fn failure(self) -> Option<String>;
}

impl Outcome for () {
    fn failure(self) -> Option<String> {
        None
    }
}

/// The type of a service that never returns. Stable Rust has no other name for it.
type Never = <fn() -> ! as Returns>::Output;

/// Names the result of a function.
#[expect(unnameable_types, reason = "only the type above needs it")]
pub trait Returns {
    /// The result.
    type Output;
}

impl<T> Returns for fn() -> T {
    type Output = T;
}

impl Outcome for Never {
    fn failure(self) -> Option<String> {
        self
    }
}

impl Outcome for ExitCode {
    fn failure(self) -> Option<String> {
        (self != Self::SUCCESS).then(|| format!("{self:?}"))
    }
}

impl<T: Outcome, E: Display> Outcome for Result<T, E> {
    fn failure(self) -> Option<String> {
        match self {
            Ok(outcome) => outcome.failure(),
            // Errors with a chain of causes show it in this form.
            Err(error) => Some(format!("{error:#}")),
        }
    }
}
