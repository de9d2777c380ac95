//! Bounded model checking of quorate's Raft implementation: explores every reachable state of a small cluster.
//!
//! The models run the production code rather than a separate specification. In the election model, each node is a
//! [`Voter`](quorate_election::Voter). In the replication model, it is a [`Consensus`](quorate_replication::Consensus)
//! of a voter and a log, as in `NodeMachine`. This crate tests quorate itself, and `quorate_sim::cluster` re-exports
//! it. To model check a protocol of your own, use `quorate_sim::exhaust`.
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
//!
//! # What is explored
//!
//! The environment is as hostile as the bounds allow:
//!
//! - **Messages** arrive in any order, late, twice or never ([`Delivery`]). Identical messages in flight between two
//!   nodes count as one.
//! - **Disks** sync records in order, after any delay. A crash keeps any prefix of the unsynced records.
//! - **Crashes** happen between two steps, and between any two effects of a step.
//! - **Clocks** on different nodes are independent ([`Pace`]).
//!
//! States that differ only in the names of the nodes are explored once (symmetry reduction).
//!
//! # Out of scope
//!
//! The models don't cover anything beyond the [`Bounds`], nor snapshots, reads, configuration changes, or several
//! inputs before one flush of the log. The replication model also leaves out crashes during an election, and candidates
//! that request votes from more than one voter. A randomised timeout takes one value instead of all possible ones,
//! which makes no difference with [`Pace::Leaps`].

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
    /// Leader election, with voters only.
    Election,
    /// Log replication, with a log and a voter on each node.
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
    /// The clock either stands still or leaps past every deadline, so any timeout may fire at any moment.
    Leaps,
    /// The clock may also advance to just the next deadline, so that some timeouts have expired and others have not.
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
    /// How many times a clock advances, in total across all nodes.
    pub leaps: u8,
    /// How many commands clients propose. The election model has none.
    pub proposals: u8,
    /// How many times per term a leader may restart replication to a peer whose log isn't what it expected.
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
    /// Returns bounds that take a few seconds to explore: one crash and, for replication, only the entry that each
    /// leader appends at the start of its term.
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

    /// Returns bounds with one more event than [`small`](Self::small). They take one to three minutes and a gigabyte
    /// of memory to explore.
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
/// Panics if `bounds` has no nodes, or more than 5 nodes or terms.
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

/// The maximum number of nodes.
const NODES_MAX: usize = 5;
/// The highest term plus one.
const TERMS_MAX: usize = 6;
