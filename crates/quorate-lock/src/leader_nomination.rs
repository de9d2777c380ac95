//! [`LockMaster`]: nominates the holder of a lock as leader.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::internal::reserved_names;
use quorate_core::{
    BoxFuture, FencingToken, LockService, MasterNomination, MasterSource, NodeId, Unanswered,
    entropy,
};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::renewal::extend_lock;

/// Nominates the node that holds a lock in any [`LockService`], such as PostgreSQL or etcd.
///
/// Every node competes for the lock, and the winner keeps it until its source is dropped or it stops renewing for 10 s.
/// The nomination is only a preference, because a quorum still elects the leader. A store that is down or wrong
/// therefore never costs data. Use it only on nodes that can lead.
pub struct LockMaster {
    /// Spawned at the first call, so that `new` needs no runtime.
    task: parking_lot::Mutex<Option<BoxFuture<'static, ()>>>,
    nomination: watch::Receiver<Option<MasterNomination>>,
    problem: Arc<parking_lot::Mutex<Option<String>>>,
}

impl LockMaster {
    /// Lets the node `me` compete for the lock `name`, which is the same on all nodes of a cluster.
    pub fn new(store: impl LockService + 'static, name: impl AsRef<str>, me: NodeId) -> Self {
        let (sender, nomination) = watch::channel(None);
        let name = reserved_names::master_lock(name.as_ref());
        let problem = Arc::default();
        let candidate = Candidate { store, name, me, held: None, problem: Arc::clone(&problem) };
        let task: BoxFuture<'static, ()> = Box::pin(candidate.run(sender));
        Self { task: Some(task).into(), nomination, problem }
    }
}

impl MasterSource for LockMaster {
    fn named(&mut self) -> BoxFuture<'_, MasterNomination> {
        Box::pin(async {
            if let Some(task) = self.task.get_mut().take() {
                tokio::spawn(task);
            }
            loop {
                if self.nomination.changed().await.is_err() {
                    let why = "the task that competes for the lock has panicked: restart this node";
                    *self.problem.lock() = Some(why.to_owned());
                    return std::future::pending().await;
                }
                if let Some(nomination) = self.nomination.borrow_and_update().clone() {
                    return nomination;
                }
            }
        })
    }

    fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }
}

impl fmt::Debug for LockMaster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockMaster")
            .field("nomination", &*self.nomination.borrow())
            .finish_non_exhaustive()
    }
}

struct Candidate<S> {
    store: S,
    name: String,
    me: NodeId,
    held: Option<FencingToken>,
    problem: Arc<parking_lot::Mutex<Option<String>>>,
}

impl<S: LockService> Candidate<S> {
    /// Competes until the source is dropped, and then releases the lock.
    async fn run(mut self, nomination: watch::Sender<Option<MasterNomination>>) {
        // A restarted process is a new owner, so that two processes never share the lock.
        let owner = format!("{} {:x}", self.me, entropy());
        while !nomination.is_closed() {
            let late = |_| Err(Unanswered::Unknown(format!("no response within {TTL:?}")));
            let found = timeout(TTL, self.compete(&owner)).await.unwrap_or_else(late);
            self.report(found.as_ref().err());
            if let Ok(found @ Some(_)) = found {
                nomination.send_if_modified(|last| {
                    let has_changed = *last != found;
                    *last = found;
                    has_changed
                });
            }
            tokio::select! {
                biased;
                () = nomination.closed() => {}
                () = sleep(POLL) => {}
            }
        }
        if let Some(ticket) = self.held {
            // If this fails, the lock expires.
            let _ = timeout(TTL, self.store.release(&self.name, ticket)).await;
        }
    }

    /// Renews or acquires the lock if possible, and returns its holder.
    async fn compete(&mut self, owner: &str) -> Result<Option<MasterNomination>, Unanswered> {
        self.held = match self.held {
            Some(ticket) if extend_lock(&self.store, &self.name, ticket, TTL).await? => {
                Some(ticket)
            }
            _ => self.store.try_lock(&self.name, owner, TTL).await?,
        };
        if let Some(ticket) = self.held {
            return Ok(Some(MasterNomination::new(ticket.0, self.me.clone())));
        }
        let Some((owner, ticket)) = self.store.holder(&self.name).await? else { return Ok(None) };
        let node = owner.split(' ').next().and_then(|id| NodeId::new(id).ok());
        Ok(node.map(|node| MasterNomination::new(ticket.0, node)))
    }

    fn report(&self, error: Option<&Unanswered>) {
        let before = std::mem::replace(&mut *self.problem.lock(), error.map(ToString::to_string));
        match (before, error) {
            (None, Some(error)) => {
                tracing::warn!(%error, "cannot read the lock that nominates the leader; retrying");
            }
            (Some(_), None) => {
                tracing::info!("the lock that nominates the leader is readable again");
            }
            (None, None) | (Some(_), Some(_)) => {}
        }
    }
}

/// Long enough to outlast an election of etcd or a restart of PostgreSQL.
const TTL: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_secs(1);
