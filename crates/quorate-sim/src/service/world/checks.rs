//! Evaluates the conditions of a test.

use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_core::internal::panic_message;
use quorate_sim_engine::Violation;

use super::{STARTS, ServiceWorld};

impl ServiceWorld<'_> {
    /// A process that keeps failing.
    pub(super) fn never_started(&self) -> Option<Violation> {
        self.starts.iter().find_map(|(seat, starts)| {
            let error = starts.lasting_error(self.now)?;
            let message = format!("{seat} fails at every start, even without faults: {error}");
            Some(Violation::new(STARTS, message))
        })
    }

    /// A panic in the outside world, or else the first condition that is violated at `time`.
    pub(super) fn violated(&self, time: u64) -> Option<Violation> {
        if let Some(panic) = self.machine.panic() {
            return Some(Violation::new(
                Violation::PANIC,
                format!("{panic} (in the outside world)"),
            ));
        }
        self.machine.evaluate(time, || {
            let mut checks = self.test.always.iter();
            checks
                .find_map(|(text, check)| Some(Violation::new(text, check(&*self.outside).err()?)))
        })
    }

    /// The first `at_end` check that fails or panics.
    pub(super) fn failed_at_end(&self) -> Option<Violation> {
        for (text, check) in &self.test.at_end {
            let check = || self.machine.evaluate(self.now, || check(&*self.outside));
            let problem = match catch_unwind(AssertUnwindSafe(check)) {
                Ok(Ok(())) => continue,
                Ok(Err(problem)) => problem,
                Err(panic) => panic_message(&*panic).to_owned(),
            };
            return Some(Violation::new(text, problem));
        }
        None
    }

    /// The first `finally` condition that does not hold.
    pub(super) fn missed(&self) -> Option<&str> {
        let mut missed = self.test.finally.iter().filter(|(_, holds)| !holds(&*self.outside));
        self.machine.evaluate(self.now, || missed.next()).map(|(text, _)| text.as_str())
    }
}
