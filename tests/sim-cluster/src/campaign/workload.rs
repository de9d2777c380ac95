//! Draws the client operations of a plan: reads, writes, locks and leadership transfers.

use quorate_core::Rng;
use quorate_sim_engine::{FaultKind, FaultSet, Plan, PlannedOperation};

use crate::campaign::profile::Profile;
use crate::clients::locks::{TTL_MS_OF_FINAL, TTLS_MS};
use crate::clients::operation::{Act, KvOperation};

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
    operations.extend(draw_locks(profile, kinds, plan));
    operations.sort_by_key(|planned| planned.at);
    operations
}

/// Draws the lock operations of a run. A third of all runs have some.
fn draw_locks(
    profile: &Profile,
    kinds: FaultSet,
    plan: &Plan<KvOperation>,
) -> Vec<PlannedOperation<KvOperation>> {
    // A stream of its own keeps all other draws as they are.
    let mut rng = Rng::stream(plan.seed, "locks");
    let mut operations = Vec::new();
    if !rng.chance(333_333) {
        return operations;
    }
    let is_unruly = kinds.contains(FaultKind::Clients);
    let locks = rng.between(1, TTLS_MS.len() as u64);
    let first = rng.below(TTLS_MS.len() as u64);
    let gap = 3 * rng.between(profile.operation_gap.0, profile.operation_gap.1);
    let mut at = 500 * MILLISECOND + rng.below(gap);
    while at < plan.calm_at && operations.len() < profile.operations_max / 2 {
        let key = ((first + rng.below(locks)) % TTLS_MS.len() as u64) as u8;
        let longest = if TTLS_MS[usize::from(key)] > TTL_MS_OF_FINAL { 30_000 } else { 3_000 };
        let wait_ms = [0, 500, longest][rng.index(3)];
        let operation = KvOperation {
            retries: rng.below(12) as u8,
            stall_ms: if is_unruly && rng.chance(300_000) { rng.below(4_000) as u32 } else { 0 },
            dies: is_unruly && rng.chance(100_000),
            ..KvOperation::lock(rng.below(8) as u8, key, wait_ms)
        };
        operations.push(PlannedOperation { at, operation });
        at += 1 + rng.below(2 * gap);
    }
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
    eventual_levels: Rng,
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
        let mut eventual_levels = Rng::stream(seed, "eventual");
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
            eventual: [0, 0, 100_000, 600_000][eventual_levels.index(4)],
            eventual_levels,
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

    /// Adds readers during a partition. A partitioned leader has stale data from the moment when the others follow a
    /// new leader until it steps down. That window is short, and opens soon after the partition begins.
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
            eventual: self.eventual_levels.chance(self.eventual),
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
