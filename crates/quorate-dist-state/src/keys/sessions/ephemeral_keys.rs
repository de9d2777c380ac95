//! [`Entry`]: a key that ends with its session, which is renewed as long as the entry exists.

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Lease, certain};
use quorate_kv::{Op, Reply, SessionId, UnknownOutcome};
use quorate_lock::{reached, renew};
use tokio::sync::{Notify, watch};

use super::Session;
use crate::error::{Error, unexpected};
use crate::keys::into_bytes::IntoBytes;
use crate::state::State;

/// A key that [`Session::keep`] wrote. The session is renewed until its handle and all its entries are dropped. The key
/// is deleted when the session is closed, or its TTL after this process has died. A live holder keeps it through an
/// outage, which doesn't count towards the second half of the TTL.
#[derive(Debug, Clone)]
#[must_use = "the key expires when the session is no longer renewed"]
pub struct Entry {
    lease: watch::Receiver<Lease>,
    is_gone: watch::Receiver<bool>,
}

/// The keys of a session's entries, and whether each is gone.
pub(super) type Kept = watch::Sender<Vec<(Bytes, watch::Sender<bool>)>>;

impl Entry {
    /// Returns when the key is gone, or its session may have ended: write it again in a new session. This is cancel
    /// safe.
    ///
    /// Each renewal of the session checks the key. An overwrite does not count as a loss, because two live processes
    /// would keep evicting each other.
    pub async fn lost(&self) {
        let mut is_gone = self.is_gone.clone();
        tokio::select! {
            biased;
            () = reached(self.lease.clone(), Lease::until) => {}
            Ok(_) = is_gone.wait_for(|is_gone| *is_gone) => {}
        }
    }
}

impl Session {
    /// Sets `key` to `value`, as [`State::set`] does, until the session ends: when it is closed, or its TTL
    /// after this process has died. [Watches](State::changes) report the end. A later write of the key by another
    /// call makes it permanent.
    ///
    /// ```no_run
    /// # async fn run(
    /// #     state: quorate_dist_state::State,
    /// # ) -> Result<(), quorate_dist_state::Error> {
    /// let session = state.session(std::time::Duration::from_secs(10)).await?;
    /// let entry = session.keep("service/shop/1", "10.0.0.7:8080").await?;
    /// entry.lost().await; // this process was partitioned or paused for too long: register again
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// As [`State::set`]. A session can have 1,024 such keys.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the key may exist until the session ends.
    pub async fn keep(
        &self,
        key: impl IntoBytes + Send,
        value: impl IntoBytes + Send,
    ) -> Result<Entry, Error> {
        let sent = BootClock.now();
        let key = key.into_bytes();
        let op = Op::Keep { session: self.id, key: key.clone(), value: value.into_bytes() };
        let reply = self.state.run(op).await?;
        let Reply::Set { .. } = reply else { return Err(unexpected(&reply)) };
        self.lease.send_modify(|lease| lease.renewed(sent));
        let lease = self.renewal.get_or_init(|| {
            let receiver = self.lease.subscribe();
            self.state.spawn(keep_alive(
                self.state.clone(),
                self.id,
                self.lease.clone(),
                self.kept.clone(),
            ));
            receiver
        });
        let (gone, is_gone) = watch::channel(false);
        self.kept.send_modify(|kept| {
            kept.retain(|(_, gone)| !gone.is_closed());
            kept.push((key, gone));
        });
        Ok(Entry { lease: lease.clone(), is_gone })
    }
}

/// Renews a session until it has ended, or until its handle and all its entries are dropped.
async fn keep_alive(state: State, session: SessionId, shared: watch::Sender<Lease>, kept: Kept) {
    let lease = *shared.borrow();
    let state = state.within(certain(lease.ttl()));
    let extend = || async {
        if shared.borrow().is_lost() {
            return Ok(false);
        }
        match state.run(Op::KeepAlive { session }).await {
            Ok(_) => Ok(true),
            Err(error) if matches!(error.unknown_outcome(), Some(UnknownOutcome::Session(_))) => {
                Ok(false)
            }
            Err(error) => Err(error.into()),
        }
    };
    let check = Notify::new();
    let check_keys = async {
        loop {
            check.notified().await;
            let kept = kept.borrow().clone();
            for (key, gone) in kept.into_iter().filter(|(_, gone)| !gone.is_closed()) {
                // If the read fails, so does the next renewal, which is logged.
                if matches!(state.get(key).await, Ok(None)) {
                    gone.send_replace(true);
                }
            }
        }
    };
    let renewed = |lease: &Lease| {
        check.notify_one();
        if let Some(sent) = lease.since() {
            shared.send_modify(|shared| shared.renewed(sent));
        }
    };
    tokio::select! {
        biased;
        () = shared.closed() => {}
        () = renew(lease, extend, renewed) => shared.send_modify(Lease::lose),
        () = check_keys => {}
    }
}
