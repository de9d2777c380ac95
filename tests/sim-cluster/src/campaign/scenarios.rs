//! Named scenarios, such as `leader-crash`: fixed sequences of faults with details from the seed.

use quorate_sim_engine::{
    Direction, DiskLoss, Fault, FaultKind, FaultSet, MemberAct, PartitionShape, Plan, Seat, Target,
};

use crate::campaign::profile::Profile;
use crate::campaign::scenario_run::ScenarioRun;
use crate::campaign::scenario_script::{SECOND, Script};
use crate::clients::operation::{Act, KvOperation};
use crate::settings::Settings;

/// A named scenario.
#[derive(Debug, Clone, Copy)]
pub struct Scenario {
    /// Its name on the command line.
    pub name: &'static str,
    /// The sequence of events, in one sentence.
    pub story: &'static str,
    /// The result that every run must show, besides that no invariant breaks.
    pub shows: &'static str,
    /// The default number of nodes.
    pub nodes: u8,
    kind: Kind,
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    /// Faults at fixed times, with a condition for the random settings and one for the results.
    Scripted {
        write: fn(&mut Script),
        fits: fn(&Settings) -> bool,
        check: fn(&ScenarioRun) -> Result<(), String>,
    },
    /// Random faults, as in a campaign.
    Random(fn() -> Profile),
}

/// All scenarios, in the order of the list for users.
#[must_use]
pub const fn scenarios() -> &'static [Scenario] {
    SCENARIOS
}

impl Scenario {
    /// The scenario of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        SCENARIOS.iter().find(|scenario| scenario.name == name)
    }

    /// A campaign profile of this scenario with `nodes` nodes. It is never `None`.
    #[must_use]
    pub fn profile(&'static self, nodes: u8) -> Option<Profile> {
        Some(self.profile_for(nodes))
    }

    /// The plan of `seed` with `nodes` nodes. It is never `None`. The plan has another seed, with
    /// settings that fit the scenario.
    #[must_use]
    pub fn plan(&'static self, seed: u64, nodes: u8) -> Option<Plan<KvOperation>> {
        Some(self.plan_for(seed, nodes))
    }

    /// Runs the plan of `seed` and checks its results.
    ///
    /// # Errors
    ///
    /// The broken invariant, or the result that is missing.
    pub fn try_out(&'static self, seed: u64, nodes: u8) -> Result<(), String> {
        let plan = self.plan_for(seed, nodes);
        let run = ScenarioRun::of(&plan, &self.profile_for(nodes));
        match (&run.outcome.failure, self.kind) {
            (Some(failure), _) => Err(format!("{}: {}", failure.invariant, failure.message)),
            (None, Kind::Scripted { check, .. }) => check(&run),
            (None, Kind::Random(_)) => Ok(()),
        }
    }

    fn profile_for(&'static self, nodes: u8) -> Profile {
        match self.kind {
            Kind::Scripted { .. } => Profile { scenario: Some((self, nodes)), ..Profile::long() },
            Kind::Random(draw) => {
                let mut profile = draw();
                profile.set_nodes(nodes);
                profile
            }
        }
    }

    fn plan_for(&'static self, seed: u64, nodes: u8) -> Plan<KvOperation> {
        match self.kind {
            Kind::Scripted { write, fits, .. } => {
                let mut script = Script::new(self.name, seed, nodes, fits);
                write(&mut script);
                script.finish()
            }
            Kind::Random(_) => self.profile_for(nodes).plan(seed),
        }
    }
}

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "formation",
        story: "Nodes that know only a list of seeds start at random times, during partitions.",
        shows: "exactly one cluster is created",
        nodes: 5,
        kind: Kind::Scripted { write: formation, fits: finds_others, check: is_bootstrapped },
    },
    Scenario {
        name: "leader-crash",
        story: "The leader is killed every five seconds.",
        shows: "a write is acknowledged again within two seconds of each crash",
        nodes: 5,
        kind: Kind::Scripted { write: leader_crash, fits: is_plain, check: fails_over_soon },
    },
    Scenario {
        name: "partition",
        story: "Partitions of every shape: the leader alone, one-way, halves, bridge, ring.",
        shows: "every partition happens, and a leader without a majority is replaced",
        nodes: 5,
        kind: Kind::Scripted { write: partition, fits: is_plain, check: is_cut_and_replaced },
    },
    Scenario {
        name: "flapping",
        story: "A node's link goes up and down several times a second, for half a minute.",
        shows: "at least 90 % of the operations are answered",
        nodes: 5,
        kind: Kind::Scripted { write: flapping, fits: is_plain, check: mostly_answers },
    },
    Scenario {
        name: "rolling-upgrade",
        story: "The nodes are restarted one by one under load, as in an upgrade.",
        shows: "every operation succeeds after retries",
        nodes: 3,
        kind: Kind::Scripted { write: rolling_upgrade, fits: is_plain, check: answers_everything },
    },
    Scenario {
        name: "zero-downtime-deploy",
        story: "All nodes are restarted within seconds of each other.",
        shows: "every operation succeeds after retries within two seconds",
        nodes: 5,
        kind: Kind::Scripted { write: deploy, fits: is_plain, check: answers_soon },
    },
    Scenario {
        name: "two-nodes",
        story: "Two nodes, of which only one votes, are restarted in turn, under load.",
        shows: "every operation succeeds after retries within two seconds",
        nodes: 2,
        kind: Kind::Scripted { write: two_nodes, fits: is_plain, check: answers_soon },
    },
    Scenario {
        name: "geo",
        story: "Three zones with 40 to 80 ms latency; one is partitioned for ten seconds.",
        shows: "a write is acknowledged again within six seconds of a leader's loss",
        nodes: 5,
        kind: Kind::Scripted { write: geo, fits: spans_regions, check: fails_over_in_time },
    },
    Scenario {
        name: "disaster-recovery",
        story: "All nodes lose power at once; later a majority of them, one after the other.",
        shows: "all acknowledged writes survive, and new writes succeed",
        nodes: 5,
        kind: Kind::Scripted { write: disaster, fits: is_plain, check: recovers },
    },
    Scenario {
        name: "disk",
        story: "Disks with torn writes, bit rot, no space, hangs and lost syncs, and process crashes.",
        shows: "data on a majority of the disks is never lost",
        nodes: 5,
        kind: Kind::Random(disk),
    },
    Scenario {
        name: "clock",
        story: "Clocks with offset, drift, jumps, freezes, and stops during a suspend.",
        shows: "no invariant depends on a clock, and every timeout ends",
        nodes: 5,
        kind: Kind::Random(clock),
    },
    Scenario {
        name: "swarm",
        story: "Any faults, in runs of every length.",
        shows: "every invariant holds",
        nodes: 5,
        kind: Kind::Random(Profile::mixed),
    },
];

/// All nodes are first members, timeouts fit a data centre, and no limit is so low that requests
/// are refused without a fault.
fn is_plain(settings: &Settings) -> bool {
    has_room(settings) && has_timing(settings, quorate_election::Config::steady())
}

fn spans_regions(settings: &Settings) -> bool {
    has_room(settings) && has_timing(settings, quorate_election::Config::wan())
}

/// `stabilisation` has random values of its own, so it is not compared.
fn has_timing(settings: &Settings, timing: quorate_election::Config) -> bool {
    let stabilisation = settings.election.stabilisation;
    settings.election == quorate_election::Config { stabilisation, ..timing }
}

fn has_room(settings: &Settings) -> bool {
    let usual = quorate_replication::Config::default();
    let all_vote = settings
        .founders
        .as_ref()
        .is_some_and(|proposal| proposal.configuration.voters().count() == settings.ids.len());
    all_vote
        && settings.replication.uncommitted_entries == usual.uncommitted_entries
        && settings.limits.sessions_max > 100
        && settings.session_ttl_ms > 10_000
}

const fn finds_others(settings: &Settings) -> bool {
    settings.founders.is_none()
}

fn formation(script: &mut Script) {
    for seat in script.seats() {
        let down = script.rng.below(4 * SECOND);
        let target = Target::Seat(seat);
        script.at(1, Fault::Crash { target, disk: DiskLoss::Nothing, down });
    }
    for _ in 0..3 {
        let at = script.rng.below(5 * SECOND);
        script.cut_some(at, 2 * SECOND);
    }
    script.calm_at(10 * SECOND);
}

fn leader_crash(script: &mut Script) {
    for n in 1..=12 {
        let at = n * 5 * SECOND + script.jitter();
        let disk = script.power_loss();
        let down = script.rng.between(SECOND / 2, 3 * SECOND);
        script.at(at, Fault::Crash { target: Target::Leader, disk, down });
    }
    script.calm_at(70 * SECOND);
    script.steady_load();
}

fn partition(script: &mut Script) {
    let one = |way| (PartitionShape::One { target: Target::Leader }, way);
    let left = script.minority();
    let mut cuts = [
        one(Direction::Both),
        one(Direction::In),
        one(Direction::Out),
        (PartitionShape::Halves { left }, Direction::Both),
        (PartitionShape::Bridge { target: Target::Follower, left }, Direction::Both),
        (PartitionShape::Ring, Direction::Both),
        (PartitionShape::Clients { cut: left }, Direction::Both),
    ];
    script.rng.shuffle(&mut cuts);
    for (n, (shape, way)) in cuts.into_iter().enumerate() {
        let at = 5 * SECOND + n as u64 * 6 * SECOND + script.jitter();
        let hold = script.rng.chance(500_000);
        script.at(at, Fault::Partition { shape, way, hold, lasting: 3 * SECOND });
    }
    script.calm_at(50 * SECOND);
    script.steady_load();
}

fn flapping(script: &mut Script) {
    let target = Target::Seat(script.some_seat());
    let mut at = 5 * SECOND;
    while at < 35 * SECOND {
        let lasting = script.rng.between(SECOND / 20, SECOND / 4);
        let shape = PartitionShape::One { target };
        script.at(at, Fault::Partition { shape, way: Direction::Both, hold: false, lasting });
        at += lasting + script.rng.between(SECOND / 10, SECOND / 2);
    }
    script.calm_at(42 * SECOND);
    script.steady_load();
}

fn rolling_upgrade(script: &mut Script) {
    for (n, seat) in script.seats().into_iter().enumerate() {
        let at = 5 * SECOND + n as u64 * 6 * SECOND + script.jitter();
        let down = script.rng.between(SECOND / 2, 2 * SECOND);
        script.at(at, Fault::Restart { target: Target::Seat(seat), down });
    }
    let nodes = u64::from(script.nodes());
    script.calm_at((5 + 6 * nodes + 3) * SECOND);
    script.steady_load();
}

fn deploy(script: &mut Script) {
    let gap = script.rng.between(3 * SECOND, 4 * SECOND);
    let mut seats = script.seats();
    script.rng.shuffle(&mut seats);
    for (n, seat) in seats.into_iter().enumerate() {
        let down = script.rng.between(SECOND / 5, SECOND);
        script.at(8 * SECOND + n as u64 * gap, Fault::Restart { target: Target::Seat(seat), down });
    }
    let nodes = u64::from(script.nodes());
    script.calm_at((8 + 4 * nodes + 5) * SECOND);
    script.steady_load();
}

fn two_nodes(script: &mut Script) {
    // Both nodes vote until this change, after 2 s.
    let act = MemberAct::Recast;
    script.at(2 * SECOND, Fault::Members { act, target: Target::Follower });
    // The restarted node must catch up before the other one stops.
    for n in 0..4 {
        let seat = Seat(n % script.nodes());
        let at = (6 + 4 * u64::from(n)) * SECOND + script.jitter();
        let down = script.rng.between(SECOND / 5, SECOND);
        script.at(at, Fault::Restart { target: Target::Seat(seat), down });
    }
    script.calm_at(25 * SECOND);
    script.steady_load();
}

fn geo(script: &mut Script) {
    let zones = script.zones(3);
    for (one, other) in [(0, 1), (0, 2), (1, 2)] {
        script.distance(zones[one], zones[other], (40, 80));
    }
    let lost = script.rng.index(3);
    for (n, zone) in [lost, (lost + 1) % 3].into_iter().enumerate() {
        let at = (20 + 30 * n as u64) * SECOND + script.jitter();
        let shape = PartitionShape::Halves { left: zones[zone] };
        let hold = script.rng.chance(500_000);
        script.at(at, Fault::Partition { shape, way: Direction::Both, hold, lasting: 10 * SECOND });
    }
    script.calm_at(80 * SECOND);
    script.steady_load();
}

fn disaster(script: &mut Script) {
    let disk = script.power_loss();
    let down = script.rng.between(SECOND, 4 * SECOND);
    let at = 10 * SECOND + script.jitter();
    script.at(at, Fault::CrashAll { gap: 0, disk, down });
    let mut seats = script.seats();
    script.rng.shuffle(&mut seats);
    seats.truncate(seats.len() / 2 + 1);
    for (n, seat) in seats.into_iter().enumerate() {
        let at = 25 * SECOND + n as u64 * SECOND;
        let target = Target::Seat(seat);
        let disk = script.power_loss();
        script.at(at, Fault::Crash { target, disk, down: 8 * SECOND });
    }
    script.calm_at(45 * SECOND);
    script.steady_load();
}

fn disk() -> Profile {
    drawn(&["P1", "P2", "P6", "P7", "D1", "D2", "D3", "D4", "D5", "D6", "D7", "D8", "D9", "D10"])
}

fn clock() -> Profile {
    drawn(&["N2", "P1", "P3", "C1", "C2", "C3", "C4", "C5"])
}

/// Short runs with these kinds of faults only.
fn drawn(ids: &[&str]) -> Profile {
    let kinds = FaultKind::ALL.iter().filter(|kind| ids.contains(&kind.id()));
    let mut profile = Profile::short();
    profile.swarm.kinds = kinds.fold(FaultSet::NONE, |all, kind| all.union(FaultSet::only(*kind)));
    profile
}

fn is_bootstrapped(run: &ScenarioRun) -> Result<(), String> {
    run.at_least("reports of the new cluster", run.checked("E12"), 1)
}

fn fails_over_soon(run: &ScenarioRun) -> Result<(), String> {
    run.at_least("failovers", run.outcome.failovers.len() as u64, 10)?;
    run.failovers_within(2 * SECOND)
}

fn fails_over_in_time(run: &ScenarioRun) -> Result<(), String> {
    run.at_least("partitions", run.struck(FaultKind::Partition), 2)?;
    run.failovers_within(6 * SECOND)?;
    run.answered_at_least(950_000)
}

fn is_cut_and_replaced(run: &ScenarioRun) -> Result<(), String> {
    run.at_least("partitions", run.struck(FaultKind::Partition), 6)?;
    run.at_least("failovers", run.outcome.failovers.len() as u64, 1)?;
    run.at_least("checks that a leader steps down", run.checked("E11"), 1)
}

fn mostly_answers(run: &ScenarioRun) -> Result<(), String> {
    run.at_least("partitions", run.struck(FaultKind::Partition), 40)?;
    run.answered_at_least(900_000)
}

fn answers_everything(run: &ScenarioRun) -> Result<(), String> {
    run.at_least("restarts", run.struck(FaultKind::Restart), run.nodes.into())?;
    run.answered_at_least(1_000_000)
}

fn answers_soon(run: &ScenarioRun) -> Result<(), String> {
    answers_everything(run)?;
    run.answered_within(2 * SECOND)
}

fn recovers(run: &ScenarioRun) -> Result<(), String> {
    run.at_least("restarts", run.struck(FaultKind::Restart), u64::from(run.nodes) + 1)?;
    run.at_least("checks of confirmed writes", run.checked("R4"), 100)?;
    // Some operations time out while too many nodes are down.
    run.answered_at_least(800_000)
}

/// The operations of clients in a scenario, all equally likely.
pub(crate) const ACTS: [Act; 6] = [Act::Set, Act::Get, Act::Set, Act::Get, Act::Cas, Act::Delete];
