//! Bounded model checking: explores every reachable state of a few nodes with the shipped
//! protocols.
//!
//! In an election each node is a shipped [`Voter`](quorate_election::Voter). In the replication it is
//! the shipped [`Consensus`](quorate_replication::Consensus) of a voter and a log, as in
//! `NodeMachine`. Their environment is as hostile as the bounds permit:
//!
//! - **Messages** arrive in any order, late, twice or never ([`Delivery`]). Equal messages in
//!   flight between two nodes count as one.
//! - **Disks** sync records in order, after any delay. A crash keeps any prefix of the unsynced
//!   records.
//! - **Crashes** happen between two steps, and between any two effects of a step.
//! - **Clocks** of different nodes are independent ([`Pace`]).
//! - **Symmetry**: states that differ only in the names of the nodes are explored once.
//!
//! Not covered: anything beyond the [`Bounds`]; snapshots, reads and configuration changes; several
//! inputs before one flush of the log. In the replication also: crashes during an election, and
//! candidates that ask more than one voter. A random timeout has one value instead of all possible
//! ones; with [`Pace::Leaps`] that makes no difference.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-sim-models = { path = "../quorate/crates/quorate-sim-models" }
//! ```
//!
//! ```
//! use quorate_sim_models::{Bounds, Scope, exhaust};
//!
//! fn main() {
//!     let bounds = Bounds { terms: 1, ..Bounds::small(Scope::Election) };
//!     let report = exhaust(Scope::Election, bounds, |_| ());
//!     assert!(report.found.complete, "{report}");
//! }
//! ```

mod election;
mod election_node;
mod in_flight;
mod node_step;
mod replication;
mod replication_node;
mod symmetry;

use std::fmt;

use quorate_core::NodeId;
use quorate_sim_engine::exhaust::{Counts, Exploration, Limits, explore};

use self::election::Election;
use self::node_step::{NodeEvent, NodeStep};
use self::replication::Replication;

/// The part of the protocols to explore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Elections: only voters.
    Election,
    /// Replication: logs with their voters.
    Replication,
}

/// How the network delivers messages. The order is always arbitrary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// Each message may arrive at any later time, any number of times, or never.
    Lasting,
    /// Each message arrives at most once, except for a limited number of losses and duplicates.
    Counted {
        /// How many messages are lost.
        losses: u8,
        /// How many messages arrive twice.
        duplicates: u8,
    },
}

/// How the clock of a node moves between two events. Each node has its own clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// The clock stands still or leaps past every deadline. So each timeout may fire at any moment.
    Leaps,
    /// The clock may also move to the next deadline only, so that some timeouts are over and others
    /// are not.
    Steps,
}

/// The bounds of the exploration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// The number of nodes, at most 5.
    pub nodes: u8,
    /// The highest term, at most 5.
    pub terms: u8,
    /// The number of crashes. After each crash the node restarts from its disk.
    pub crashes: u8,
    /// How often a clock moves, over all nodes.
    pub leaps: u8,
    /// How many commands clients propose. Elections have none.
    pub proposals: u8,
    /// How often, per term, a leader may start over with a peer that has an unexpected log.
    pub attempts: u8,
    /// How the network delivers messages.
    pub post: Delivery,
    /// How clocks move.
    pub pace: Pace,
    /// See [`quorate_election::Config::pre_vote`].
    pub pre_vote: bool,
    /// See [`quorate_election::Config::check_quorum`].
    pub check_quorum: bool,
    /// The limits of the exploration, in states and depth.
    pub limits: Limits,
}

impl Bounds {
    /// Bounds for a test of a few seconds: one crash, and in the replication only the entry with
    /// which each leader begins.
    #[must_use]
    pub const fn small(scope: Scope) -> Self {
        match scope {
            Scope::Election => Self {
                nodes: 3,
                terms: 2,
                leaps: 2,
                proposals: 0,
                attempts: 0,
                crashes: 1,
                post: Delivery::Lasting,
                pace: Pace::Leaps,
                pre_vote: false,
                check_quorum: false,
                limits: Limits { states_max: 3_000_000, depth_max: u32::MAX },
            },
            Scope::Replication => Self { leaps: 0, attempts: 1, ..Self::small(Scope::Election) },
        }
    }

    /// Bounds for one to three minutes and a gigabyte of memory: one event more than in the small
    /// ones.
    #[must_use]
    pub const fn large(scope: Scope) -> Self {
        let small = Self::small(scope);
        let limits = Limits { states_max: 40_000_000, depth_max: u32::MAX };
        match scope {
            Scope::Election => Self { leaps: 3, limits, ..small },
            Scope::Replication => Self { proposals: 1, attempts: 0, limits, ..small },
        }
    }
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { nodes, terms, leaps, crashes, proposals, attempts, post, .. } = self;
        write!(f, "{nodes} nodes, {terms} term(s), {crashes} crash(es), {leaps} leap(s)")?;
        if *proposals > 0 {
            write!(f, ", {proposals} command(s)")?;
        }
        if *attempts > 0 {
            write!(f, ", {attempts} attempt(s)")?;
        }
        match post {
            Delivery::Lasting => f.write_str(", any loss and replay")?,
            Delivery::Counted { losses, duplicates } => {
                write!(f, ", {losses} loss(es), {duplicates} duplicate(s)")?;
            }
        }
        let safeguards = [(self.pre_vote, "pre-vote"), (self.check_quorum, "check-quorum")];
        for (_, name) in safeguards.iter().filter(|(is_on, _)| *is_on) {
            write!(f, ", {name}")?;
        }
        Ok(())
    }
}

/// The result of [`exhaust`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExhaustReport {
    /// The explored part of the protocols.
    pub scope: Scope,
    /// The bounds.
    pub bounds: Bounds,
    /// The number of states, and the violation if there was one.
    pub found: Exploration,
}

impl fmt::Display for ExhaustReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.scope {
            Scope::Election => "election",
            Scope::Replication => "replication",
        };
        write!(f, "{name} ({}): {}", self.bounds, self.found)
    }
}

/// Explores every state of `scope` within `bounds`. Calls `progress` once per depth.
///
/// # Panics
///
/// If `bounds` has more than 5 nodes or terms, or no node.
pub fn exhaust(scope: Scope, bounds: Bounds, progress: impl FnMut(&Counts)) -> ExhaustReport {
    let fits = (1..=NODES_MAX).contains(&usize::from(bounds.nodes))
        && usize::from(bounds.terms) < TERMS_MAX;
    assert!(fits, "the bounds exceed 5 nodes or 5 terms, or have no node: {bounds}");
    let found = match scope {
        Scope::Election => explore(&mut Election::new(bounds), bounds.limits, progress),
        Scope::Replication => explore(&mut Replication::new(bounds), bounds.limits, progress),
    };
    ExhaustReport { scope, bounds, found }
}

fn ids(nodes: u8) -> Vec<NodeId> {
    let ids = (0..nodes).map(|seat| NodeId::new(&name(seat).to_string()));
    ids.collect::<Result<_, _>>().expect("letters are node ids")
}

/// The letter that names a seat.
fn name(seat: u8) -> char {
    char::from(b'a' + seat)
}

/// The seat that a letter names.
fn seat(id: &NodeId) -> u8 {
    id.as_str().bytes().next().map_or(0, |letter| letter.saturating_sub(b'a'))
}

fn describe_step(seat: u8, node_step: NodeStep, packet: impl Fn(u32) -> String) -> String {
    let name = name(seat);
    let what = |event: NodeEvent| match event {
        NodeEvent::Receive(number) => format!("receives {}", packet(number)),
        other => other.to_string(),
    };
    match node_step {
        NodeStep::Complete(event) => format!("{name} {}", what(event)),
        NodeStep::Interrupted { event, after, kept } => format!(
            "{name} {}, crashes after {after} effect(s) with {kept} unsynced record(s) kept",
            what(event)
        ),
        NodeStep::Crash { kept } => {
            format!("{name} crashes with {kept} unsynced record(s) kept, and restarts")
        }
    }
}

/// The most nodes.
const NODES_MAX: usize = 5;
/// The highest term plus one.
const TERMS_MAX: usize = 6;
