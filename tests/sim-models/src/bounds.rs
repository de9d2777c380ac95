//! [`Bounds`]: how many nodes, terms, crashes and other events the model checker explores.

use std::fmt;

use quorate_sim_engine::exhaust::Limits;

/// The maximum number of nodes.
pub(crate) const NODES_MAX: usize = 5;
/// The highest term plus one.
pub(crate) const TERMS_MAX: usize = 6;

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
