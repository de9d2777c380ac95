//! [`Flawed`]: a link that breaks one promise of the trait.

use std::fmt;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use quorate::errors::Unanswered;
use quorate::parts::{Link, NotDone, Pools, TicketState, WriteFailure};
use quorate::{Error, ErrorKind};
use quorate_core::ConsistencyLevel;
use quorate_dist_state::{ChangeSource, Changes, State, TakeLock, TakenLock};
use quorate_kv::{
    Command, Condition, Expected, Failure, Found, LockError, Op, Query, ReadLevel, Revision, Seen,
    Tag, UnknownOutcome, Watched, WriteResponse,
};

use crate::support::forward::forward;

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
    SeenIgnoresWrites,
    ReadsReportNoRevision,
    DroppedWaitsKeepTheirPlace,
    LockWaitsIgnoreTheDeadline,
    SpawnDropsTheTask,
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
    SeenIsAhead,
    SessionsLastAnHour,
    SessionKeysArePermanent,
    OwnersAreIgnored,
    CallNumbersAreIgnored,
    LocksBeginLater,
    LockCallsNeverWait,
    SpawnNeedsARuntime,
    ClonesGetNewPools,
    AcknowledgementsAreDropped,
    ShortSessionsLastAnHour,
    ValuesAreTruncated,
    SeesNoChanges,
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

/// How a link converts its errors. `Link::write_error` has no `self`, so this can't be a [`Defect`].
pub(super) trait Conversion: Clone + fmt::Debug + Send + Sync + 'static {
    /// The kind of all errors; `None` keeps the correct one.
    const KIND: Option<ErrorKind>;
}

#[derive(Debug, Clone)]
pub(super) struct Correct;
#[derive(Debug, Clone)]
pub(super) struct AllFailed;
#[derive(Debug, Clone)]
pub(super) struct AllUnknown;

impl Conversion for Correct {
    const KIND: Option<ErrorKind> = None;
}

impl Conversion for AllFailed {
    const KIND: Option<ErrorKind> = Some(ErrorKind::Unavailable);
}

impl Conversion for AllUnknown {
    const KIND: Option<ErrorKind> = Some(ErrorKind::Unknown);
}

#[derive(Debug, Clone)]
pub(super) struct Flawed<L, C = Correct> {
    link: L,
    defect: Defect,
    last_read: Arc<AtomicU64>,
    pools: UnsharedPools,
    conversion: PhantomData<C>,
}

#[derive(Debug, Default)]
struct UnsharedPools(OnceLock<Pools>);

impl Clone for UnsharedPools {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl<L: Link> Flawed<L> {
    pub(super) fn state(link: &L, defect: Defect) -> State<Self> {
        Self::converting(link, defect)
    }
}

impl<L: Link, C: Conversion> Flawed<L, C> {
    pub(super) fn converting(link: &L, defect: Defect) -> State<Self> {
        State::over(Self {
            link: link.clone(),
            defect,
            last_read: Arc::default(),
            pools: UnsharedPools::default(),
            conversion: PhantomData,
        })
    }

    async fn has_ttl(&self, key: &Bytes) -> bool {
        matches!(State::over(self.link.clone()).ttl(key).await, Ok(Some(_)))
    }

    async fn drop_timeout_if(&self, defect: Defect, wait: Duration) -> Duration {
        if self.defect == defect || self.defect == Defect::Latency {
            tokio::time::sleep(Duration::from_millis(3)).await;
        }
        if self.defect == defect { MINUTE } else { wait }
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

    fn position(&self) -> Seen {
        self.0.seen()
    }
}

const MINUTE: Duration = Duration::from_secs(60);

impl<L: Link, C: Conversion> Link for Flawed<L, C> {
    type WriteError = FlawedError<L::WriteError>;
    type ReadError = L::ReadError;
    type Released = L::Released;
    type Watch = L::Watch;

    forward!(watch);

    async fn write(
        &self,
        mut command: Command,
        mut level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Self::WriteError> {
        let wait = self.drop_timeout_if(Defect::WritesHaveNoTimeout, wait).await;
        let is_explained = self.defect != Defect::FailuresAreNotExplained;
        let flawed = |error| FlawedError { error, is_explained };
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
                self.link.write(delete, level, wait).await.map_err(flawed)?;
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
                self.link.write(command.clone(), level, wait).await.map_err(flawed)?;
            }
            (Defect::AcknowledgementsAreDropped, _) => {
                command.tag = command.tag.map(|tag| Tag { acked: 0, ..tag });
            }
            (Defect::ValuesAreTruncated, Op::Set { value, .. }) => value.truncate(65_535),
            (Defect::ShortSessionsLastAnHour, Op::OpenSession { ttl_ms: ttl_ms @ ..10_000 })
            | (Defect::SessionsLastAnHour, Op::OpenSession { ttl_ms }) => *ttl_ms = 3_600_000,
            (Defect::TtlsAreRefused, op) if op.has_ttl() => {
                return Err(NotDone::Failed(Failure::Unsupported("a TTL".to_owned())).into());
            }
            (Defect::KeysExpireLate, Op::SetWithTtl { ttl_ms, .. }) => *ttl_ms += 1_000,
            (
                Defect::UpdatesRestartTheTtl,
                Op::CompareAndSwap { key, expected, new: Some(value) },
            ) if self.has_ttl(key).await => {
                let op = Op::SetWithTtl { key: key.clone(), value: value.clone(), ttl_ms: 60_000 };
                self.link.write(Command { tag: None, op }, level, wait).await.map_err(flawed)?;
                *expected = Expected::Value(value.clone());
            }
            (Defect::TtlsAreIgnored, Op::SetWithTtl { key, value, .. })
            | (Defect::SessionKeysArePermanent, Op::Keep { key, value, .. }) => {
                command.op = Op::Set { key: key.clone(), value: value.clone() };
            }
            _ => {}
        }
        match self.link.write(command, level, wait).await {
            Err(_) if self.defect == Defect::UnknownBecomesFailed => {
                Err(NotDone::Failed(Failure::NoQuorum).into())
            }
            response => response.map_err(flawed),
        }
    }

    async fn read(
        &self,
        mut query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), L::ReadError> {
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
        let (found, revision) = self.link.read(query, level, wait).await?;
        self.last_read.fetch_max(revision.0, Ordering::Relaxed);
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

    async fn take_lock(&self, mut call: TakeLock) -> Result<TakenLock, LockError> {
        match self.defect {
            Defect::DroppedWaitsKeepTheirPlace => {
                let link = self.link.clone();
                return tokio::spawn(async move { link.take_lock(call).await })
                    .await
                    .expect("no panic");
            }
            Defect::LockWaitsIgnoreTheDeadline => call.wait = Duration::from_secs(5),
            Defect::LockCallsNeverWait => call.wait = Duration::ZERO,
            Defect::OwnersAreIgnored => call.owner = None,
            Defect::CallNumbersAreIgnored if call.owner.is_some() => call.call = 0,
            Defect::LocksBeginLater => {
                let taken = self.link.take_lock(call).await?;
                return Ok(TakenLock { since: taken.since + MINUTE, ..taken });
            }
            Defect::LocksLastTenSeconds => call.ttl = Duration::from_secs(10),
            _ => {}
        }
        self.link.take_lock(call).await
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        if self.defect == Defect::GapsAreSwallowed {
            return Changes::new(WithoutGaps(self.link.changes(prefix, since)), since);
        }
        let prefix =
            if self.defect == Defect::WatchesIgnoreThePrefix { Bytes::new() } else { prefix };
        let part = if self.defect == Defect::WatchesRepeatTransactions { 0 } else { since.part };
        let skipped = u64::from(self.defect == Defect::WatchesBeginNow);
        self.link.changes(prefix, Seen { revision: Revision(since.revision.0 + skipped), part })
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        match self.defect {
            Defect::ChangedNeverNotices if seen != 0 => {
                tokio::time::sleep(wait).await;
                Ok(seen)
            }
            Defect::ChangedIgnoresTheDeadline => self.link.changed(prefix, seen, 60 * MINUTE).await,
            _ => self.link.changed(prefix, seen, wait).await,
        }
    }

    fn seen(&self) -> Revision {
        match self.defect {
            Defect::SeenIgnoresWrites => Revision(self.last_read.load(Ordering::Relaxed)),
            Defect::SeenIsAhead => Revision(self.link.seen().0 + 1_000),
            _ => self.link.seen(),
        }
    }

    fn released(result: Result<bool, Self::WriteError>) -> L::Released {
        L::released(result.map_err(|flawed| flawed.error))
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        match self.defect {
            Defect::SpawnDropsTheTask => {}
            Defect::SpawnNeedsARuntime => drop(tokio::spawn(task)),
            _ => self.link.spawn(task),
        }
    }

    fn sees_changes(&self) -> bool {
        self.defect != Defect::SeesNoChanges
    }

    fn pools(&self) -> Option<&Pools> {
        (self.defect == Defect::ClonesGetNewPools).then(|| self.pools.0.get_or_init(Pools::default))
    }

    fn write_error(flawed: Self::WriteError) -> Error {
        C::KIND.map_or_else(|| L::write_error(flawed.error), Error::from)
    }
}

#[derive(Debug)]
pub(super) struct FlawedError<E> {
    error: E,
    is_explained: bool,
}

impl<E: WriteFailure> WriteFailure for FlawedError<E> {
    fn unknown_outcome(&self) -> Option<&UnknownOutcome> {
        self.error.unknown_outcome()
    }

    fn failure(&self) -> Option<&Failure> {
        self.error.failure().filter(|_| self.is_explained)
    }
}

impl<E: WriteFailure> fmt::Display for FlawedError<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.error, f)
    }
}

impl<E: WriteFailure> std::error::Error for FlawedError<E> {}

impl<E: WriteFailure> From<NotDone> for FlawedError<E> {
    fn from(error: NotDone) -> Self {
        Self { error: error.into(), is_explained: false }
    }
}

impl<E: WriteFailure> From<FlawedError<E>> for Unanswered {
    fn from(flawed: FlawedError<E>) -> Self {
        flawed.error.into()
    }
}
