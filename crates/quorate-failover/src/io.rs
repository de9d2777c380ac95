//! The inputs and outputs of an [`Agent`](crate::Agent).

use std::time::Duration;

use quorate_core::{FencingToken, Instant};

use crate::record::Record;
use crate::view::View;

/// One of the two locks of an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lock {
    /// The lock of the primary, which all nodes share.
    Primary,
    /// The lock that shows that this node is ready to become primary.
    Ready,
}

/// The response of the lock service to a call; `None` if there was none. Then the call may have taken effect, or may
/// still do so.
pub type Reply<T> = Option<T>;

/// An event for an [`Agent`](crate::Agent).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The response to [`Output::Look`].
    Seen(Reply<Box<View>>),
    /// The response to [`Output::TryLock`].
    Locked {
        /// The lock.
        lock: Lock,
        /// As in the call.
        sent: Instant,
        /// The ticket, or `None` if another owner holds the lock.
        reply: Reply<Option<FencingToken>>,
    },
    /// The response to [`Output::Extend`].
    Extended {
        /// The lock.
        lock: Lock,
        /// As in the call.
        ticket: FencingToken,
        /// As in the call.
        sent: Instant,
        /// `false` if the ticket no longer holds the lock.
        reply: Reply<bool>,
    },
    /// The response to [`Output::Write`].
    Written {
        /// The epoch of the record in the call.
        epoch: FencingToken,
        /// `false` if the record had another version.
        reply: Reply<bool>,
    },
    /// Whether the program waits for the role. [`Output::Begin`] ends the wait.
    Wanted(bool),
    /// The program has stopped acting as primary.
    Finished,
    /// Whether the node is healthy and has caught up. Initially it is.
    Healthy(bool),
    /// The node is stopping, so it gives up the role and no longer competes for it.
    Stop,
}

/// An instruction of an [`Agent`](crate::Agent).
///
/// The first five are calls of a `LockService`. Each of them except `Release` must get one response. Report a lost
/// call after about half a lease (`Look`: after `wait` and half a lease), because the agent waits for that. It doesn't
/// wait for `Extend`, whose response counts however late it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Wait for a change after `seen`, but not longer than `wait`. Then read the record and the locks.
    Look {
        /// As in the last view.
        seen: u64,
        /// The longest wait.
        wait: Duration,
    },
    /// Acquire a lock for one lease.
    TryLock {
        /// The lock.
        lock: Lock,
        /// The owner.
        owner: String,
        /// The current time, for the response.
        sent: Instant,
    },
    /// Extend a lock.
    Extend {
        /// The lock.
        lock: Lock,
        /// The ticket.
        ticket: FencingToken,
        /// The current time, for the response.
        sent: Instant,
    },
    /// Release a lock.
    Release {
        /// The lock.
        lock: Lock,
        /// The ticket.
        ticket: FencingToken,
    },
    /// Replace the record if it still has `version`.
    Write {
        /// The version that the agent has read.
        version: u64,
        /// The new record.
        record: Box<Record>,
    },
    /// The program is primary now. It may act until `until`.
    Begin {
        /// The epoch.
        ticket: FencingToken,
        /// When the program must begin to stop, unless a later `Extended` says otherwise.
        until: Instant,
    },
    /// The program may act until then.
    Extended {
        /// When the program must begin to stop.
        until: Instant,
    },
    /// The program should finish its work within [`HANDOVER`](crate::HANDOVER). Report
    /// [`Input::Finished`] afterwards.
    End,
    /// The program must stop at once, within a third of the lease. Report [`Input::Finished`] afterwards.
    Lost,
}
