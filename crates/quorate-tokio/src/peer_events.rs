//! [`PeerEvents`]: the events of a transport, for a protocol with messages of one type.

use std::marker::PhantomData;

use quorate_core::{DiskId, NodeId};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

use crate::transport::{MemoryPermit, TransportEvent};
use quorate_wire::{Refusal, decode};

/// An event of a peer.
#[derive(Debug)]
pub enum PeerEvent<M> {
    /// A message arrived.
    Message {
        /// The sender, from its handshake.
        from: NodeId,
        /// The disk of the sender.
        disk: DiskId,
        /// The message.
        message: M,
        /// The message's share of the receive memory.
        room: MemoryPermit,
    },
    /// The connection to this peer is open.
    Connected(NodeId),
    /// The connection to a peer was lost or could not be made.
    Lost {
        /// The peer.
        peer: NodeId,
        /// Whether the peer's process has ended: see [`TransportEvent::Lost`].
        refused: bool,
    },
    /// Another process runs with the id of this node, so this process must stop.
    DuplicateId,
}

/// The events of a transport. Invalid messages and refused connections are logged.
#[derive(Debug)]
pub struct PeerEvents<M> {
    events: mpsc::Receiver<TransportEvent>,
    _message: PhantomData<fn() -> M>,
}

impl<M: DeserializeOwned> PeerEvents<M> {
    /// Reads the `events` of a [`Transport`](crate::Transport).
    #[must_use]
    pub const fn new(events: mpsc::Receiver<TransportEvent>) -> Self {
        Self { events, _message: PhantomData }
    }

    /// Waits for the next event; `None` once the transport is closed. Cancel safe.
    pub async fn next(&mut self) -> Option<PeerEvent<M>> {
        loop {
            match self.events.recv().await? {
                TransportEvent::Message { from, disk, bytes, room } => match decode(&bytes) {
                    Ok(message) => return Some(PeerEvent::Message { from, disk, message, room }),
                    Err(error) => {
                        tracing::debug!(%error, %from, "a message could not be decoded");
                    }
                },
                TransportEvent::Connected { peer, .. } => return Some(PeerEvent::Connected(peer)),
                TransportEvent::Lost { peer, refused } => {
                    return Some(PeerEvent::Lost { peer, refused });
                }
                TransportEvent::Refused {
                    peer, refusal: Refusal::ForeignCluster { .. }, ..
                } => {
                    report_other_cluster(&peer);
                }
                TransportEvent::Refused { peer, refusal, .. } => {
                    tracing::warn!(%peer, %refusal, "a peer refused this node");
                    if matches!(refusal, Refusal::DuplicateId { .. }) {
                        return Some(PeerEvent::DuplicateId);
                    }
                }
                _ => {}
            }
        }
    }
}

/// Replaces the text of the refusal, which advises an empty data directory although this member may have the data.
fn report_other_cluster(peer: &NodeId) {
    tracing::error!(
        %peer,
        "this member and its peer belong to different clusters of the same name, which never merge. Decide which one to \
         keep, and add the machines of the other to it as new members"
    );
}
