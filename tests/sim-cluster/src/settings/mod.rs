//! The configuration of the nodes and clients in a run, drawn from the seed. Some values are rare or tiny on purpose.
//!
//! The settings also hold what all nodes of a run share and faults can change: addresses and disk IDs.

mod addresses;
mod disk_ids;

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootstrapProposal, ClusterId, Configuration, Member, MemberKind, NodeId, Rng};
use quorate_kv::Limits;
use quorate_machine::AutopilotConfig;
use quorate_sim_engine::{Seat, SeatSet};
use quorate_storage::Options;

use addresses::{AddressBook, PORT};
use disk_ids::DiskIds;

/// The bit in `Plan::variant` that makes the last node a witness, with the first members set in advance.
pub(crate) const WITNESS: u64 = 1;
/// The bit in `Plan::variant` that makes even a small state count as large, so that nodes stream it.
pub(crate) const STREAMED: u64 = 4;
/// The bit in `Plan::variant` that gives the program a state machine, whose commands run in batches.
pub(crate) const STATE_MACHINE: u64 = 8;
/// The bit in `Plan::variant` that makes faulty memory flip a byte of a value, instead of changing the revision.
pub(crate) const FLIPPED_VALUES: u64 = 16;

/// The configuration of nodes and clients in a run.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) election: quorate_election::Config,
    pub(crate) replication: quorate_replication::Config,
    pub(crate) journal: Options,
    pub(crate) limits: Limits,
    /// The first members, if they are set in advance; `None` if the nodes find one another through
    /// seeds.
    pub(crate) founders: Option<BootstrapProposal>,
    /// How many nodes bootstrap the cluster. The others are not among the first members.
    pub(crate) min_nodes: usize,
    pub(crate) membership: quorate_membership::Config,
    /// The autopilot, which changes the members automatically.
    pub(crate) autopilot: Option<AutopilotConfig>,
    /// The priority of each seat.
    pub(crate) priorities: Vec<u8>,
    /// The node id of each seat.
    pub(crate) ids: Vec<NodeId>,
    /// The current address of each seat.
    pub(crate) addresses: AddressBook,
    /// The current disk id of each seat.
    pub(crate) disk_ids: DiskIds,
    /// Nodes that will have a corrupt state in memory after the next command.
    pub(crate) diverging: Cell<SeatSet>,
    /// Whether the calm phase also waits until the gossip views agree.
    pub(crate) waits_for_gossip: bool,
    /// How long a session lives after its last use, in milliseconds.
    pub(crate) session_ttl_ms: u64,
    /// The size of most values.
    small_value_bytes: usize,
    /// The size of the larger values.
    value_bytes: usize,
    /// Whether a few values have the largest permitted size.
    is_huge: bool,
    /// Whether the program has a state machine of its own.
    pub(crate) has_state_machine: bool,
    /// The witness, if there is one.
    pub(crate) witness: Option<Seat>,
    /// Whether all clocks stay within the drift bound of leases and of reads with a maximum age.
    pub(crate) is_steady: bool,
}

impl Settings {
    /// The settings of `seed`. A plan has only the seed, because all settings follow from it.
    ///
    /// Lease reads need clocks within the drift bound: `steady` says whether all faults keep it.
    pub(crate) fn draw(seed: u64, nodes: u8, steady: bool) -> Self {
        let mut rng = Rng::stream(seed, "settings");
        let election = draw_stabilisation(seed, draw_election(&mut rng));
        let ids: Vec<NodeId> = (0..nodes).map(|n| name(Seat(n))).collect();
        let priorities = draw_priorities(seed, nodes);
        Self {
            replication: draw_lease(seed, steady, &election, draw_replication(&mut rng)),
            election,
            journal: Options::default()
                .segment_bytes([4 << 10, 16 << 10, 64 << 10][rng.index(3)])
                .spares_max(1 + rng.index(2))
                .piece_bytes(draw_piece_bytes(seed)),
            limits: draw_limits(&mut rng),
            founders: draw_founders(&mut rng, &ids, &priorities),
            priorities,
            membership: draw_horizon(seed, draw_membership(&mut rng, nodes)),
            min_nodes: draw_min_nodes(seed, ids.len()),
            autopilot: draw_autopilot(seed),
            addresses: AddressBook::new(nodes),
            disk_ids: DiskIds::new(nodes),
            diverging: Cell::new(SeatSet::NONE),
            ids,
            waits_for_gossip: rng.chance(330_000),
            session_ttl_ms: [1_000, 3_000, 60_000][rng.index(3)],
            small_value_bytes: 8,
            value_bytes: [8, 200, 3_000][rng.index(3)],
            is_huge: rng.chance(20_000),
            has_state_machine: false,
            witness: None,
            is_steady: steady,
        }
    }

    /// Makes the last node a witness. The first members are set in advance, because a bootstrap
    /// through seeds names no witness.
    pub(crate) fn seat_witness(&mut self) {
        let last = Seat(self.ids.len() as u8 - 1);
        let founders = self.founders.get_or_insert_with(|| BootstrapProposal {
            cluster: ClusterId(1),
            configuration: first_configuration(&self.ids, &self.priorities),
        });
        let members = founders.configuration.members.values_mut();
        for (seat, member) in members.enumerate() {
            member.kind =
                if seat == last.index() { MemberKind::Witness } else { MemberKind::Voter };
        }
        self.witness = Some(last);
        self.replication.single_copy_after = self.election.election_max;
    }

    /// Makes the state large enough to be streamed, and the log so short that followers often need it.
    pub(crate) fn stream_often(&mut self) {
        self.replication.compact_log_entries = self.replication.compact_log_entries.min(12);
        self.replication.keep_log_bytes = 0;
        self.small_value_bytes = 300;
        // Streaming such values in tiny pieces would take minutes.
        self.is_huge = false;
    }

    /// The members of `seats` that hold data.
    pub(crate) fn with_data(&self, seats: SeatSet) -> SeatSet {
        self.witness.map_or(seats, |witness| seats.minus(SeatSet::only(witness)))
    }

    /// The kind that the node on `seat` announces.
    pub(crate) fn kind(&self, seat: Seat) -> MemberKind {
        if self.witness == Some(seat) { MemberKind::Witness } else { MemberKind::Voter }
    }

    /// Removes the last of more than three first members, so that an operator can add it later.
    pub(crate) fn leave_one_out(&mut self) {
        if let Some(founders) = &mut self.founders
            && founders.configuration.members.len() > 3
        {
            founders.configuration.members.pop_last();
        }
    }

    /// In half of the runs with two first members, the second one becomes a replica without a vote.
    pub(crate) fn make_one_a_replica(&mut self, seed: u64) {
        let Some(founders) = &mut self.founders else { return };
        let members = &mut founders.configuration.members;
        if members.len() == 2
            && Rng::stream(seed, "pair").chance(500_000)
            && let Some(last) = members.values_mut().last()
        {
            last.kind = MemberKind::Replica;
        }
    }

    /// The bytes of the value `number`. Some values are larger, to fill segments and batches.
    pub(crate) fn value(&self, number: u64) -> Bytes {
        let size = match number {
            // The largest permitted size.
            _ if self.is_huge && number.is_multiple_of(40) => 1 << 20,
            _ if number.is_multiple_of(5) => self.value_bytes,
            _ => self.small_value_bytes,
        };
        let mut bytes = vec![number as u8; size];
        bytes[..8].copy_from_slice(&number.to_le_bytes());
        bytes.into()
    }

    /// The number of a value.
    pub(crate) fn number(value: &[u8]) -> u64 {
        // No value of a client is that short, and none has this number.
        value.first_chunk().map_or(u64::MAX, |bytes| u64::from_le_bytes(*bytes))
    }

    /// The prefix of all client keys.
    pub(crate) const fn prefix() -> Bytes {
        Bytes::from_static(b"k")
    }

    /// The bytes of the key `number`.
    pub(crate) fn key(number: u8) -> Bytes {
        Bytes::from(format!("k{number}"))
    }

    pub(crate) fn seat(&self, id: &NodeId) -> Option<Seat> {
        self.ids.iter().position(|known| known == id).map(|place| Seat(place as u8))
    }

    /// The seats at the addresses in the list of seeds.
    pub(crate) fn seeds(&self) -> SeatSet {
        let found = self.membership.seeds.iter().flat_map(|seed| match seed.parse() {
            Ok(address) => vec![address],
            Err(_) => self.resolve(seed),
        });
        found.filter_map(|address| self.addresses.seat_at(address)).collect()
    }

    /// The simulated name service: the name of a seat resolves to its address.
    pub(crate) fn resolve(&self, name: &str) -> Vec<SocketAddr> {
        let seat = name.split_once(':').and_then(|(host, _)| host.parse().ok());
        let known = seat.filter(|seat: &Seat| seat.index() < self.ids.len());
        known.map(|seat| self.addresses.of(seat)).into_iter().collect()
    }
}

fn name(seat: Seat) -> NodeId {
    NodeId::new(&seat.to_string()).expect("the name of a seat is a letter and a number")
}

/// A short time, so that the calm phase can be short.
fn draw_stabilisation(seed: u64, election: quorate_election::Config) -> quorate_election::Config {
    let mut rng = Rng::stream(seed, "stabilisation");
    let drawn = Duration::from_millis([300, 1_000, 3_000][rng.index(3)]);
    quorate_election::Config { stabilisation: drawn.max(election.election_max), ..election }
}

/// Most runs have read leases, if the clocks permit it. Some leases are longer than a node would
/// choose: then a leader elected after the shortest timeout must wait, and a partitioned leader
/// keeps serving until its lease expires. Two clocks with an error of 5 % each drift apart by more than 10 %.
fn draw_lease(
    seed: u64,
    steady: bool,
    election: &quorate_election::Config,
    log: quorate_replication::Config,
) -> quorate_replication::Config {
    let mut rng = Rng::stream(seed, "lease");
    let long = election.election_max * 9 / 10;
    let lease = [Duration::ZERO, election.election_min, long, long][rng.index(4)];
    let lease = if steady { lease } else { Duration::ZERO };
    let mut rng = Rng::stream(seed, "comparing");
    let compare_every = Duration::from_millis([0, 100, 300, 1_000][rng.index(4)]);
    quorate_replication::Config { lease, drift_millionths: 106_000, compare_every, ..log }
}

const fn draw_election(rng: &mut Rng) -> quorate_election::Config {
    match rng.below(5) {
        0 => quorate_election::Config::fast(),
        1 => quorate_election::Config::lan(),
        2 => quorate_election::Config::steady(),
        3 => quorate_election::Config::wan(),
        _ => quorate_election::Config {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(500),
            election_max: Duration::from_millis(1_000),
            ..quorate_election::Config::lan()
        },
    }
}

fn draw_replication(rng: &mut Rng) -> quorate_replication::Config {
    let mut config = quorate_replication::Config::default();
    if rng.chance(500_000) {
        config.batch_bytes = [1, 100, 5_000][rng.index(3)];
        config.inflight_messages = [1, 2, 8][rng.index(3)];
    }
    // Most runs compact the log, some after only a few entries.
    if rng.chance(700_000) {
        config.compact_log_entries = [4, 12, 50, 150][rng.index(4)];
        config.keep_log_bytes = [0, 0, 4_000][rng.index(3)];
        // With smaller chunks the transfer of the largest state would take longer than the calm
        // phase.
        config.snapshot_chunk_bytes = [512, 1_000, 1 << 20][rng.index(3)];
        config.snapshot_chunks = [1, 4][rng.index(2)];
    }
    config.commit_notice_after = Duration::from_millis([0, 1, 20][rng.index(3)]);
    config.resend_after = Duration::from_millis([50, 200][rng.index(2)]);
    config.commit_mark_after = Duration::from_millis([20, 500][rng.index(2)]);
    // Some runs are overloaded: refused requests must have no effect.
    if rng.chance(200_000) {
        config.uncommitted_entries = rng.between(2, 20);
        config.waiting_reads = rng.between(1, 4) as usize;
    }
    config
}

/// In most runs all priorities are equal. In the others some nodes are preferred, and some
/// (priority 0) must not lead.
fn draw_priorities(seed: u64, nodes: u8) -> Vec<u8> {
    let mut rng = Rng::stream(seed, "priorities");
    let differ = rng.chance(300_000);
    let draw = |_| if differ { [0, 50, 100, 200][rng.index(4)] } else { Member::PRIORITY_DEFAULT };
    (0..nodes).map(draw).collect()
}

/// In half of the runs the first members are set in advance, so that the log works from the start.
/// With more than five nodes that is rare, because these runs test the bootstrap.
fn draw_founders(rng: &mut Rng, ids: &[NodeId], priorities: &[u8]) -> Option<BootstrapProposal> {
    let mut configuration = first_configuration(ids, priorities);
    let cluster = ClusterId(u128::from(rng.next_u64()) + 1);
    // With more than three nodes, the last one may be an observer: it holds data and does not vote.
    let has_observer = ids.len() > 3 && rng.chance(250_000);
    if has_observer && let Some(last) = configuration.members.values_mut().last() {
        last.kind = MemberKind::Observer;
    }
    let agreed = if ids.len() > 5 { 100_000 } else { 500_000 };
    rng.chance(agreed).then_some(BootstrapProposal { cluster, configuration })
}

/// All nodes as voters with their first disk ids.
fn first_configuration(ids: &[NodeId], priorities: &[u8]) -> Configuration {
    let mut configuration = Configuration::of_voters(ids.iter().cloned());
    for (seat, member) in configuration.members.values_mut().enumerate() {
        member.address = AddressBook::first(Seat(seat as u8)).to_string();
        member.priority = priorities[seat];
        member.disk = DiskIds::first(Seat(seat as u8));
    }
    configuration
}

/// In a third of the runs all nodes are first members. In the others, there are so few that the rest could form a
/// second cluster.
fn draw_min_nodes(seed: u64, nodes: usize) -> usize {
    let mut rng = Rng::stream(seed, "min_nodes");
    if nodes < 3 || rng.chance(333_333) { nodes } else { 2 + rng.index((nodes / 2).max(2) - 1) }
}

/// In most runs snapshots are written in small pieces, and the node may crash between two of them.
fn draw_piece_bytes(seed: u64) -> usize {
    [50, 2_000, 1 << 20][Rng::stream(seed, "pieces of snapshots").index(3)]
}

/// Half of the runs have an autopilot. Its times are short, so that it acts in short runs.
fn draw_autopilot(seed: u64) -> Option<AutopilotConfig> {
    let mut rng = Rng::stream(seed, "autopilot");
    let config = AutopilotConfig {
        max_voters: [3, 5, 7][rng.index(3)],
        stabilisation: Duration::from_millis([0, 300, 2_000][rng.index(3)]),
        replace_after: Duration::from_millis([0, 1_000, 5_000][rng.index(3)]),
        lone_voter: Rng::stream(seed, "lone voter").chance(500_000),
    };
    rng.chance(500_000).then_some(config)
}

fn draw_membership(rng: &mut Rng, nodes: u8) -> quorate_membership::Config {
    let mut seats: Vec<Seat> = (0..nodes).map(Seat).collect();
    rng.shuffle(&mut seats);
    let count = 1 + rng.index(seats.len());
    // A single node bootstraps only without seeds. With seeds it would look for other nodes
    // forever.
    let count = if nodes == 1 { 0 } else { count.min(quorate_membership::Config::SEEDS_MAX) };
    let seeds = seats.into_iter().take(count).map(|seat| match rng.below(2) {
        0 => AddressBook::first(seat).to_string(),
        _ => format!("{seat}:{PORT}"),
    });
    quorate_membership::Config {
        cluster_name: "simulated".to_owned(),
        seeds: seeds.collect(),
        ..match rng.below(2) {
            0 => quorate_membership::Config::local(),
            _ => quorate_membership::Config::lan(),
        }
    }
}

/// In half of the runs nodes forget a dead member as soon as the configuration permits.
fn draw_horizon(seed: u64, config: quorate_membership::Config) -> quorate_membership::Config {
    let is_short = Rng::stream(seed, "horizon").chance(500_000);
    let least = config.pause_tolerance * 20;
    let tombstone_horizon = if is_short { least } else { config.tombstone_horizon };
    quorate_membership::Config { tombstone_horizon, ..config }
}

fn draw_limits(rng: &mut Rng) -> Limits {
    let sessions_max = [3, 100_000][rng.index(2)];
    Limits { sessions_max, session_ttl_ms_min: 500, ..Limits::default() }
}
