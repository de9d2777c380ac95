//! The wire format of the gossip protocol: packets, the membership updates that they carry, and their sizes and hashes.
//! Nodes of different releases must agree on all of it.

pub(crate) mod fixed_width;
pub(crate) mod hash;
pub(crate) mod packet;
pub(crate) mod protocol_version;
pub(crate) mod tags;
pub(crate) mod update;
