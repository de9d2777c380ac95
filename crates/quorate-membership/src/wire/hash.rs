//! The hash functions whose results appear in packets. They must be the same in all releases.

use quorate_core::{ClusterId, NodeId};

/// A hash of a text, the same in all versions: FNV-1a, 64 bit, followed by [`mix`].
pub(crate) fn text_hash(text: &str) -> u64 {
    mix(text.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    }))
}

/// The short hash by which a ping names its target.
pub(crate) fn short_hash(id: &NodeId) -> u32 {
    (text_hash(id.as_str()) >> 32) as u32
}

/// The cluster hash of a node that has no cluster yet.
pub(crate) const NO_CLUSTER: u32 = 0;

/// The cluster hash for the packet header; [`NO_CLUSTER`] only for [`ClusterId::NONE`].
pub(crate) fn cluster_hash_of(cluster: ClusterId) -> u32 {
    if cluster == ClusterId::NONE {
        return NO_CLUSTER;
    }
    let folded = mix((cluster.0 >> 64) as u64) ^ cluster.0 as u64;
    ((mix(folded) >> 32) as u32).max(1)
}

/// The finaliser of splitmix64.
pub(crate) const fn mix(value: u64) -> u64 {
    let z = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
