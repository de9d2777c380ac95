//! The operations of clients, as part of a plan.

use quorate_core::Rng;
use quorate_sim_engine::{FaultKind, FaultSet, Plan, PlannedOperation};
use serde::{Deserialize, Serialize};

use crate::campaign::profile::Profile;
use crate::clients::locks as lock_clients;

/// One operation of a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvOperation {
    /// The client's number. A client has one operation at a time.
    pub client: u8,
    /// The kind of operation.
    pub act: Act,
    /// The number of the key.
    pub key: u8,
    /// The timeout of each try, in milliseconds.
    pub wait_ms: u32,
    /// How often the client retries.
    #[serde(default, skip_serializing_if = "is_default")]
    pub retries: u8,
    /// The pause before a retry, in milliseconds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stall_ms: u32,
    /// Whether the write has a session tag, so that retries are applied once.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tagged: bool,
    /// Whether the client dies right after its first try. Another one takes its place.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dies: bool,
    /// Whether the write asks for consistency level strong.
    #[serde(default, skip_serializing_if = "is_default")]
    pub strong: bool,
    /// Whether the write asks for consistency level eventual. `strong` has precedence.
    #[serde(default, skip_serializing_if = "is_default")]
    pub eventual: bool,
    /// Whether the operation is part of a burst.
    #[serde(default, skip_serializing_if = "is_default")]
    pub burst: bool,
    /// Whether a tagged `set` is accompanied by another one of the same session.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pair: bool,
    /// Whether a `cas` compares the revision of the key instead of its value.
    #[serde(default, skip_serializing_if = "is_default")]
    pub by_revision: bool,
}

/// The kind of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Act {
    /// Reads the key.
    Get,
    /// Writes a value that no other operation writes.
    Set,
    /// Deletes the key.
    Delete,
    /// Compare-and-swap: writes a value if the key still has the value that the client saw last.
    Cas,
    /// Reads the applied state of any node, which may be old.
    #[serde(rename = "peek")]
    ReadLocal,
    /// Reads from any node with a bound: a session read of the newest revision, or a read of
    /// limited age.
    #[serde(rename = "glance")]
    ReadBounded,
    /// Reads all keys at the same time.
    List,
    /// Extends the client's session. With an odd `key` it also writes a key that ends with the session.
    KeepAlive,
    /// Closes the client's session without telling the client.
    Close,
    /// Transfers leadership: to the node with the number `key`, or with key 0 to the best node.
    #[serde(rename = "hand-over")]
    TransferLeadership,
    /// Asks for the status of a write with an unknown outcome, or waits for its level. Clients add
    /// these requests by themselves; plans have none.
    #[serde(rename = "follow")]
    QueryOutcome,
    /// Acquires the lock with the number `key`, waits for it up to `wait_ms`, writes `retries`
    /// times while it holds the lock, and releases it.
    Lock,
}

impl KvOperation {
    /// An operation that is tried once, without a session, at the default level.
    pub(crate) const fn plain(client: u8, act: Act, key: u8, wait_ms: u32) -> Self {
        Self {
            client,
            act,
            key,
            wait_ms,
            retries: 0,
            stall_ms: 0,
            tagged: false,
            dies: false,
            strong: false,
            eventual: false,
            burst: false,
            pair: false,
            by_revision: false,
        }
    }

    /// The key that the operation reads or writes; `None` for a lock.
    pub(crate) fn key(&self) -> Option<u8> {
        (self.act != Act::Lock).then_some(self.key)
    }
}

impl Act {
    /// The number of this kind in reports.
    pub(crate) const fn kind(self) -> usize {
        match self {
            Self::Get => 0,
            Self::Set => 1,
            Self::Delete => 2,
            Self::Cas => 3,
            Self::ReadLocal => 4,
            Self::List => 5,
            Self::KeepAlive => 6,
            Self::Close => 7,
            Self::TransferLeadership => 8,
            Self::QueryOutcome => 9,
            Self::ReadBounded => 10,
            Self::Lock => 11,
        }
    }

    /// Whether the request is sent once, beside the client's current operation.
    pub(crate) const fn is_side_request(self) -> bool {
        matches!(
            self,
            Self::ReadLocal
                | Self::ReadBounded
                | Self::List
                | Self::KeepAlive
                | Self::Close
                | Self::TransferLeadership
                | Self::QueryOutcome
        )
    }
}

/// The names of the kinds, in the order of [`Act::kind`]. The last one, `open`, opens a session and
/// has no [`Act`].
pub(crate) const KINDS: &[&str] = &[
    "get",
    "set",
    "delete",
    "cas",
    "peek",
    "list",
    "keep-alive",
    "close",
    "hand-over",
    "follow",
    "glance",
    "lock",
    "open",
];

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

const MILLISECOND: u64 = 1_000_000;

/// The most leadership transfers in a plan.
const TRANSFERS_MAX: usize = 1_000;

/// How many clients only read during partitions.
const READERS: u8 = 3;
/// How often each of them reads, and for how long after the partition begins.
const READ_GAP: u64 = 60 * MILLISECOND;
const READ_TIME: u64 = 600 * MILLISECOND;

/// Draws the operations of a run: some at any time, and more around each fault, where invariants
/// are most likely to break.
pub(crate) fn draw(
    profile: &Profile,
    kinds: FaultSet,
    plan: &Plan<KvOperation>,
) -> Vec<PlannedOperation<KvOperation>> {
    let mut draw = Draw::new(profile, kinds, plan.seed);
    let mut operations = Vec::new();
    let mut at = 300 * MILLISECOND;
    let gap = draw.rng.between(profile.operation_gap.0, profile.operation_gap.1);
    while at < plan.calm_at && operations.len() < profile.operations_max {
        draw.add_random(at, &mut operations);
        at += 1 + draw.rng.below(2 * gap);
    }
    let strikes = plan.faults.iter().map(|fault| fault.at).filter(|at| *at > 300 * MILLISECOND);
    for strike in strikes {
        let spread = [50 * MILLISECOND, 400 * MILLISECOND, 1_500 * MILLISECOND][draw.rng.index(3)];
        for _ in 0..draw.rng.below(profile.operations_per_fault) {
            // Some begin shortly before the fault, so that they are under way when it strikes.
            let at = strike.saturating_sub(20 * MILLISECOND) + draw.rng.below(spread);
            operations.push(PlannedOperation { at, operation: draw.random_operation(false) });
        }
    }
    let cuts = plan.faults.iter().filter(|fault| fault.fault.kind() == FaultKind::Partition);
    for cut in cuts.filter(|fault| fault.at > 300 * MILLISECOND) {
        draw.readers(cut.at, &mut operations);
    }
    if kinds.contains(FaultKind::Transfer) {
        draw.leadership_transfers(plan, &mut operations);
    }
    operations.extend(lock_clients::draw(profile, kinds, plan));
    operations.sort_by_key(|planned| planned.at);
    operations
}

/// The habits of the clients of a run, and the random numbers for their operations.
struct Draw {
    rng: Rng,
    /// Random numbers for level strong. A stream of its own keeps all other draws as they are.
    levels: Rng,
    /// The share of strong writes, in millionths.
    strong: u32,
    /// Random numbers for level eventual, and the share of these writes.
    losable: Rng,
    eventual: u32,
    /// Random numbers for pairs of writes, and for comparisons of revisions.
    pairs: Rng,
    clients: u8,
    keys: u8,
    retries_max: u64,
    /// Clients below this number have sessions.
    sessions: u8,
    is_unruly: bool,
    has_bursts: bool,
}

impl Draw {
    fn new(profile: &Profile, kinds: FaultSet, seed: u64) -> Self {
        let mut rng = Rng::stream(seed, "operations");
        let mut levels = Rng::stream(seed, "levels");
        let mut losable = Rng::stream(seed, "eventual");
        let clients = rng.between(2, profile.clients_max.into()) as u8;
        Self {
            clients,
            keys: rng.between(1, 4) as u8,
            retries_max: [0, 2, 5][rng.index(3)],
            sessions: rng.below(u64::from(clients) + 1) as u8,
            is_unruly: kinds.contains(FaultKind::Clients),
            has_bursts: kinds.contains(FaultKind::Burst),
            strong: [0, 150_000, 500_000][levels.index(3)],
            levels,
            eventual: [0, 0, 100_000, 600_000][losable.index(4)],
            losable,
            pairs: Rng::stream(seed, "pairs"),
            rng,
        }
    }

    /// One operation, or a burst of them.
    fn add_random(&mut self, at: u64, operations: &mut Vec<PlannedOperation<KvOperation>>) {
        let burst = self.has_bursts && self.rng.chance(20_000);
        let count = if burst { 5 + self.rng.below(20) } else { 1 };
        for _ in 0..count {
            operations.push(PlannedOperation { at, operation: self.random_operation(burst) });
        }
    }

    /// Adds readers during a partition. A leader that is cut off has old data from the moment when
    /// the others follow a new leader until it steps down. That time is short, and soon after the
    /// cut.
    fn readers(&mut self, cut: u64, operations: &mut Vec<PlannedOperation<KvOperation>>) {
        for reader in 0..READERS {
            let mut at = cut + self.rng.below(READ_GAP);
            while at < cut + READ_TIME {
                let key = self.rng.below(self.keys.into()) as u8;
                let operation = KvOperation::plain(self.clients + reader, Act::Get, key, 50);
                operations.push(PlannedOperation { at, operation });
                at += READ_GAP;
            }
        }
    }

    /// Adds leadership transfers at random times, and more just before links fail. Then the old
    /// leader does not learn of the new leader.
    fn leadership_transfers(
        &self,
        plan: &Plan<KvOperation>,
        operations: &mut Vec<PlannedOperation<KvOperation>>,
    ) {
        // A stream of its own keeps all other draws as they are.
        let mut rng = Rng::stream(plan.seed, "hand-overs");
        let gap = [500 * MILLISECOND, 3_000 * MILLISECOND][rng.index(2)];
        let mut at = 1_000 * MILLISECOND + rng.below(gap);
        let mut transfers = Vec::new();
        while at < plan.calm_at && transfers.len() < TRANSFERS_MAX {
            transfers.push(at);
            at += 1 + rng.below(2 * gap);
        }
        for fault in plan.faults.iter().filter(|fault| fault.at > 300 * MILLISECOND) {
            if matches!(fault.fault.kind(), FaultKind::Partition | FaultKind::Clog) {
                transfers.push(fault.at - rng.below(60 * MILLISECOND));
            }
        }
        for at in transfers {
            let key = rng.below(self.keys.into()) as u8;
            let operation = KvOperation::plain(0, Act::TransferLeadership, key, 1_000);
            operations.push(PlannedOperation { at, operation });
        }
    }

    const fn random_operation(&mut self, burst: bool) -> KvOperation {
        let rng = &mut self.rng;
        let client = rng.below(self.clients as u64) as u8;
        let unruly = self.is_unruly;
        KvOperation {
            client,
            act: draw_act(rng),
            key: if burst { 0 } else { rng.below(self.keys as u64) as u8 },
            wait_ms: [50, 300, 1_000, 3_000][rng.index(4)],
            retries: rng.below(self.retries_max + 1) as u8,
            stall_ms: if unruly && rng.chance(100_000) { rng.below(4_000) as u32 } else { 0 },
            tagged: client < self.sessions,
            dies: unruly && rng.chance(30_000),
            strong: self.levels.chance(self.strong),
            eventual: self.losable.chance(self.eventual),
            burst,
            pair: self.pairs.chance(300_000),
            by_revision: self.pairs.chance(500_000),
        }
    }
}

const fn draw_act(rng: &mut Rng) -> Act {
    match rng.below(200) {
        0..60 => Act::Get,
        60..120 => Act::Set,
        120..140 => Act::Delete,
        140..180 => Act::Cas,
        180..182 => Act::ReadLocal,
        182..186 => Act::ReadBounded,
        186..191 => Act::List,
        191..196 => Act::KeepAlive,
        _ => Act::Close,
    }
}
