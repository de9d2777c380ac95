//! [`Expiry`]: the leader proposes the entries that expire sessions and lock tickets on time.

use std::time::Duration;

use quorate_core::{ClusterTime, Entry, Instant, millis, mutant};
use quorate_kv::{Command, LockOp, Op};

use crate::replica::outages::Outages;
use crate::replica::raft::RaftReplica;

/// How often a leader looks for expired sessions.
const SESSIONS_EVERY: Duration = Duration::from_secs(1);

/// How soon it looks again if more sessions are due. This leaves time to apply the previous entry.
const SESSIONS_AGAIN: Duration = Duration::from_millis(50);

/// If a check runs this much later than planned, the leader was paused.
const PAUSE: Duration = Duration::from_millis(500);

/// The longest time without an entry while keys can expire. The renewals of a registration are more frequent.
const IDLE_MAX: Duration = Duration::from_secs(4);

/// How long a leader waits for the entry that lets tickets expire before it proposes another one.
const LOCKS_EVERY: Duration = Duration::from_millis(500);

/// When this leader next acts.
#[derive(Debug)]
pub(crate) struct Expiry {
    /// The next look for expired sessions; `None` while another node leads.
    sessions_at: Option<Instant>,
    outages: Outages,
    /// When this node was last known to be running. The log does not show its short pauses.
    awake_at: Instant,
    /// When this leader last proposed an entry to let tickets expire.
    locks_expired_at: Instant,
}

impl Expiry {
    pub(crate) fn new() -> Self {
        Self {
            sessions_at: None,
            outages: Outages::default(),
            awake_at: Instant::ZERO,
            locks_expired_at: Instant::ZERO,
        }
    }

    /// This node was elected (`now`) or lost its leadership (`None`).
    pub(crate) const fn led(&mut self, now: Option<Instant>) {
        self.sessions_at = now;
    }

    /// This node has applied `entry`, as leader or follower.
    pub(crate) fn applied(&mut self, entry: &Entry, raft: &RaftReplica) {
        let has_keys = raft.applier().store().has_session_keys();
        let gap_max = has_keys.then_some(IDLE_MAX + SESSIONS_EVERY + PAUSE);
        self.outages.applied(entry.id.term, entry.time, gap_max);
    }

    pub(crate) fn deadline(&self, raft: &RaftReplica) -> Option<Instant> {
        [self.sessions_at, self.locks_at(raft)].into_iter().flatten().min()
    }

    /// Proposes what is due.
    pub(crate) fn wake(&mut self, now: Instant, raft: &mut RaftReplica) {
        self.expire_sessions(now, raft);
        self.expire_locks(now, raft);
        self.awake_at = now;
    }

    fn expire_sessions(&mut self, now: Instant, raft: &mut RaftReplica) {
        let Some(due) = self.sessions_at else { return };
        if due > now {
            return;
        }
        let at = raft.replicator().cluster_time(now);
        if now.since(due) > PAUSE {
            // No client could renew its session while this leader was paused.
            let paused_micros = millis(now.since(self.awake_at)).saturating_mul(1_000);
            self.outages.add(ClusterTime(at.0.saturating_sub(paused_micros))..at);
        }
        self.sessions_at = Some(now + SESSIONS_EVERY);
        let term = raft.voter().term();
        // Until an entry of its own term is applied, the leader may not know that a session was used just before the
        // outage.
        if !raft.is_leading() || raft.applier().applied().term != term {
            return;
        }
        let store = raft.applier().store();
        let (sessions, is_more_due) =
            store.sessions_to_expire(at, |_, session| self.outages.left_time_to_renew(session, at));
        if !sessions.is_empty() || must_show_uptime(at, raft) {
            if is_more_due {
                // Otherwise a burst of forgotten sessions would fill the store.
                self.sessions_at = Some(now + SESSIONS_AGAIN);
            }
            let op = Op::ExpireSessions { sessions, at };
            raft.propose_unasked(now, &Command { tag: None, op });
        }
    }

    /// When this leader must let a ticket expire.
    fn locks_at(&self, raft: &RaftReplica) -> Option<Instant> {
        let deadline = raft.applier().store().lock_deadline()?;
        let due = raft.replicator().instant_of(deadline);
        let expires = raft.is_leading() && !mutant!("locks-expire-by-writes-only");
        expires.then(|| due.max(self.locks_expired_at + LOCKS_EVERY))
    }

    /// Expires tickets while no client writes. Any entry does that, because it advances the state's clock.
    fn expire_locks(&mut self, now: Instant, raft: &mut RaftReplica) {
        if self.locks_at(raft).is_some_and(|due| due <= now) {
            self.locks_expired_at = now;
            let op = Op::Lock(LockOp::Expire);
            raft.propose_unasked(now, &Command { tag: None, op });
        }
    }
}

/// Whether this leader must write an entry although no session expires. The time after the last entry counts as an outage
/// for the next leader, and is lost if all nodes restart, so the sessions of an idle cluster might never expire.
fn must_show_uptime(at: ClusterTime, raft: &RaftReplica) -> bool {
    let store = raft.applier().store();
    let is_idle_for = |time| raft.log().tip_time() + time <= at;
    let overdue = store.sessions_due(at).next().and_then(|id| store.session(id));
    let overdue_ttl = overdue.map(|session| Duration::from_millis(session.ttl_ms));
    overdue_ttl.is_some_and(|ttl| is_idle_for(SESSIONS_EVERY.min(ttl / 8)))
        || (store.has_session_keys() && is_idle_for(IDLE_MAX))
}
