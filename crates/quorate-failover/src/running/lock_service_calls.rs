//! Carries out the calls of an agent over a lock service.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_core::internal::reserved_names;
use quorate_core::{FencingToken, LockService, NodeId, Unanswered, millis, since_1970};
use quorate_lock::internal::{ChangeHints, extend_lock};
use quorate_lock::repeat;
use tokio::time::Instant;

use crate::io::{Input, Lock, Output};
use crate::record::{PrimaryFailure, Record};
use crate::view::{Holder, View};

/// The locks and the record of one group of nodes in a lock service.
#[derive(Debug, Clone)]
pub(super) struct Group<S> {
    pub(super) service: S,
    name: Arc<str>,
    hints: Arc<ChangeHints>,
    /// How long the last successful read of the record took.
    latency_ms: Arc<AtomicU64>,
}

impl<S: LockService> Group<S> {
    /// The group `name`. Groups with different names share no lock and no record.
    pub(super) fn new(service: S, name: &str) -> Self {
        Self { service, name: name.into(), hints: Arc::default(), latency_ms: Arc::default() }
    }

    /// The name of the lock of the primary.
    pub(super) fn primary(&self) -> String {
        reserved_names::failover_primary(&self.name)
    }

    fn record(&self) -> String {
        reserved_names::failover_record(&self.name)
    }

    fn ready(&self, node: &NodeId) -> String {
        reserved_names::failover_ready(&self.name, node.as_str())
    }

    /// The name of one of the locks of `node`.
    fn name_of(&self, lock: Lock, node: &NodeId) -> String {
        match lock {
            Lock::Primary => self.primary(),
            Lock::Ready => self.ready(node),
        }
    }

    /// How long a call may take before it counts as lost. A slow store gets more time, or no node could take over.
    fn patience(&self, lease: Duration) -> Duration {
        let latency = Duration::from_millis(self.latency_ms.load(Ordering::Relaxed));
        (lease / 2).max(latency * ROUND_TRIPS_MAX)
    }

    /// Carries out `output`, if it is a call. Returns the input for the agent, and the error if there was no response.
    pub(super) async fn call(
        self,
        node: NodeId,
        lease: Duration,
        output: Output,
    ) -> (Option<Input>, Option<Unanswered>) {
        let patience = self.patience(lease);
        match output {
            Output::Look { seen, wait } => {
                let (reply, error) = split(within(patience + wait, self.look(seen, wait)).await);
                (Some(Input::Seen(reply.map(Box::new))), error)
            }
            Output::TryLock { lock, owner, sent } => {
                let name = self.name_of(lock, &node);
                let locked = within(patience, self.service.try_lock(&name, &owner, lease));
                let (reply, error) = split(locked.await);
                (Some(Input::Locked { lock, sent, reply }), error)
            }
            Output::Extend { lock, ticket, sent } => {
                let name = self.name_of(lock, &node);
                let (reply, error) = split(extend_lock(&self.service, &name, ticket, lease).await);
                (Some(Input::Extended { lock, ticket, sent, reply }), error)
            }
            Output::Release { lock, ticket } => {
                (None, self.release(lock, &node, lease, ticket).await.err())
            }
            Output::Write { version, record } => {
                let epoch = record.epoch();
                let (reply, error) = split(within(patience, self.write(version, &record)).await);
                (Some(Input::Written { epoch, reply }), error)
            }
            Output::Begin { .. } | Output::Extended { .. } | Output::End | Output::Lost => {
                (None, None)
            }
        }
    }

    pub(super) async fn release(
        &self,
        lock: Lock,
        node: &NodeId,
        lease: Duration,
        ticket: FencingToken,
    ) -> Result<(), Unanswered> {
        let name = self.name_of(lock, node);
        let repeat_for = match lock {
            Lock::Primary => REPEAT_RELEASE_MAX.min(lease / 4),
            // The agent may already have acquired it again, with the same ticket.
            Lock::Ready => Duration::ZERO,
        };
        within(lease / 2, repeat(repeat_for, || self.service.release(&name, ticket))).await
    }

    /// Waits for a change after `seen`, but not longer than `wait`. Then reads the record and the locks.
    pub(super) async fn look(&self, seen: u64, wait: Duration) -> Result<View, Unanswered> {
        let service = &self.service;
        let prefix = reserved_names::failover_prefix(&self.name);
        let seen = self.hints.wait(service, &prefix, seen, wait).await?;
        let primary = self.primary();
        let (record, holder) = tokio::join!(self.read_record(), service.holder(&primary));
        let (record, version) = record?;
        let candidates = record.candidates.keys().map(async |node| {
            let holder = service.holder(&self.ready(node)).await?;
            Ok(holder.map(|_| node.clone()))
        });
        let ready: Result<Vec<Option<NodeId>>, Unanswered> =
            join_all(candidates).await.into_iter().collect();
        let ready = ready?.into_iter().flatten().collect();
        let holder = holder?.map(|(owner, ticket)| Holder { owner, ticket });
        Ok(View { seen, record, version, holder, ready, wall_ms: wall_clock_ms() })
    }

    /// The record and its version.
    async fn read_record(&self) -> Result<(Record, u64), Unanswered> {
        let sent = Instant::now();
        let stored = self.service.get(&self.record()).await?;
        self.latency_ms.store(millis(sent.elapsed()), Ordering::Relaxed);
        match stored {
            None => Ok((Record::default(), 0)),
            Some((text, version)) => Ok((parse(&text)?, version)),
        }
    }

    /// Removes `node` from the candidates, so that the others neither read its lock nor wait for it.
    pub(super) async fn withdraw(&self, node: &NodeId, lease: Duration) -> Result<(), Unanswered> {
        let removal = async {
            loop {
                let (mut record, version) = self.read_record().await?;
                if !record.withdraw(node) || self.write(version, &record).await? {
                    return Ok(());
                }
            }
        };
        within(WITHDRAW_MAX.min(lease / 2), removal).await
    }

    /// Stores `failure` in the record, unless a later primary has already failed too.
    pub(super) async fn record_failure(&self, failure: &PrimaryFailure) -> Result<(), Unanswered> {
        while let Some((text, version)) = self.service.get(&self.record()).await? {
            let mut record = parse(&text)?;
            let mut in_a_row: u32 = 1;
            if let Some(before) = &record.last_failure {
                if before.epoch >= failure.epoch {
                    break;
                }
                if before.is_recent(failure.at_ms) {
                    in_a_row = before.in_a_row.saturating_add(1);
                }
            }
            record.last_failure = Some(PrimaryFailure { in_a_row, ..failure.clone() });
            if self.write(version, &record).await? {
                break;
            }
        }
        Ok(())
    }

    pub(super) async fn write(&self, version: u64, record: &Record) -> Result<bool, Unanswered> {
        let text = serde_json::to_vec(record).map_err(|error| unreadable(&error))?;
        self.service.compare_and_swap(&self.record(), version, text).await
    }
}

fn split<T>(answer: Result<T, Unanswered>) -> (Option<T>, Option<Unanswered>) {
    match answer {
        Ok(answer) => (Some(answer), None),
        Err(error) => (None, Some(error)),
    }
}

pub(super) async fn within<T>(
    time: Duration,
    answer: impl Future<Output = Result<T, Unanswered>>,
) -> Result<T, Unanswered> {
    let late = |_| Err(Unanswered::Unknown(format!("no response within {time:?}")));
    tokio::time::timeout(time, answer).await.unwrap_or_else(late)
}

fn parse(text: &[u8]) -> Result<Record, Unanswered> {
    if text.starts_with(b"store ") {
        let why = "this failover group keeps its role in an outside store, so this node will not become primary. \
                   Give it the same store as the other nodes";
        return Err(Unanswered::Refused(why.to_owned()));
    }
    serde_json::from_slice(text).map_err(|error| unreadable(&error))
}

fn unreadable(error: &serde_json::Error) -> Unanswered {
    Unanswered::Refused(format!(
        "the failover record is damaged or from a later release: upgrade this node ({error})"
    ))
}

/// The milliseconds since 1970, for the history.
fn wall_clock_ms() -> u64 {
    millis(since_1970())
}

/// An acquisition on Kubernetes takes five requests, and may wait for two of another one.
const ROUND_TRIPS_MAX: u32 = 8;

/// A candidate that stays costs only reads and at worst a lease, so its removal must not hold up a shutdown.
const WITHDRAW_MAX: Duration = Duration::from_secs(2);

/// Long enough for an election. A role that isn't released stays vacant for the rest of its lease.
const REPEAT_RELEASE_MAX: Duration = Duration::from_secs(3);
