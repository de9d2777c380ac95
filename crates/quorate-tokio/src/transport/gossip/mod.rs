//! Gossip packets: small messages to an address that may be lost, sealed if there is a keyring.
//! They travel in UDP datagrams, or over TCP streams in networks that drop UDP.

pub(crate) mod packets;
pub(crate) mod tcp_streams;
pub(crate) mod udp;
