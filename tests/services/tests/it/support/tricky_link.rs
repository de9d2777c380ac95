//! [`Tricky`]: a link that plays one trick, mostly on the first compare-and-swap or transaction.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BoxFuture, ConsistencyLevel};
use quorate_dist_state::internal::{LockQueue, QueuePlace, TurnStatus};
use quorate_dist_state::{Error, Link, LinkWrapper, State};
use quorate_kv::{
    Command, Condition, Failure, Found, LockError, LockOp, Op, Query, ReadLevel, Rejection,
    Revision, UnknownOutcome, WriteResponse,
};
use tokio::time::sleep;

use super::backends::{intercepted, lock_queue};

const DELAY: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy)]
pub(crate) enum Trick {
    LoseResponse,
    /// The caller learns of the loss only after a while.
    LoseResponseLate,
    /// Another writer sets the key to this value before the retry.
    LoseResponseAndSet(&'static str),
    /// The session ends before the retry.
    LoseResponseAndExpire,
    SetFirst(&'static str),
    ExpireFirst,
    /// The state is full: no swap may write more than this many bytes.
    RoomFor(usize),
    DelayReadResponses,
    /// The first session is opened this much later.
    DelaySession(Duration),
    /// The first request for a lock after a turn is sent late.
    DelayJoin,
    /// It is never sent.
    LoseJoin,
    LoseEveryJoin,
    LoseResponseToJoin,
    /// The first release after a turn is never sent.
    LoseRelease,
}

#[derive(Clone)]
pub(crate) struct Tricky {
    queue: Arc<dyn LockQueue>,
    trick: Arc<Mutex<Option<Trick>>>,
    has_had_turn: Arc<AtomicBool>,
}

/// A handle with the default options to the keys of `state`, whose link plays `trick`.
pub(crate) fn tricky(state: &State, trick: Trick) -> State {
    intercepted(state, Tricky::new(state, trick))
}

impl Tricky {
    pub(crate) fn new(state: &State, trick: Trick) -> Self {
        Self {
            queue: lock_queue(state),
            trick: Arc::new(Mutex::new(Some(trick))),
            has_had_turn: Arc::default(),
        }
    }

    fn take_trick(&self) -> Option<Trick> {
        self.take_trick_if(|_| true)
    }

    fn play_again(&self, trick: Trick) {
        *self.trick.lock().expect("no panic") = Some(trick);
    }

    fn take_trick_if(&self, is_due: impl FnOnce(&mut Trick) -> bool) -> Option<Trick> {
        self.trick.lock().expect("no panic").take_if(is_due)
    }
}

impl LockQueue for Tricky {
    fn turn<'a>(
        &'a self,
        place: &'a QueuePlace,
        wait: Duration,
    ) -> BoxFuture<'a, Result<TurnStatus, LockError>> {
        Box::pin(async move {
            let turn = self.queue.turn(place, wait).await?;
            self.has_had_turn.fetch_or(matches!(turn, TurnStatus::Holds { .. }), Ordering::Relaxed);
            Ok(turn)
        })
    }
}

impl LinkWrapper for Tricky {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        let write = |command| link.write(command, level, wait);
        if let Op::Lock(op) = &command.op
            && self.has_had_turn.load(Ordering::Relaxed)
        {
            let is_release = matches!(op, LockOp::ReleaseCall { .. });
            let is_due = |trick: &mut Trick| is_release == matches!(trick, Trick::LoseRelease);
            match self.take_trick_if(is_due) {
                None => {}
                Some(Trick::DelayJoin) => sleep(DELAY).await,
                Some(Trick::LoseResponseToJoin) => {
                    write(command).await?;
                    sleep(DELAY).await;
                    return Err(UnknownOutcome::ForwardLost.into());
                }
                Some(trick) => {
                    if matches!(trick, Trick::LoseEveryJoin) {
                        self.play_again(trick);
                    }
                    return Err(UnknownOutcome::ForwardLost.into());
                }
            }
        }
        if matches!(command.op, Op::OpenSession { .. })
            && let Some(Trick::DelaySession(delay)) =
                self.take_trick_if(|trick| matches!(trick, Trick::DelaySession(_)))
        {
            sleep(delay).await;
        }
        let Some((key, new)) = compared_key(&command.op) else {
            return write(command).await;
        };
        let Some(trick) = self.take_trick() else {
            return write(command).await;
        };
        if let Trick::RoomFor(bytes) = trick {
            self.play_again(trick);
            if new.is_some_and(|new| new.len() > bytes) {
                let full = Rejection::Full { limit: bytes as u64 };
                return Err(Failure::Rejected(full).into());
            }
        }
        let set = |value: &str| {
            let op = Op::Set { key: key.clone(), value: value.to_owned().into() };
            Command { tag: None, op }
        };
        let session = command.tag.expect("an update has a session").session;
        let expire = Command { tag: None, op: Op::CloseSession { session } };
        let (before, after) = match trick {
            Trick::LoseResponse | Trick::LoseResponseLate => (None, None),
            Trick::LoseResponseAndSet(value) => (None, Some(set(value))),
            Trick::LoseResponseAndExpire => (None, Some(expire)),
            Trick::SetFirst(value) => (Some(set(value)), None),
            Trick::ExpireFirst => (Some(expire), None),
            _ => {
                return write(command).await;
            }
        };
        if let Some(before) = before {
            write(before).await?;
            return write(command).await;
        }
        for command in std::iter::once(command).chain(after) {
            write(command).await?;
        }
        if matches!(trick, Trick::LoseResponseLate) {
            sleep(DELAY).await;
        }
        Err(UnknownOutcome::ForwardLost.into())
    }

    async fn read(
        &self,
        link: &Arc<dyn Link>,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), Error> {
        let found = link.read(query, level, wait).await;
        let trick = *self.trick.lock().expect("no panic");
        if matches!(trick, Some(Trick::DelayReadResponses)) {
            sleep(DELAY).await;
        }
        found
    }
}

/// The first key that `op` compares, and the new value if it is a compare-and-swap.
fn compared_key(op: &Op) -> Option<(Bytes, Option<Bytes>)> {
    match op {
        Op::CompareAndSwap { key, new, .. } => Some((key.clone(), new.clone())),
        Op::Txn { conditions, .. } => match conditions.first()? {
            Condition::Key { key, .. } => Some((key.clone(), None)),
            _ => None,
        },
        _ => None,
    }
}
