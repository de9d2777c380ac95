//! [`Scenario`]: crashes, joins, partitions and packet loss in a membership simulation, with their
//! results.

use std::time::Duration;

use quorate_core::{Instant, Rng};

use crate::beliefs::BeliefChange;
use crate::checks::{CheckedInvariants, InvariantViolation};
use crate::gossiper::{Belief, Gossiper};
use crate::links::Links;
use crate::seat::Stall;
use crate::sim::MembershipSim;
use crate::tally::Tally;

/// A scenario of a membership simulation. Unless stated otherwise, all nodes know each other at the
/// start and the links are [`Links::LAN`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scenario {
    /// One node crashes.
    Crash,
    /// 10 % of the nodes crash at once.
    MassCrash,
    /// One node joins.
    Join,
    /// One node leaves voluntarily.
    Leave,
    /// One node crashes and restarts 1 s later at another address.
    Move,
    /// All nodes start at once, with the first as their only seed node.
    ColdBoot,
    /// A partition separates two halves for this time.
    Split(Duration),
    /// A partition separates one node from all others for this time.
    CutOff(Duration),
    /// Nothing happens for this time.
    Quiet(Duration),
    /// This percentage of all packets is lost for this time.
    Loss(u32, Duration),
    /// This number of nodes stalls for this time, runs for 0.5 s and stalls again, for two minutes.
    /// With [`Stall::Blocked`] this is the experiment of Dadgar, Phillips and Currey 2018.
    Stalls(u32, Duration, Stall),
    /// Two groups start separately. Each knows only itself and a common seed node, which is
    /// unreachable for the first minute.
    Islands,
    /// Nodes crash, restart, stall and leave while links lose and replay packets, for this time.
    /// Then all faults end.
    Storm(Duration),
    /// Two clusters with different names share their seed nodes.
    TwoClusters,
}

/// The number of nodes, and the invariants to check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size {
    /// The number of nodes.
    pub nodes: u32,
    /// The invariants to check.
    pub promises: CheckedInvariants,
}

/// The results of a scenario.
#[derive(Debug, Clone, Default)]
pub struct Figures {
    /// For each pair of a running node and a crashed or leaving node: how long it took the first to
    /// see the second as dead or left. In ascending order.
    pub dead: Vec<Duration>,
    /// As [`Self::dead`], but for suspect or worse.
    pub unreachable: Vec<Duration>,
    /// As [`Self::dead`], but for alive, where a node joined.
    pub alive: Vec<Duration>,
    /// The number of pairs that should detect the change.
    pub pairs: u64,
    /// How long after the change (or after the end of the fault) all beliefs were right and stayed
    /// right; `None` if the time limit was reached first.
    pub settled: Option<Duration>,
    /// How long after its start a joining node knew all others.
    pub complete: Option<Duration>,
    /// How many healthy nodes were declared dead by any node.
    pub buried_alive: usize,
    /// The counters of the scenario.
    pub tally: Tally,
}

impl Scenario {
    /// Runs the scenario in a new simulation.
    ///
    /// The first violation of an invariant ends the run, and is returned as the error.
    pub fn run<G: Gossiper>(
        self,
        setting: G::Setting,
        seed: u64,
        size: Size,
    ) -> Result<Figures, InvariantViolation> {
        let mut sim = MembershipSim::<G>::new(seed, setting, Links::LAN);
        sim.check_invariants(size.promises);
        self.run_in(&mut sim, size.nodes)
    }

    /// Runs the scenario in an empty simulation, with its links.
    ///
    /// The first violation of an invariant ends the run, and is returned as the error.
    pub fn run_in<G: Gossiper>(
        self,
        sim: &mut MembershipSim<G>,
        nodes: u32,
    ) -> Result<Figures, InvariantViolation> {
        let mut rng = Rng::stream(sim.seed, "crowd scenario");
        let before = match self {
            Self::ColdBoot | Self::Islands | Self::TwoClusters => sim.tally(),
            _ => {
                sim.warm_start(nodes);
                sim.run_for(WARM_UP)?;
                sim.tally()
            }
        };
        let mut figures = match self {
            Self::Crash => {
                let victim = rng.below(u64::from(nodes)) as u32;
                crashed(sim, &[victim])
            }
            Self::MassCrash => {
                let mut all: Vec<u32> = (0..nodes).collect();
                rng.shuffle(&mut all);
                all.truncate((nodes / 10).max(1) as usize);
                crashed(sim, &all)
            }
            Self::Join => joined(sim),
            Self::Leave => left(sim, rng.below(u64::from(nodes)) as u32),
            Self::Move => moved(sim, rng.below(u64::from(nodes)) as u32),
            Self::ColdBoot => cold_start(sim, nodes),
            Self::Split(time) => split(sim, time),
            Self::CutOff(time) => cut_off(sim, rng.below(u64::from(nodes)) as u32, time),
            Self::Quiet(time) => sim.run_for(time).map(|()| Figures::default()),
            Self::Loss(percent, time) => {
                sim.set_links(sim.links.with_loss(percent));
                sim.run_for(time).map(|()| Figures::default())
            }
            Self::Stalls(count, time, how) => {
                let mut all: Vec<u32> = (0..nodes).collect();
                rng.shuffle(&mut all);
                all.truncate(count as usize);
                stalls(sim, &all, how, time)
            }
            Self::Islands => islands(sim, nodes),
            Self::Storm(time) => storm(sim, time, &mut rng),
            Self::TwoClusters => two_clusters(sim, nodes),
        }?;
        figures.tally = sim.tally() - before;
        figures.buried_alive = sim.live_declared_dead();
        match self.judge(nodes, &figures) {
            Err((invariant, what)) if sim.checks.promises.bounds => {
                Err(sim.violation_of(invariant, what, &[]))
            }
            _ => Ok(figures),
        }
    }
}

/// The results of a scenario, or the first violation of an invariant.
type ScenarioResult = Result<Figures, InvariantViolation>;

fn crashed<G: Gossiper>(sim: &mut MembershipSim<G>, victims: &[u32]) -> ScenarioResult {
    for victim in victims {
        sim.watch(*victim);
        sim.crash(*victim);
    }
    let at = sim.now();
    let stopped = sim.run_while(NOTICE_MAX, |sim| sim.wrong_beliefs() > 0)?;
    let settled = stopped.then(|| sim.now().since(at));
    let observers = (0..sim.nodes()).filter(|node| sim.runs(*node)).count() as u64;
    let mut figures = detection_times(sim.belief_changes(), at);
    figures.pairs = observers * victims.len() as u64;
    figures.settled = settled;
    Ok(figures)
}

fn joined<G: Gossiper>(sim: &mut MembershipSim<G>) -> ScenarioResult {
    let joiner = sim.add(1, 0);
    let others = sim.nodes() - 1;
    sim.watch(joiner);
    let at = sim.now();
    sim.start(joiner, &seeds(sim));
    // The joining node knows all others when all remaining wrong beliefs are about itself.
    let knows_all =
        |sim: &MembershipSim<G>| sim.wrong_beliefs() == u64::from(sim.wrong_beliefs_about(joiner));
    let mut complete = None;
    if sim.run_while(NOTICE_MAX, |sim| !knows_all(sim))? {
        complete = Some(sim.now().since(at));
    }
    let left = NOTICE_MAX.saturating_sub(sim.now().since(at));
    let stopped = sim.run_while(left, |sim| sim.wrong_beliefs() > 0)?;
    let settled = stopped.then(|| sim.now().since(at));
    let figures = detection_times(sim.belief_changes(), at);
    Ok(Figures { pairs: u64::from(others), settled, complete, ..figures })
}

fn left<G: Gossiper>(sim: &mut MembershipSim<G>, leaver: u32) -> ScenarioResult {
    sim.watch(leaver);
    let at = sim.now();
    sim.leave(leaver);
    let goes_on = |sim: &MembershipSim<G>| sim.wrong_beliefs() > 0 || sim.node(leaver).is_some();
    let stopped = sim.run_while(NOTICE_MAX, goes_on)?;
    let settled = stopped.then(|| sim.now().since(at));
    let declares_dead = |node: &u32| sim.runs(*node) && sim.belief(*node, leaver) == Belief::Dead;
    if let Some(node) = (0..sim.nodes()).find(declares_dead)
        && sim.checks.promises.bounds
    {
        let what = format!("n{leaver:04} leaves, but n{node:04} declares it dead");
        return Err(sim.violation_of("M2", what, &[leaver, node]));
    }
    let figures = detection_times(sim.belief_changes(), at);
    Ok(Figures { pairs: u64::from(sim.nodes() - 1), settled, ..figures })
}

fn moved<G: Gossiper>(sim: &mut MembershipSim<G>, node: u32) -> ScenarioResult {
    sim.crash(node);
    sim.run_for(Duration::from_secs(1))?;
    sim.relocate(node);
    let at = sim.now();
    sim.start(node, &seeds(sim));
    // Nodes that did not notice the crash must also learn of the new incarnation.
    let stopped = sim.run_while(NOTICE_MAX, |sim| sim.wrong_beliefs() > 0)?;
    let mut settled = stopped.then(|| sim.now().since(at));
    while settled.is_some() && !sim.agrees() {
        sim.run_for(POLL_INTERVAL)?;
        let passed = sim.now().since(at);
        settled = (passed < NOTICE_MAX).then_some(passed);
    }
    Ok(Figures { settled, ..Figures::default() })
}

fn cold_start<G: Gossiper>(sim: &mut MembershipSim<G>, nodes: u32) -> ScenarioResult {
    sim.add(nodes, 0);
    for node in 0..nodes {
        sim.start(node, &[0]);
    }
    settle(sim, BOOT_MAX)
}

fn split<G: Gossiper>(sim: &mut MembershipSim<G>, time: Duration) -> ScenarioResult {
    // Even and odd nodes are separated, so both sides have seed nodes.
    sim.split(|node| (node % 2) as u8);
    sim.run_for(time)?;
    sim.heal();
    settle(sim, HEAL_MAX)
}

fn cut_off<G: Gossiper>(sim: &mut MembershipSim<G>, alone: u32, time: Duration) -> ScenarioResult {
    sim.split(|node| u8::from(node == alone));
    sim.run_for(time)?;
    let gives_up = |node: &u32| sim.belief(alone, *node) == Belief::Dead;
    if let Some(node) = (0..sim.nodes()).find(gives_up)
        && sim.checks.promises.bounds
    {
        let what = format!("the isolated n{alone:04} declares n{node:04} dead");
        return Err(sim.violation_of("M7", what, &[alone]));
    }
    sim.heal();
    settle(sim, HEAL_MAX)
}

fn stalls<G: Gossiper>(
    sim: &mut MembershipSim<G>,
    nodes: &[u32],
    how: Stall,
    time: Duration,
) -> ScenarioResult {
    let end = sim.now() + STALLS_TIME;
    while sim.now() < end {
        for node in nodes {
            sim.stall(*node, how, time);
        }
        let left = end.since(sim.now());
        sim.run_for((time + STALLS_RUN).min(left))?;
    }
    Ok(Figures::default())
}

fn islands<G: Gossiper>(sim: &mut MembershipSim<G>, nodes: u32) -> ScenarioResult {
    sim.add(nodes, 0);
    sim.split(|node| if node == 0 { 2 } else { (node % 2) as u8 });
    for node in 0..nodes {
        // Each group has a seed node of its own, and all nodes know node 0.
        sim.start(node, &[0, 1 + (node + 1) % 2]);
    }
    sim.run_for(Duration::from_secs(60))?;
    sim.heal();
    settle(sim, HEAL_MAX)
}

fn storm<G: Gossiper>(sim: &mut MembershipSim<G>, time: Duration, rng: &mut Rng) -> ScenarioResult {
    let calm = sim.links;
    sim.set_links(Links {
        loss: 100_000,
        held_up: 50_000,
        held_up_max: Duration::from_millis(400),
        replays: 10_000,
        ..calm
    });
    let end = sim.now() + time;
    while sim.now() < end {
        sim.run_for(rng.duration(Duration::ZERO, Duration::from_secs(2)))?;
        let node = rng.below(u64::from(sim.nodes())) as u32;
        match (sim.runs(node), rng.index(6)) {
            (true, 0 | 1) => sim.crash(node),
            (true, 2) => {
                let how = if rng.index(2) == 0 { Stall::Frozen } else { Stall::Blocked };
                sim.stall(node, how, rng.duration(Duration::ZERO, Duration::from_secs(8)));
            }
            (true, 3) => sim.leave(node),
            (true, 4) => sim.split(|other| u8::from((other ^ node).is_multiple_of(4))),
            (true, _) => sim.heal(),
            (false, moves) => {
                if moves % 2 == 0 && sim.node(node).is_none() {
                    sim.relocate(node);
                }
                sim.start(node, &seeds(sim));
            }
        }
    }
    sim.heal();
    sim.set_links(calm);
    // A node that started while all its seed nodes were down stays alone until its next
    // announcement.
    let start = sim.now();
    let alone_max = Scenario::Islands.bound(sim.nodes());
    while any_is_alone(sim) {
        if sim.now().since(start) >= alone_max {
            return Ok(Figures::default());
        }
        sim.run_for(POLL_INTERVAL)?;
    }
    settle(sim, HEAL_MAX)
}

/// Whether a running node knows no other node.
fn any_is_alone<G: Gossiper>(sim: &MembershipSim<G>) -> bool {
    let knows = |node: u32, other: u32| other != node && sim.belief(node, other) != Belief::Unknown;
    let is_alone = |node: &u32| !(0..sim.nodes()).any(|other| knows(*node, other));
    (0..sim.nodes()).filter(|node| sim.runs(*node)).any(|node| is_alone(&node))
}

fn two_clusters<G: Gossiper>(sim: &mut MembershipSim<G>, nodes: u32) -> ScenarioResult {
    sim.add(nodes / 2, 0);
    sim.add(nodes - nodes / 2, 1);
    for node in 0..nodes {
        sim.start(node, &[0, nodes - 1]);
    }
    settle(sim, BOOT_MAX)
}

/// Waits until all beliefs are right and stay right for [`STABLE_FOR`].
fn settle<G: Gossiper>(sim: &mut MembershipSim<G>, within: Duration) -> ScenarioResult {
    let start = sim.now();
    let mut settled = None;
    while settled.is_none() && sim.now().since(start) < within {
        let left = within.saturating_sub(sim.now().since(start));
        if sim.run_while(left, |sim| sim.wrong_beliefs() > 0)? {
            let at = sim.now();
            if !sim.run_while(STABLE_FOR, |sim| sim.wrong_beliefs() == 0)? {
                settled = Some(at.since(start));
            }
        }
    }
    Ok(Figures { settled, ..Figures::default() })
}

/// The first time for each pair, from the belief changes about watched nodes.
fn detection_times(belief_changes: Vec<BeliefChange>, start: Instant) -> Figures {
    let mut figures = Figures::default();
    let first = |wanted: fn(Belief) -> bool| {
        let wanted = belief_changes.iter().filter(|change| wanted(change.belief));
        let mut all: Vec<_> = wanted.map(|s| (s.observer, s.about, s.at)).collect();
        all.sort_unstable();
        all.dedup_by_key(|(observer, about, _)| (*observer, *about));
        let mut times: Vec<_> = all.into_iter().map(|(_, _, at)| at.since(start)).collect();
        times.sort_unstable();
        times
    };
    figures.dead = first(|belief| matches!(belief, Belief::Dead | Belief::Left));
    figures.unreachable =
        first(|belief| matches!(belief, Belief::Unreachable | Belief::Dead | Belief::Left));
    figures.alive = first(|belief| belief == Belief::Alive);
    figures
}

/// Three running nodes.
fn seeds<G: Gossiper>(sim: &MembershipSim<G>) -> Vec<u32> {
    (0..sim.nodes()).filter(|node| sim.runs(*node)).take(3).collect()
}

/// How long a cluster runs before the scenario begins, so that it has measured round-trip times.
const WARM_UP: Duration = Duration::from_secs(10);
/// The time limit for detecting a change.
const NOTICE_MAX: Duration = Duration::from_secs(120);
/// The time limit for a cold start.
const BOOT_MAX: Duration = Duration::from_secs(300);
/// The time limit for recovery after a partition.
const HEAL_MAX: Duration = Duration::from_secs(300);
/// How long all beliefs must stay right.
const STABLE_FOR: Duration = Duration::from_secs(2);
/// How often expensive conditions are evaluated.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const STALLS_TIME: Duration = Duration::from_secs(120);
const STALLS_RUN: Duration = Duration::from_millis(500);
