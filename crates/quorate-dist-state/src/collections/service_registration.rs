//! Service registration: a key that exists while its process is alive and healthy.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _};
use quorate_kv::{ErrorKind, Failure, Found, KeyChange, Query, ReadLevel, Rejection, Watched};
use quorate_lock::internal::check_interval;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{oneshot, watch};
use tokio::time::sleep;

use super::Collection;
use super::encoding::encode;
use crate::error::Error;
use crate::keys::registered_keys::Registered;
use crate::keys::sessions::Session;
use crate::keys::sessions::retries::has_session_ended;
use crate::link::changes::{POLL, RETRY};
use crate::state::State;

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Collection<T> {
    /// Keeps `key` at `value` while this process is alive and healthy, so that others can discover it with a
    /// [mirror](Self::mirror). Give the future to a [`Runner`](crate::Runner), or spawn it.
    ///
    /// The key disappears 10 s after the process has died. It is withdrawn at once while a critical health check
    /// fails, when a shutdown begins, and when the future is dropped. It is restored if it expires or is deleted, and
    /// it outlasts elections.
    ///
    /// To change the value, drop the future and register again. Until then, this process's own writes of the key fail as
    /// [`Rejected`](ErrorKind::Rejected). A write by another process makes the key permanent. A lock fences only the writes, so drop the future when the lock ends.
    ///
    /// Returns `Ok` after a requested shutdown.
    ///
    /// # Errors
    ///
    /// [`Rejected`](ErrorKind::Rejected), including when the node in this process has failed, and
    /// [`LockLost`](ErrorKind::LockLost) if a fenced collection has to write the key after its lock has ended. Outages
    /// are retried and logged.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the key.
    pub fn register(
        &self,
        key: &str,
        value: &T,
    ) -> impl Future<Output = Result<(), Error>> + Send + use<T> {
        let state = self.state.in_scope();
        let key = self.full(key);
        let value = encode(&key, value);
        async move {
            let (mut registration, _registered) = Registration::new(&state, key, value?);
            let (mut caller, result) = oneshot::channel();
            // The task outlives this future, so that it can still withdraw.
            state.spawn(async move {
                let ended = registration.run_until(caller.closed()).await;
                // An error means that the caller has gone.
                let _ = caller.send(ended);
            });
            result.await.unwrap_or_else(|_| {
                Err(Error::new(ErrorKind::Unavailable, "the runtime of the node has shut down"))
            })
        }
    }
}

/// Keeps a key as [`Collection::register`] describes.
pub struct Registration {
    state: State,
    key: Bytes,
    value: Bytes,
    session: Option<Session>,
    /// After its first write, a registration only restores a missing key, so that it does not replace a successor.
    has_written: watch::Sender<bool>,
}

impl Registration {
    /// Writes nothing yet. A shutdown waits a moment for this to be dropped, so that it can withdraw the key.
    ///
    /// The second result protects the key from the other writes of this process. Drop it before the withdrawal, which
    /// the program need not wait for.
    pub fn new(state: &State, key: Bytes, value: Bytes) -> (Self, Registered) {
        let registered = state.process().registered_keys().add(key.clone());
        let state = state.with_retries().within(CALL_TIMEOUT).delaying_stop(true);
        let has_written = watch::Sender::new(false);
        (Self { state, key, value, session: None, has_written }, registered)
    }

    /// Becomes true at the first write.
    pub fn has_written(&self) -> watch::Receiver<bool> {
        self.has_written.subscribe()
    }

    /// Keeps the key until `end`, a shutdown or a lasting error, and then withdraws it.
    pub async fn run_until(&mut self, end: impl Future<Output = ()>) -> Result<(), Error> {
        let lifecycle = self.state.lifecycle();
        let result = tokio::select! {
            biased;
            () = end => Ok(()),
            () = lifecycle.stopping() => lifecycle.hooks().stopped().await.map_err(Error::from),
            error = self.while_healthy() => Err(error),
        };
        self.withdraw().await;
        result.map_err(|error| error.at(&self.key))
    }

    async fn while_healthy(&mut self) -> Error {
        let lifecycle = self.state.lifecycle();
        let becomes = async |is_healthy| {
            while lifecycle.is_healthy() != is_healthy {
                sleep(check_interval(CHECK_EVERY)).await;
            }
        };
        loop {
            becomes(true).await;
            tokio::select! {
                biased;
                () = becomes(false) => tracing::info!(key = ?self.key, "withdrawing a registration: this process is unhealthy"),
                error = self.keep_registered() => return error,
            }
            self.withdraw().await;
        }
    }

    /// Returns only an error that a retry cannot fix.
    async fn keep_registered(&mut self) -> Error {
        let mut warn_at = BootClock.now();
        loop {
            match self.register().await {
                Ok(()) => warn_at = BootClock.now(),
                Err(error) if matches!(error.kind(), ErrorKind::Rejected | ErrorKind::LockLost) => {
                    return error;
                }
                Err(error) if BootClock.now() < warn_at => {
                    tracing::debug!(key = ?self.key, %error, "could not register; retrying");
                }
                Err(error) => {
                    tracing::warn!(key = ?self.key, %error, "could not register; retrying");
                    warn_at = BootClock.now() + WARN_EVERY;
                }
            }
            sleep(RETRY).await;
        }
    }

    /// Writes the key: at once the first time, and later when it has been deleted.
    async fn register(&mut self) -> Result<(), Error> {
        if *self.has_written.borrow() {
            self.deleted().await?;
        }
        let session = match &mut self.session {
            Some(session) => &*session,
            none => none.insert(self.state.session(check_interval(TTL)).await?),
        };
        // The session is renewed from now on. If it expires anyway, the key is deleted.
        match session.keep(&self.key, self.value.clone()).await {
            Ok(_) => {
                self.has_written.send_replace(true);
            }
            Err(error)
                if has_session_ended(&error)
                    || error.failure() == Some(&Failure::Rejected(Rejection::SessionExpired)) =>
            {
                self.session = None;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Returns when the key does not exist.
    async fn deleted(&self) -> Result<(), Error> {
        loop {
            let query = Query::Get { key: self.key.clone() };
            let read = self.state.read_at(query, ReadLevel::Linearizable).await;
            let (Found::Item(Some(_)), revision) = read? else {
                return Ok(());
            };
            let mut changes = self.state.changes(&self.key, revision);
            loop {
                match changes.next().await.ok_or(ErrorKind::Unavailable)? {
                    Ok(Watched::Changed(KeyChange { key, value, .. }))
                        if key != self.key || value.is_some() => {}
                    Ok(_) => break,
                    // For example on a witness, which cannot watch.
                    Err(_) => {
                        sleep(POLL).await;
                        break;
                    }
                }
            }
        }
    }

    /// Closes the session. Deleting the key instead could remove that of a successor.
    async fn withdraw(&mut self) {
        let Some(session) = &self.session else { return };
        let close = || async { session.close().await.map_err(Into::into) };
        if let Err(error) = quorate_lock::repeat(CALL_TIMEOUT, close).await {
            tracing::warn!(key = ?self.key, %error, "could not withdraw a registration; it expires instead");
        }
        self.session = None;
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Registration").field(&self.key).finish()
    }
}

const TTL: Duration = Duration::from_secs(10);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const WARN_EVERY: Duration = Duration::from_secs(60);
const CHECK_EVERY: Duration = Duration::from_millis(100);
