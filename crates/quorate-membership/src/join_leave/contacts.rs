//! Contacts: addresses from a discovery service, at which other nodes may run.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::node::{Node, Route};

/// The announcements to contacts. The addresses themselves are not kept.
#[derive(Debug, Default)]
pub(crate) struct Contacts {
    rounds: u32,
    /// The sequence number of the last round.
    seq: Option<u32>,
}

impl Contacts {
    /// Announces this node to the addresses at which it knows no live member.
    pub(crate) fn announce(&mut self, addresses: Vec<SocketAddr>, node: &mut Node) {
        let live = node.view.iter().filter(|(_, peer)| peer.state.is_live());
        let known: BTreeSet<SocketAddr> =
            live.flat_map(|(_, peer)| node.names.addresses(&peer.info.address)).collect();
        self.rounds = self.rounds.wrapping_add(1);
        let seq = node.seq();
        let channel = node.config().channel_for(self.rounds);
        self.seq = Some(seq);
        let unknown = addresses.into_iter().filter(|address| !known.contains(address));
        for address in unknown.take(ROUND_MAX) {
            node.announce(Route { address, channel }, seq);
        }
    }

    /// Whether `seq` is the last announcement to the contacts.
    pub(crate) fn asked(&self, seq: u32) -> bool {
        self.seq == Some(seq)
    }
}

/// Twice the number of members that a cluster can have.
const ROUND_MAX: usize = 128;
