//! [`Writer`]: an application that writes a new key five times a second, and never repeats a write.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_tests::{PATIENCE, say, wait_until};

use super::site::Desk;

pub(super) struct Writer {
    /// The error of each write so far, by its number.
    outcomes: Arc<Mutex<Vec<Option<String>>>>,
    running: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
    /// The writes before this one have been judged.
    judged: usize,
}

impl Writer {
    /// Gives the application the current `application.env`.
    pub(super) fn deploy(desk: &Desk) {
        desk.ok("cp quorate-shop/application.env new.env; mv new.env deployed.env");
    }

    pub(super) fn start(desk: Desk) -> Self {
        Self::deploy(&desk);
        let outcomes = Arc::<Mutex<Vec<_>>>::default();
        let recorded = Arc::clone(&outcomes);
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            while stopped.recv_timeout(Duration::from_millis(200)) == Err(RecvTimeoutError::Timeout)
            {
                let number = recorded.lock().len();
                let output = desk.run(&format!(
                    "set -a; . ./deployed.env
                     quoratectl --ca quorate-shop/ca.pem kv put load/{number} written"
                ));
                let error = String::from_utf8_lossy(&output.stderr).into_owned();
                recorded.lock().push((!output.status.success()).then_some(error));
            }
        });
        Self { outcomes, running: Some((stop, thread)), judged: 0 }
    }

    /// Checks that no write has failed during `task`, which is everything since the last check.
    #[track_caller]
    pub(super) fn check_none_failed(&mut self, task: &str) {
        assert_eq!(self.failures_during(task), [""; 0], "{task}");
    }

    /// Waits until a write succeeds that begins after this call. Returns the errors since the last check.
    pub(super) fn failures_during(&mut self, task: &str) -> Vec<String> {
        let next = self.outcomes.lock().len() + 1;
        let success = || self.outcomes.lock().iter().skip(next).position(Option::is_none);
        let success = wait_until(PATIENCE, success);
        let outcomes = self.outcomes.lock();
        let end = next + 1 + success.unwrap_or_else(|| panic!("{task}: {:?}", outcomes.last()));
        let failures: Vec<_> = outcomes[self.judged..end].iter().flatten().cloned().collect();
        say(&format!("{task}: {} of {} writes failed", failures.len(), end - self.judged));
        self.judged = end;
        failures
    }

    /// The keys whose writes were acknowledged so far.
    pub(super) fn acknowledged(&self) -> Vec<String> {
        let outcomes = self.outcomes.lock();
        let numbers = (0..outcomes.len()).filter(|number| outcomes[*number].is_none());
        numbers.map(|number| format!("load/{number}")).collect()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}
