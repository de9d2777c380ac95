//! Creates a node from the state on its disk, and replays the committed entries.

use std::time::Duration;

use quorate_core::internal::is_detached;
use quorate_core::{ClusterId, Instant, LogView as _, Outbox, Recovered, Rng, mutant};
use quorate_membership::{Membership, Tags};

use crate::applier::loaded_state::LoadedState;
use crate::cluster::autopilot::Autopilot;
use crate::cluster::bootstrapping::Bootstrapping;
use crate::cluster::leadership_transfer::LeadershipTransfer;
use crate::cluster::peers::Peers;
use crate::cluster::state_cap::CapAgreement;
use crate::cluster::state_machine_activation::publish_state_machine;
use crate::effect::Effect;
use crate::ephemeral::{Lifecycle, is_ephemeral};
use crate::node::NodeMachine;
use crate::replica::raft::RaftReplica;
use crate::replica::session_and_lock_expiry::Expiry;
use crate::requests::Requests;
use crate::setup::{NodeError, NodeSetup};
use crate::state_machine::{NamedStateMachine, has_dropped_field};

impl NodeMachine {
    /// Creates a node from the state that its disk holds. `seed` makes its timers random.
    ///
    /// # Errors
    ///
    /// [`NodeError`] if the data directory belongs to another node, or its snapshot is unreadable.
    pub fn new(
        setup: NodeSetup,
        recovered: &Recovered,
        seed: u64,
        now: Instant,
        out: &mut Outbox<Effect>,
    ) -> Result<Self, NodeError> {
        Self::with_state_machine(setup, None, recovered, seed, now, out)
    }

    /// Like [`new`](Self::new), with the program's state machine. It must be the same on all nodes.
    ///
    /// # Errors
    ///
    /// Fails as `new` does, and also if the directory has the data of another state machine.
    pub fn with_state_machine(
        setup: NodeSetup,
        own: Option<NamedStateMachine>,
        recovered: &Recovered,
        seed: u64,
        now: Instant,
        out: &mut Outbox<Effect>,
    ) -> Result<Self, NodeError> {
        let state = LoadedState::new(setup.limits.clone(), own);
        start_loaded(setup, state, recovered, seed, now, out)
    }

    /// Gives the node a wall clock, which it reads only for keys with a TTL. Without one, their TTL pauses while all nodes
    /// are down.
    pub const fn use_wall_clock(&mut self, since_1970: fn() -> Duration) {
        self.requests.use_wall_clock(since_1970);
    }

    /// Applies the committed entries that were on the disk, and checks that this program can read the uncommitted ones.
    fn replay_log(&mut self, now: Instant, out: &mut Outbox<Effect>) -> Result<(), NodeError> {
        self.apply(now, out);
        while self.raft.resume_applying(Instant::FAR) {
            drop_old_changes(out);
            self.apply(now, out);
        }
        if let Some(error) = self.raft.state().failure() {
            return Err(error.clone().into());
        }
        self.raft.check_tail()?;
        // New nodes refuse data with an unknown field, so they need a snapshot without it.
        let has_dropped_field = self.raft.applier().own().is_some_and(has_dropped_field);
        // The log counts from a detached snapshot, so a node that restarts often might never find the next one due.
        let is_detached = self.log().snapshot().is_some_and(is_detached);
        if has_dropped_field || (is_detached && self.raft.state().has_long_journal()) {
            self.raft.store_next_snapshot();
            self.raft.snapshot_wanted(now, self.log().tip().index.next(), out);
        }
        Ok(())
    }
}

/// Like [`with_state_machine`](NodeMachine::with_state_machine), for a recovered snapshot that may be detached. `state` must
/// then hold its state.
pub fn start_loaded(
    setup: NodeSetup,
    state: LoadedState,
    recovered: &Recovered,
    seed: u64,
    now: Instant,
    out: &mut Outbox<Effect>,
) -> Result<NodeMachine, NodeError> {
    let mut tags = setup.tags.clone();
    publish_state_machine(state.applier.own(), &mut tags);
    let raft = RaftReplica::recover(&setup, state, recovered, seed, now)?;
    let tags = Tags { cluster: raft.cluster().unwrap_or(ClusterId::NONE), ..tags };
    let (bootstrapping, proposal) = Bootstrapping::recover(&setup, recovered, &raft, seed, now);
    let rng = Rng::stream(seed, "membership");
    let boot = setup.boot;
    let instance = setup.instance;
    let membership =
        Membership::new(setup.me, boot, instance, setup.membership, tags.clone(), rng, now);
    // 48 bits leave room to count and are short on the wire.
    let random = Rng::stream(seed, "forwards").next_u64() >> 16;
    let first_forward = if mutant!("forward-numbers-restart") { 0 } else { random };
    // Held writes have the same limit as uncommitted ones.
    let held_bytes_max = setup.replication.uncommitted_bytes;
    let mut requests =
        Requests::new(setup.limits, held_bytes_max, &recovered.rejected, first_forward);
    let lifecycle = is_ephemeral(&tags).then(|| Lifecycle::new(requests.reserve_number()));
    let is_managed = setup.autopilot.is_some() && lifecycle.is_none();
    let mut node = NodeMachine {
        raft,
        peers: Peers::new(membership, tags),
        bootstrapping,
        leadership: LeadershipTransfer::new(now, is_managed),
        autopilot: Autopilot::new(setup.autopilot),
        requests,
        expiry: Expiry::new(),
        cap: CapAgreement::default(),
        lifecycle,
    };
    if let Some(proposal) = proposal {
        node.bootstrapping.create(now, proposal, &mut node.raft, &mut node.peers, out);
    }
    node.replay_log(now, out)?;
    node.update_peers(now, out);
    node.settle(now, out);
    node.raft.wake_rollback_check(now, out);
    Ok(node)
}

/// How many of the replayed changes watchers can still get. A running node keeps as many.
const REPLAYED_CHANGES_MIN: usize = 4_096;

/// Keeps only the newest changes in `out`. Those of a whole log can take more memory than the state.
fn drop_old_changes(out: &mut Outbox<Effect>) {
    let mut newer = 0;
    let is_kept = |effect: &Effect| {
        let Effect::Changed(changes) = effect else { return true };
        let is_needed = newer < REPLAYED_CHANGES_MIN;
        newer += changes.len();
        is_needed
    };
    let kept: Vec<_> = out.drain().rev().filter(is_kept).collect();
    out.extend(kept.into_iter().rev());
}
