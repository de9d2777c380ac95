//! [`Published`]: the status and the events that the node's loop publishes to the handles.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use quorate_core::{Instant, LogIndex, NodeId, Term};
use quorate_election::Role;
use quorate_machine::{NodeEvent, NodeStatus};
use quorate_tokio::Pulse;
use tokio::sync::{broadcast, watch};

/// Who leads the cluster, as far as this node knows: see [`Node::leadership`](crate::Node::leadership).
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Leadership {
    /// The current term. A term has at most one leader.
    pub term: Term,
    /// The leader; `None` during an election, and after this node has stopped.
    pub leader: Option<NodeId>,
    /// Whether that is this node.
    pub is_leader: bool,
}

impl Leadership {
    fn of(status: &NodeStatus) -> Self {
        Self {
            term: status.term,
            leader: status.leader.clone(),
            is_leader: status.leader.as_ref() == Some(&status.node),
        }
    }
}

/// What the handles know of the node. Only the node's loop changes it.
pub(crate) struct Published {
    status: RwLock<Arc<NodeStatus>>,
    /// `None` once the node has stopped, so that the listeners' channels close.
    events: Mutex<Option<broadcast::Sender<NodeEvent>>>,
    leadership: watch::Receiver<Leadership>,
    /// `None` once the node has stopped, as `events`.
    leadership_sender: Mutex<Option<watch::Sender<Leadership>>>,
    pulse: Pulse,
    /// When the node had loaded its state.
    created_at: Instant,
    /// Since when no leader is known, in nanoseconds of the clock; 0 while one is.
    leaderless: AtomicU64,
    /// When this node last had all committed entries, in nanoseconds of the clock; 0 until then.
    caught_up_at: AtomicU64,
    /// The commit index at which this node first had the whole log. Until that is applied, the node is still starting.
    first_commit: OnceLock<LogIndex>,
}

impl Published {
    pub(crate) fn new(now: Instant, status: NodeStatus) -> Self {
        let (sender, leadership) = watch::channel(Leadership::of(&status));
        Self {
            leadership,
            leadership_sender: Mutex::new(Some(sender)),
            status: RwLock::new(Arc::new(status)),
            events: Mutex::new(Some(broadcast::channel(EVENTS_MAX).0)),
            pulse: Pulse::new(),
            created_at: now,
            leaderless: AtomicU64::new(0),
            caught_up_at: AtomicU64::new(0),
            first_commit: OnceLock::new(),
        }
    }

    pub(crate) fn status(&self) -> Arc<NodeStatus> {
        self.status.read().clone()
    }

    /// Publishes the status after a turn of the loop.
    ///
    /// A busy state machine may never reach the commit index, so it counts as caught up while `is_applying_on_time`.
    pub(crate) fn update(&self, now: Instant, status: NodeStatus, is_applying_on_time: bool) {
        if status.leader.is_some() {
            self.leaderless.store(0, Ordering::Relaxed);
        } else if self.leaderless.load(Ordering::Relaxed) == 0 {
            self.leaderless.store(now.as_nanos().max(1), Ordering::Relaxed);
        }
        let keeps_up = has_whole_log(&status)
            && status.applied.index >= *self.first_commit.get_or_init(|| status.commit)
            && is_applying_on_time;
        if keeps_up || has_caught_up(&status) || has_caught_up(&self.status.read()) {
            self.caught_up_at.store(now.as_nanos(), Ordering::Relaxed);
        }
        self.replace(status);
    }

    fn replace(&self, status: NodeStatus) {
        let status = Arc::new(status);
        let before = std::mem::replace(&mut *self.status.write(), status.clone());
        if (before.term, &before.leader) != (status.term, &status.leader)
            && let Some(sender) = &*self.leadership_sender.lock()
        {
            sender.send_replace(Leadership::of(&status));
        }
    }

    pub(crate) fn leadership(&self) -> watch::Receiver<Leadership> {
        let mut receiver = self.leadership.clone();
        receiver.mark_unchanged();
        receiver
    }

    /// Publishes that this node no longer leads or knows a leader.
    pub(crate) fn clear_leader(&self) {
        let status = self.status();
        let led = status.leader.as_ref() == Some(&status.node);
        let term = status.term;
        let known = NodeStatus::clone(&status);
        self.replace(NodeStatus { role: Role::Follower, leader: None, ..known });
        if led {
            self.tell(NodeEvent::BecameFollower { term, leader: None });
        }
    }

    /// Publishes an event.
    pub(crate) fn tell(&self, event: NodeEvent) {
        if let Some(events) = &*self.events.lock() {
            // An error means that there are no listeners.
            let _ = events.send(event);
        }
    }

    /// The events from now on. The channel is closed if the node has stopped.
    pub(crate) fn events(&self) -> broadcast::Receiver<NodeEvent> {
        let open = self.events.lock().as_ref().map(broadcast::Sender::subscribe);
        open.unwrap_or_else(|| broadcast::channel(1).1)
    }

    pub(super) fn close_events(&self) {
        self.events.lock().take();
        self.leadership_sender.lock().take();
    }

    pub(crate) const fn pulse(&self) -> &Pulse {
        &self.pulse
    }

    /// The last turn of the loop. Before the first one it is the end of the start, which may have taken minutes.
    pub(crate) fn last_turned(&self) -> Instant {
        self.pulse.last_turned().max(self.created_at)
    }

    /// How long this node has known no leader.
    pub(crate) fn leaderless_for(&self, now: Instant) -> Duration {
        match self.leaderless.load(Ordering::Relaxed) {
            0 => Duration::ZERO,
            since => now.since(Instant::from_nanos(since)),
        }
    }

    /// Whether clients should use this node rather than another one: its loop runs, and it knows a
    /// leader or lost one less than 1 s ago.
    pub(crate) fn serves(&self, now: Instant) -> bool {
        self.leaderless_for(now) < LEADERLESS_MAX && now.since(self.pulse.last_turned()) < STILL_MAX
    }

    /// For how long this node has lacked committed entries; zero if it has all. A busy follower lacks some
    /// for a moment again and again, because the commit index arrives before the entry.
    pub(crate) fn lags_for(&self, now: Instant) -> Duration {
        if has_caught_up(&self.status.read()) {
            return Duration::ZERO;
        }
        match self.caught_up_at.load(Ordering::Relaxed) {
            0 => Duration::MAX,
            at => now.since(Instant::from_nanos(at)),
        }
    }

    /// Whether this node has had all committed entries at some time since its start.
    pub(crate) fn has_caught_up_once(&self) -> bool {
        self.caught_up_at.load(Ordering::Relaxed) > 0
    }
}

/// Longer than a successful election takes.
const LEADERLESS_MAX: Duration = Duration::from_secs(1);

/// An idle loop runs once a second.
const STILL_MAX: Duration = Duration::from_secs(3);

fn has_caught_up(status: &NodeStatus) -> bool {
    has_whole_log(status) && status.applied.index >= status.commit
}

const fn has_whole_log(status: &NodeStatus) -> bool {
    !status.is_repairing && !status.is_behind
}

/// How many events a listener may lag behind before it misses some.
const EVENTS_MAX: usize = 1_024;
