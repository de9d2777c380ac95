//! [`Flawed`]: a link that breaks one promise of the trait.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate::parts::{ChangeSource, Link, LinkWrapper, TakeLock, TakenLock};
use quorate::state::Changes;
use quorate::{Error, State};
use quorate_core::ConsistencyLevel;

use quorate_kv::{
    Command, Condition, Expected, Failure, Found, Op, Query, ReadLevel, Revision, Seen, Tag,
    TicketState, Watched, WriteResponse,
};

use crate::support::backends::{NoHooks, other_process};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Defect {
    StaleReads,
    SwapOverwrites,
    NoSessions,
    NoFence,
    WatchesBeginNow,
    DeletesNeverReturn,
    WatchesRepeatTransactions,
    StaleRevisionsMatch,
    ReadsReportNoRevision,
    DroppedWaitsKeepTheirPlace,
    LockWaitsIgnoreTheDeadline,
    LevelsAreIgnored,
    LocksLastTenSeconds,
    WritesIgnoreTheDeadline,
    ReadsIgnoreTheDeadline,
    QuorumBecomesEventual,
    WritesAreSentTwice,
    LeaseReadsAreLocal,
    BoundedReadsAreLocal,
    SessionReadsAreLocal,
    DirtyReadsAreLocal,
    GetsReportALaterRevision,
    RangesIgnoreTheirLimit,
    TicketsAlwaysHold,
    SessionsLastAnHour,
    SessionKeysArePermanent,
    OwnersAreIgnored,
    CallNumbersAreIgnored,
    LocksBeginLater,
    LockCallsNeverWait,
    AcknowledgementsAreDropped,
    ShortSessionsLastAnHour,
    ValuesAreTruncated,
    WatchesIgnoreThePrefix,
    ChangedNeverNotices,
    ChangedIgnoresTheDeadline,
    UnknownBecomesFailed,
    TtlsAreIgnored,
    KeysExpireLate,
    UpdatesRestartTheTtl,
    GapsAreSwallowed,
    /// The store responds within milliseconds, but nothing would end a write if it didn't.
    WritesHaveNoTimeout,
    /// The same for reads, which never wait for a revision either, as in a database.
    ReadsHaveNoTimeout,
    /// The trait allows this: each call takes 3 ms longer, and its deadline is left to the store.
    Latency,
    /// The trait allows this.
    TtlsAreRefused,
    /// The trait allows this.
    FailuresAreNotExplained,
}

pub(super) struct Flawed {
    /// The handle without the defect.
    correct: State,
    defect: Defect,
}

impl Flawed {
    /// A handle of a process of its own, so that the defect affects no other.
    pub(super) fn state(correct: &State, defect: Defect) -> State {
        other_process(correct, NoHooks).wrap_link(Self::new(correct, defect))
    }

    pub(super) fn new(correct: &State, defect: Defect) -> Self {
        Self { correct: correct.clone(), defect }
    }

    async fn has_ttl(&self, key: &Bytes) -> bool {
        matches!(self.correct.ttl(key).await, Ok(Some(_)))
    }

    async fn drop_timeout_if(&self, defect: Defect, wait: Duration) -> Duration {
        if self.defect == defect || self.defect == Defect::Latency {
            tokio::time::sleep(Duration::from_millis(3)).await;
        }
        if self.defect == defect && !wait.is_zero() { MINUTE } else { wait }
    }
}

struct WithoutGaps(Changes);

impl ChangeSource for WithoutGaps {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        loop {
            match self.0.next().await {
                Some(Ok(Watched::Gap { .. })) => {}
                next => return next,
            }
        }
    }

    async fn next_change_until(
        &mut self,
        revision: Revision,
    ) -> Option<Result<Option<Watched>, Error>> {
        self.0.next_change_until(revision).await
    }

    fn position(&self) -> Seen {
        self.0.seen()
    }
}

const MINUTE: Duration = Duration::from_secs(60);

impl LinkWrapper for Flawed {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        mut command: Command,
        mut level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        let wait = self.drop_timeout_if(Defect::WritesHaveNoTimeout, wait).await;

        match (self.defect, &mut command.op) {
            (Defect::NoSessions, _) => command.tag = None,
            (Defect::LevelsAreIgnored, _) => level = None,
            (Defect::NoFence, Op::Txn { conditions, .. }) => {
                conditions.retain(|it| !matches!(it, Condition::Lock { .. }));
            }
            (Defect::SwapOverwrites, Op::CompareAndSwap { key, .. }) => {
                let delete = Command { tag: None, op: Op::Delete { key: key.clone() } };
                // The caller that is slower overwrites the winner.
                tokio::time::sleep(Duration::from_millis(quorate_core::entropy() % 200)).await;
                link.write(delete, level, wait).await?;
            }
            (Defect::StaleRevisionsMatch, Op::Txn { conditions, .. }) => {
                conditions.retain(|it| {
                    !matches!(it, Condition::Key { expected: Expected::Revision(_), .. })
                });
            }
            (Defect::DeletesNeverReturn, Op::Delete { .. }) => std::future::pending().await,
            (Defect::WritesIgnoreTheDeadline, _) => {
                tokio::time::sleep(Duration::from_secs(4)).await;
            }
            (Defect::QuorumBecomesEventual, _) if level == Some(ConsistencyLevel::Quorum) => {
                level = Some(ConsistencyLevel::Eventual);
            }
            (Defect::WritesAreSentTwice, _) => {
                link.write(command.clone(), level, wait).await?;
            }
            (Defect::AcknowledgementsAreDropped, _) => {
                command.tag = command.tag.map(|tag| Tag { acked: 0, ..tag });
            }
            (Defect::ValuesAreTruncated, Op::Set { value, .. }) => value.truncate(65_535),
            (Defect::ShortSessionsLastAnHour, Op::OpenSession { ttl_ms: ttl_ms @ ..10_000 })
            | (Defect::SessionsLastAnHour, Op::OpenSession { ttl_ms }) => *ttl_ms = 3_600_000,
            (Defect::TtlsAreRefused, op) if op.has_ttl() => {
                return Err(Failure::Unsupported("a TTL".to_owned()).into());
            }
            (Defect::KeysExpireLate, Op::SetWithTtl { ttl_ms, .. }) => *ttl_ms += 1_000,
            (
                Defect::UpdatesRestartTheTtl,
                Op::CompareAndSwap { key, expected, new: Some(value) },
            ) if self.has_ttl(key).await => {
                let op = Op::SetWithTtl { key: key.clone(), value: value.clone(), ttl_ms: 60_000 };
                link.write(Command { tag: None, op }, level, wait).await?;
                *expected = Expected::Value(value.clone());
            }
            (Defect::TtlsAreIgnored, Op::SetWithTtl { key, value, .. })
            | (Defect::SessionKeysArePermanent, Op::Keep { key, value, .. }) => {
                command.op = Op::Set { key: key.clone(), value: value.clone() };
            }
            _ => {}
        }
        match link.write(command, level, wait).await {
            Err(_) if self.defect == Defect::UnknownBecomesFailed => Err(Failure::NoQuorum.into()),
            Err(error) if self.defect == Defect::FailuresAreNotExplained => {
                Err(Error::new(error.kind(), error.to_string()))
            }
            response => response,
        }
    }

    async fn read(
        &self,
        link: &Arc<dyn Link>,
        mut query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), Error> {
        let level = match (self.defect, level) {
            (Defect::StaleReads, _)
            | (Defect::LeaseReadsAreLocal, ReadLevel::Lease)
            | (Defect::BoundedReadsAreLocal, ReadLevel::Bounded { .. })
            | (Defect::SessionReadsAreLocal, ReadLevel::Session { .. })
            | (Defect::DirtyReadsAreLocal, ReadLevel::Dirty) => ReadLevel::Local,
            (Defect::ReadsHaveNoTimeout, _) => ReadLevel::Linearizable,
            _ => level,
        };
        let wait = self.drop_timeout_if(Defect::ReadsHaveNoTimeout, wait).await;
        let wait = if self.defect == Defect::ReadsIgnoreTheDeadline { MINUTE } else { wait };
        if let (Defect::RangesIgnoreTheirLimit, Query::Range { limit, .. }) =
            (self.defect, &mut query)
        {
            *limit = u32::MAX;
        }
        let (found, revision) = link.read(query, level, wait).await?;

        match (self.defect, &found) {
            (Defect::ReadsReportNoRevision, _) => Ok((found, Revision::ZERO)),
            (Defect::GetsReportALaterRevision, Found::Item(_)) => {
                Ok((found, Revision(revision.0 + 1_000)))
            }
            (Defect::TicketsAlwaysHold, Found::Ticket(_)) => {
                Ok((Found::Ticket(TicketState::Holds), revision))
            }
            _ => Ok((found, revision)),
        }
    }

    async fn take_lock(
        &self,
        link: &Arc<dyn Link>,
        mut call: TakeLock,
    ) -> Result<TakenLock, Error> {
        match self.defect {
            Defect::DroppedWaitsKeepTheirPlace => {
                let link = link.clone();
                return tokio::spawn(async move { link.take_lock(call).await })
                    .await
                    .expect("no panic");
            }
            Defect::LockWaitsIgnoreTheDeadline => call.wait = Duration::from_secs(5),
            Defect::LockCallsNeverWait => call.wait = Duration::ZERO,
            Defect::OwnersAreIgnored => call.owner = None,
            Defect::CallNumbersAreIgnored if call.owner.is_some() => call.call = 0,
            Defect::LocksBeginLater => {
                let taken = link.take_lock(call).await?;
                return Ok(TakenLock { since: taken.since + MINUTE, ..taken });
            }
            Defect::LocksLastTenSeconds => call.ttl = Duration::from_secs(10),
            _ => {}
        }
        link.take_lock(call).await
    }

    fn changes(&self, link: &Arc<dyn Link>, prefix: Bytes, since: Seen) -> Changes {
        if self.defect == Defect::GapsAreSwallowed {
            return Changes::new(WithoutGaps(link.changes(prefix, since)), since);
        }
        let prefix =
            if self.defect == Defect::WatchesIgnoreThePrefix { Bytes::new() } else { prefix };
        let part = if self.defect == Defect::WatchesRepeatTransactions { 0 } else { since.part };
        let skipped = u64::from(self.defect == Defect::WatchesBeginNow);
        link.changes(prefix, Seen { revision: Revision(since.revision.0 + skipped), part })
    }

    async fn changed(
        &self,
        link: &Arc<dyn Link>,
        prefix: &str,
        seen: u64,
        wait: Duration,
    ) -> Result<u64, Error> {
        match self.defect {
            Defect::ChangedNeverNotices if seen != 0 => {
                tokio::time::sleep(wait).await;
                Ok(seen)
            }
            Defect::ChangedIgnoresTheDeadline => link.changed(prefix, seen, 60 * MINUTE).await,
            _ => link.changed(prefix, seen, wait).await,
        }
    }
}
