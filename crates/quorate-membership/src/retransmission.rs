//! How often an update is retransmitted, and how many gossip rounds it needs to reach the whole cluster.

/// How often each node sends an update, with `live` members: logarithmic in the cluster size. Even
/// if a quarter of all packets is lost, all but one node in a thousand receive the update (Das et
/// al. 2002, section 4.1). The others notice the difference by their view hash.
pub(crate) fn transmit_limit(live: usize) -> u32 {
    (log2(live + 1) + MARGIN).max(TRANSMITS_MIN)
}

/// The number of gossip rounds until an update has reached all `live` members, with a fanout of
/// three.
pub(crate) const fn rounds(live: usize) -> u32 {
    log2(live + 1).div_ceil(2) + MARGIN
}

/// Rounded up.
const fn log2(value: usize) -> u32 {
    value.next_power_of_two().trailing_zeros()
}

/// Added to the logarithm, to make up for lost and duplicate packets.
const MARGIN: u32 = 3;

/// The minimum. In a small cluster few other nodes could repeat a lost update.
const TRANSMITS_MIN: u32 = 9;
