//! Ends an attempt by dropping its closure, because the closure could wrap or ignore an error.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::error::Error;

/// Why an attempt has ended without a result.
#[derive(Debug)]
pub(super) enum Interruption {
    /// Nothing was written, and the closure should run again.
    Conflict,
    /// Nothing was written, and there is no time left for a commit.
    Late,
    /// The call fails with this error.
    Failed(Error),
}

impl From<Error> for Interruption {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// The two ends of a new attempt.
pub(super) fn interruptions() -> (Interrupter, Interruptions) {
    let (sender, receiver) = mpsc::channel(1);
    (Interrupter(sender), Interruptions(receiver))
}

#[derive(Clone)]
pub(super) struct Interrupter(mpsc::Sender<Error>);

impl Interrupter {
    pub(super) fn interrupt(&self, why: Error) {
        // An error means that the attempt is already interrupted, or has ended.
        let _ = self.0.try_send(why);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.0.is_closed()
    }

    /// Returns once the attempt has ended. Only a task that the closure has spawned lives to see that.
    pub(super) async fn ended(&self) {
        self.0.closed().await;
    }
}

/// The attempt ends when this is dropped.
pub(super) struct Interruptions(mpsc::Receiver<Error>);

impl Interruptions {
    /// Runs `closure` for at most `wait`, and drops it if it is interrupted or its `reads` fail.
    pub(super) async fn run<T>(
        mut self,
        closure: impl Future<Output = T>,
        reads: impl Future<Output = Interruption>,
        wait: Duration,
    ) -> Result<T, Interruption> {
        if wait.is_zero() {
            return Err(Interruption::Late);
        }
        let result = tokio::select! {
            biased;
            Some(why) = self.0.recv() => return Err(why.into()),
            result = timeout(wait, closure) => result,
            why = reads => return Err(why),
        };
        // The closure may have returned in the same poll in which it was interrupted.
        match self.0.try_recv() {
            Ok(why) => Err(why.into()),
            Err(_) => result.map_err(|_| Interruption::Late),
        }
    }
}
