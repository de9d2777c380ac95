//! The belief of every node about every other node, and how many beliefs are wrong.

use std::collections::BTreeMap;

use quorate_core::Instant;

use crate::gossiper::Belief;

/// A change of belief about a watched node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BeliefChange {
    /// When the belief changed.
    pub at: Instant,
    /// The node whose belief changed.
    pub observer: u32,
    /// The node that the belief is about.
    pub about: u32,
    /// The new belief.
    pub belief: Belief,
}

/// One byte for each pair of nodes, with counts of wrong beliefs.
#[derive(Debug, Default)]
pub(crate) struct Beliefs {
    /// For each node, its belief about each other node.
    rows: Vec<Vec<Belief>>,
    /// Whether the process of each node runs. Beliefs of stopped nodes do not count.
    runs: Vec<bool>,
    /// The cluster of each node.
    clusters: Vec<u8>,
    /// Invariant: the number of wrong beliefs of running nodes about nodes of their own cluster.
    wrong_beliefs: u64,
    /// Invariant: for each node, how many running nodes are wrong about it.
    wrong_beliefs_about: Vec<u32>,
    watched: Vec<bool>,
    pub(crate) belief_changes: Vec<BeliefChange>,
    /// For each running node that was declared dead, how often.
    pub(crate) live_declared_dead: BTreeMap<u32, u64>,
}

impl Beliefs {
    /// Adds nodes that do not run yet. O(nodes).
    pub(crate) fn add(&mut self, count: usize, cluster: u8) {
        let total = self.rows.len() + count;
        for row in &mut self.rows {
            row.resize(total, Belief::Unknown);
        }
        self.rows.resize_with(total, || vec![Belief::Unknown; total]);
        self.runs.resize(total, false);
        self.clusters.resize(total, cluster);
        self.wrong_beliefs_about.resize(total, 0);
        self.watched.resize(total, false);
    }

    /// Marks new nodes as running and known to each other. O(nodes^2), but fast.
    pub(crate) fn introduce(&mut self, nodes: std::ops::Range<u32>) {
        let range = nodes.start as usize..nodes.end as usize;
        for node in range.clone() {
            self.rows[node][range.clone()].fill(Belief::Alive);
            self.rows[node][node] = Belief::Unknown;
            self.runs[node] = true;
        }
    }

    pub(crate) fn belief(&self, observer: u32, about: u32) -> Belief {
        self.rows[observer as usize][about as usize]
    }

    pub(crate) fn runs(&self, node: u32) -> bool {
        self.runs[node as usize]
    }

    pub(crate) fn cluster(&self, node: u32) -> u8 {
        self.clusters[node as usize]
    }

    pub(crate) const fn wrong_beliefs(&self) -> u64 {
        self.wrong_beliefs
    }

    pub(crate) fn wrong_beliefs_about(&self, node: u32) -> u32 {
        self.wrong_beliefs_about[node as usize]
    }

    pub(crate) fn watch(&mut self, node: u32) {
        self.watched[node as usize] = true;
    }

    /// Marks a process as started or stopped. A new process has no beliefs. O(nodes).
    pub(crate) fn set_runs(&mut self, node: u32, runs: bool) {
        for other in 0..self.rows.len() as u32 {
            self.uncount(other, node);
            if other != node {
                self.uncount(node, other);
            }
        }
        self.runs[node as usize] = runs;
        if runs {
            self.rows[node as usize].fill(Belief::Unknown);
        }
        for other in 0..self.rows.len() as u32 {
            self.count(other, node);
            if other != node {
                self.count(node, other);
            }
        }
    }

    /// Stores the belief of `observer` about `about` and returns the previous belief.
    pub(crate) fn learn(
        &mut self,
        at: Instant,
        observer: u32,
        about: u32,
        belief: Belief,
    ) -> Belief {
        self.uncount(observer, about);
        let place = &mut self.rows[observer as usize][about as usize];
        let before = std::mem::replace(place, belief);
        self.count(observer, about);
        if self.watched[about as usize] && before != belief {
            self.belief_changes.push(BeliefChange { at, observer, about, belief });
        }
        before
    }

    fn is_wrong(&self, observer: u32, about: u32) -> bool {
        let o = observer as usize;
        let a = about as usize;
        if o == a || !self.runs[o] || self.clusters[o] != self.clusters[a] {
            return false;
        }
        let belief = self.rows[o][a];
        if self.runs[a] { belief != Belief::Alive } else { belief.is_live() }
    }

    fn count(&mut self, observer: u32, about: u32) {
        let wrong = self.is_wrong(observer, about);
        self.wrong_beliefs += u64::from(wrong);
        self.wrong_beliefs_about[about as usize] += u32::from(wrong);
    }

    fn uncount(&mut self, observer: u32, about: u32) {
        let wrong = self.is_wrong(observer, about);
        self.wrong_beliefs -= u64::from(wrong);
        self.wrong_beliefs_about[about as usize] -= u32::from(wrong);
    }
}
