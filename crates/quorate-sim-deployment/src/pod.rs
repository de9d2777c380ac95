//! [`Pod`]: a disk, and the process that runs on it.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use quorate_core::{
    BootEpoch, ClusterId, DiskId, Identity, Instant, NodeId, Outbox, Record, Token,
};
use quorate_election::BootstrapConfig;
use quorate_machine::{AutopilotConfig, Effect, NodeMachine, NodeSetup, make_ephemeral};
use quorate_membership::Tags;
use quorate_storage::{Journal, Options, SimDisk};

/// The name of the headless service, which resolves to all pods.
const SERVICE: &str = "pods:7946";

/// The options in the pod template.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Template {
    pub(crate) is_ephemeral: bool,
    pub(crate) max_voters: usize,
    /// Small values make new pods catch up by a snapshot.
    pub(crate) compact_entries: u64,
}

/// A pod from its creation to its deletion.
#[derive(Debug)]
pub(crate) struct Pod {
    pub(crate) id: NodeId,
    pub(crate) address: SocketAddr,
    pub(crate) template: Template,
    pub(crate) disk: SimDisk,
    pub(crate) process: Option<Process>,
    /// Whether it no longer counts as a replica.
    pub(crate) is_deleted: bool,
    /// Whether it can reach only the other partitioned pods.
    pub(crate) is_partitioned: bool,
    /// Whether its machine has vanished, so that connections time out instead of being refused.
    pub(crate) is_silent: bool,
    pub(crate) starts: u64,
}

/// A running container.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) machine: NodeMachine,
    pub(crate) disk: DiskId,
    pub(crate) cluster: ClusterId,
    pub(crate) journal: Journal,
    /// The records that the next sync writes.
    pub(crate) unsynced: Vec<(Token, Record)>,
    /// The pods that it wants a stream to.
    pub(crate) links: BTreeMap<usize, Link>,
    pub(crate) wake_at: Option<Instant>,
    pub(crate) leaderless_since: Option<Instant>,
    pub(crate) phase: Phase,
}

/// A stream to another pod.
#[derive(Debug, Default)]
pub(crate) struct Link {
    /// The start of that pod that the stream leads to, if it is open.
    pub(crate) to_start: Option<u64>,
    pub(crate) worked_at: Instant,
    /// When the last message arrives, so that later ones stay behind it.
    pub(crate) arrives_at: Instant,
}

/// How far the shutdown has come, as in the driver of the crate `quorate`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Running,
    Draining { until: Instant, timeout: Instant },
    Leaving { timeout: Instant },
    Stopping { earliest: Instant, latest: Instant },
}

impl Pod {
    pub(crate) fn new(number: usize, template: Template) -> Self {
        Self {
            // Names must not sort by age.
            id: NodeId::new(&format!("{}{number}", char::from(b'a' + (number * 7 % 26) as u8)))
                .expect("it is a name"),
            address: (Ipv4Addr::from_bits(FIRST_ADDRESS + number as u32), 7946).into(),
            template,
            disk: SimDisk::new(),
            process: None,
            is_deleted: false,
            is_partitioned: false,
            is_silent: false,
            starts: 0,
        }
    }

    /// The number of the pod at `address`.
    pub(crate) const fn at(address: SocketAddr) -> usize {
        let SocketAddr::V4(address) = address else { panic!("pods have IPv4 addresses") };
        (address.ip().to_bits() - FIRST_ADDRESS) as usize
    }

    /// The number of the pod `id`.
    pub(crate) fn named(id: &NodeId) -> usize {
        id.as_str()[1..].parse().expect("a name ends with its number")
    }

    /// Starts the container on the pod's disk.
    pub(crate) fn start(
        &mut self,
        seed: u64,
        now: Instant,
        out: &mut Outbox<Effect>,
    ) -> Result<(), String> {
        let failed = |error: &dyn std::fmt::Debug| format!("{} does not start: {error:?}", self.id);
        let options = Options::default().segment_bytes(64 << 10).spares_max(0);
        let opened = Journal::open(self.disk.attach(), options);
        let (mut journal, mut recovered) = opened.map_err(|error| failed(&error))?;
        let replication = quorate_replication::Config {
            compact_log_entries: self.template.compact_entries,
            keep_log_bytes: 0,
            ..Default::default()
        };
        let known = recovered.identity.as_ref();
        let cluster = known.map_or(ClusterId::NONE, |known| known.cluster);
        let disk = known.map_or(DiskId(seed | 1), |known| known.disk);
        let boot = BootEpoch(self.starts + 1);
        let identity = Identity {
            node: self.id.clone(),
            cluster,
            boot,
            disk,
            lease: replication.lease_terms(),
        };
        journal
            .write(&Record::Identity(identity.clone()))
            .and_then(|()| journal.sync())
            .map_err(|error| failed(&error))?;
        let mut tags = Tags::default();
        if self.template.is_ephemeral {
            make_ephemeral(&mut tags, Duration::from_secs(5));
        }
        let setup = NodeSetup {
            me: self.id.clone(),
            election: quorate_election::Config::lan(),
            replication,
            limits: quorate_dist_state::Limits::default(),
            membership: quorate_membership::Config {
                cluster_name: "shop".to_owned(),
                address: self.address.to_string(),
                seeds: vec![SERVICE.to_owned()],
                ..quorate_membership::Config::lan()
            },
            tags,
            bootstrap: BootstrapConfig::new(3),
            boot,
            disk,
            was_used: recovered.identity.replace(identity).is_some(),
            instance: seed,
            founders: None,
            autopilot: Some(AutopilotConfig {
                max_voters: self.template.max_voters,
                ..AutopilotConfig::default()
            }),
        };
        let machine =
            NodeMachine::new(setup, &recovered, seed, now, out).map_err(|error| failed(&error))?;
        self.process = Some(Process {
            machine,
            disk,
            cluster,
            journal,
            unsynced: Vec::new(),
            links: BTreeMap::new(),
            wake_at: None,
            leaderless_since: None,
            phase: Phase::Running,
        });
        self.starts += 1;
        Ok(())
    }

    /// The node, if its process runs.
    pub(crate) fn machine(&self) -> Option<&NodeMachine> {
        self.process.as_ref().map(|process| &process.machine)
    }

    /// The answer of its readiness probe.
    pub(crate) fn is_ready(&self) -> bool {
        let Some(process) = &self.process else { return false };
        if process.phase != Phase::Running {
            return false;
        }
        let status = process.machine.status();
        status.is_member()
            && status.leader.is_some()
            && !status.is_behind
            && status.applied.index >= status.commit
    }
}

const FIRST_ADDRESS: u32 = Ipv4Addr::new(10, 0, 0, 1).to_bits();
