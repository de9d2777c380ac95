//! [`Tally`]: the counters of a membership simulation.

use std::ops::Sub;

/// Counters over all nodes since the start. They never decrease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Tally {
    /// Events: received packets and wakes.
    pub events: u64,
    /// Packets sent.
    pub packets: u64,
    /// Bytes sent, without network headers.
    pub bytes: u64,
    /// Packets sent on connections, also counted in [`Self::packets`].
    pub streams: u64,
    /// Packets that were lost, dropped by a partition, or sent to a stopped node.
    pub lost: u64,
    /// Packets dropped because the buffer of a stalled node was full.
    pub overflowed: u64,
    /// Received packets that could not be decoded.
    pub refused: u64,
    /// How often a node declared a running node dead.
    pub false_deaths: u64,
    /// As [`Self::false_deaths`], without cases in which a stall or partition is to blame.
    pub healthy_deaths: u64,
    /// How often a node suspected a running node.
    pub false_alarms: u64,
    /// How often a node declared a stopped node dead.
    pub true_deaths: u64,
    /// How often a healthy node had to take a new identity to be accepted.
    pub renamed: u64,
    /// The processing time of all nodes, if a benchmark measures it; otherwise zero.
    pub busy_nanos: u64,
    /// The number of measured calls.
    pub calls: u64,
    /// The summed running time of all nodes, in nanoseconds.
    pub node_nanos: u128,
}

impl Tally {
    /// The summed running time of all nodes, in seconds.
    #[must_use]
    pub const fn node_seconds(&self) -> f64 {
        self.node_nanos as f64 / 1e9
    }

    /// Converts `count` into a rate per hour of one node.
    #[must_use]
    pub const fn per_node_hour(&self, count: u64) -> f64 {
        count as f64 * 3_600.0 / self.node_seconds()
    }

    /// Bytes sent per second and node.
    #[must_use]
    pub const fn bytes_per_node_second(&self) -> f64 {
        self.bytes as f64 / self.node_seconds()
    }
}

impl Sub for Tally {
    type Output = Self;

    /// The difference between two points in time.
    fn sub(self, before: Self) -> Self {
        Self {
            events: self.events - before.events,
            packets: self.packets - before.packets,
            bytes: self.bytes - before.bytes,
            streams: self.streams - before.streams,
            lost: self.lost - before.lost,
            overflowed: self.overflowed - before.overflowed,
            refused: self.refused - before.refused,
            false_deaths: self.false_deaths - before.false_deaths,
            healthy_deaths: self.healthy_deaths - before.healthy_deaths,
            false_alarms: self.false_alarms - before.false_alarms,
            true_deaths: self.true_deaths - before.true_deaths,
            renamed: self.renamed - before.renamed,
            busy_nanos: self.busy_nanos - before.busy_nanos,
            calls: self.calls - before.calls,
            node_nanos: self.node_nanos - before.node_nanos,
        }
    }
}
