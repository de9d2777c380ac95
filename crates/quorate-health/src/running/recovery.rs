//! The repair of a component.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::BoxFuture;
use tokio::time;

use super::command::{self, Command};

/// A command or closure that repairs an unhealthy component, for example by a restart.
///
/// It has 60 s. The check shows whether it helped.
#[derive(Clone)]
pub struct Recovery(Kind);

#[derive(Clone)]
enum Kind {
    Exec(Command),
    Call(Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>),
}

impl fmt::Debug for Recovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Recovery")
    }
}

impl Recovery {
    /// Runs a command with `sh -c`. If it exits with 0, its processes, such as the repaired service, keep running. If
    /// it is still running after 60 s, or when this process exits, they keep running only if the component works.
    /// Otherwise they are killed.
    ///
    /// Components with the same command share the recovery: it runs once for all of them.
    #[must_use]
    pub fn exec(command: impl Into<String>) -> Self {
        Self(Kind::Exec(Command::new(command.into())))
    }

    /// Calls a closure. The future is dropped after 60 s.
    pub fn call<F, R>(repair: F) -> Self
    where
        F: Fn() -> R + Send + Sync + 'static,
        R: Future<Output = ()> + Send + 'static,
    {
        Self(Kind::Call(Arc::new(move || Box::pin(repair()))))
    }

    /// The text that components with the same recovery have in common.
    pub(super) fn shared(&self) -> Option<Arc<str>> {
        match &self.0 {
            Kind::Exec(command) => Some(command.text()),
            Kind::Call(_) => None,
        }
    }

    /// Runs to the end, or to the time limit. `works` examines the component. An error is the reason for operators.
    pub(super) async fn run<W: Future<Output = bool>>(
        &self,
        works: impl Fn() -> W,
    ) -> Result<(), String> {
        let call = match &self.0 {
            Kind::Exec(command) => return command::recover(command, RECOVERY_MAX, works).await,
            Kind::Call(call) => call.clone(),
        };
        // The closure runs in the task, too, so that its panic ends only the task.
        let mut task = tokio::spawn(async move { call().await });
        match time::timeout(RECOVERY_MAX, &mut task).await {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(_) => {
                task.abort();
                Err(format!("stopped after {RECOVERY_MAX:?}"))
            }
        }
    }
}

/// How long a recovery may take.
const RECOVERY_MAX: Duration = Duration::from_secs(60);
