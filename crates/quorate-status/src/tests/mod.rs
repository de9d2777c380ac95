//! Made-up clusters, as the node `a` sees them.

mod can_stop;
mod summary;
mod tags;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_config::Config;
use quorate_core::{BootEpoch, ClusterId, Configuration, Instant, MemberKind, NodeId};
use quorate_election::{BootstrapStatus, Role};
use quorate_machine::{NodeStatus, PeerStatus};
use quorate_membership::{HealthDigest, Incarnation, State, Tags};

use crate::facts::{Facts, Failover};

fn id(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

fn ids(names: &str) -> Vec<NodeId> {
    names.split_whitespace().map(id).collect()
}

/// A healthy cluster of these voters, which `a` leads.
fn cluster(voters: &str) -> Facts {
    Facts {
        config: Arc::new(Config::builder().data_dir("/data").build().unwrap()),
        status: Arc::new(status(&ids(voters))),
        now: Instant::from_millis(60_000),
        date: Duration::from_secs(100),
        stop_reason: None,
        unready: None,
        leaderless_for: Duration::from_secs(60),
        is_unheard: false,
        symptoms: Vec::new(),
        lacks_datagrams: false,
        refusals: Vec::new(),
        silent_seeds: Vec::new(),
        discovery: None,
        failover: None,
        has_failover_store: false,
        silent_masters: BTreeMap::new(),
        accepts_multi_master_writes: false,
        limits: Vec::new(),
        jobs: Vec::new(),
        paused_jobs: Vec::new(),
        pending_upgrade: None,
    }
}

fn three() -> Facts {
    cluster("a b c")
}

fn status(voters: &[NodeId]) -> NodeStatus {
    NodeStatus {
        node: id("a"),
        cluster: Some(ClusterId(1)),
        role: Role::Leader,
        term: Default::default(),
        leader: Some(id("a")),
        voted_for: None,
        tip: Default::default(),
        commit: Default::default(),
        applied: Default::default(),
        revision: Default::default(),
        digest: 0,
        configuration: Configuration::of_voters(voters.iter().cloned()),
        before_change: None,
        has_single_copy: false,
        is_behind: false,
        connected: voters.iter().cloned().collect(),
        another_disk: BTreeMap::new(),
        is_repairing: false,
        states_differ: 0,
        open: 0,
        lag: BTreeMap::new(),
        neighbours: Arc::new(voters.iter().map(|id| (id.clone(), peer(id))).collect()),
        gossip: Default::default(),
        bootstrap: BootstrapStatus::OnlyJoins,
        format: 4,
        format_3_waits_for: Vec::new(),
    }
}

fn peer(id: &NodeId) -> PeerStatus {
    PeerStatus {
        state: State::Alive,
        incarnation: Incarnation::first(BootEpoch(1)),
        address: format!("{id}:7946"),
        tags: Tags { api_address: format!("{id}:8080"), ..Tags::default() },
        since: Instant::ZERO,
        heard_at: None,
        rtt: None,
        rtt_expected: None,
        loss: 0,
        missed_last_ping: false,
        failed_at: None,
        is_back: false,
        connected_at: None,
        lost_at: None,
        suspected: None,
        by_stream: false,
    }
}

impl Facts {
    fn with<T>(mut self, change: impl FnOnce(&mut NodeStatus) -> T) -> Self {
        change(Arc::make_mut(&mut self.status));
        self
    }

    fn with_peers<T>(self, names: &str, change: impl Fn(&mut PeerStatus) -> T) -> Self {
        self.with(|status| {
            for id in ids(names) {
                change(Arc::make_mut(&mut status.neighbours).get_mut(&id).unwrap());
            }
        })
    }

    fn led_by(self, name: &str) -> Self {
        self.with(|status| status.leader = ids(name).pop())
    }

    fn kind(self, name: &str, kind: MemberKind) -> Self {
        self.with(|status| status.configuration.members.get_mut(&id(name)).unwrap().kind = kind)
    }

    fn dead(self, names: &str) -> Self {
        self.with_peers(names, |peer| peer.state = State::Dead)
    }

    /// It runs, but `a` can't connect to it.
    fn unconnected(self, name: &str) -> Self {
        self.with(|status| status.connected.remove(&id(name)))
    }

    fn sick(self, names: &str) -> Self {
        self.with_peers(names, |peer| peer.tags.health = HealthDigest::Unhealthy)
    }

    fn tagged(self, names: &str, tag: &str) -> Self {
        let (name, value) = tag.split_once('=').unwrap();
        self.with_peers(names, |peer| peer.tags.extra.insert(name.into(), value.into()))
    }

    fn primary(self, name: &str, ready: &str) -> Self {
        let primary = ids(name).pop();
        let reason = format!("{name} is primary");
        let failover = Failover {
            primary,
            reason,
            ready: ids(ready),
            successors: ids(ready),
            ..Failover::default()
        };
        Self { failover: Some(failover), ..self }
    }

    fn paused(mut self) -> Self {
        let failover = self.failover.as_mut().unwrap();
        failover.is_paused = true;
        failover.needs_order = failover.primary.is_none();
        failover.successors.clear();
        self
    }
}
