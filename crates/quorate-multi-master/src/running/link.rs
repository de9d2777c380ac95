//! [`Link`]: passes messages and connection events from the network to a master, with backpressure from the disk.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use quorate_core::NodeId;
use quorate_tokio::{MemoryPermit, PeerEvent, PeerEvents, WithPermit, decode};
use tokio::sync::mpsc;

use super::error::End;
use super::handle::Shared;
use crate::io::Input;
use crate::message::{Body, Message};

/// Passes the events of the network to a master.
///
/// A message is lost if too many changes wait for the disk. The masters notice that and exchange
/// their data again.
pub struct Link {
    shared: Weak<Shared>,
    inputs: mpsc::Sender<WithPermit<Input>>,
    failed: mpsc::Sender<End>,
}

impl Link {
    pub(super) fn new(
        shared: &Arc<Shared>,
        inputs: mpsc::Sender<WithPermit<Input>>,
        failed: mpsc::Sender<End>,
    ) -> Self {
        Self { shared: Arc::downgrade(shared), inputs, failed }
    }

    /// The list of all masters, including this one. It may change at any time.
    pub async fn masters(&self, masters: BTreeSet<NodeId>) {
        self.pass(Input::Masters(masters).into()).await;
    }

    /// This master was removed from the list: it rejects writes until it receives a new list.
    pub async fn removed(&self) {
        self.pass(Input::Removed.into()).await;
    }

    /// A connection to `peer` was made: from now on messages can be sent to it.
    pub async fn connected(&self, peer: NodeId) {
        self.pass(Input::Connected(peer).into()).await;
    }

    /// The connection to `peer` was lost.
    pub async fn lost(&self, peer: NodeId) {
        self.pass(Input::Lost(peer).into()).await;
    }

    /// A message arrived. `room` is released when the master has processed the message.
    pub async fn received(&self, from: NodeId, bytes: &[u8], room: MemoryPermit) {
        if let Some(input) = self.read(from, bytes, room) {
            self.pass(input).await;
        }
    }

    fn read(&self, from: NodeId, bytes: &[u8], room: MemoryPermit) -> Option<WithPermit<Input>> {
        match decode(bytes) {
            Ok(message) => self.accept(from, message, room),
            Err(error) => {
                tracing::debug!(%error, %from, "a message could not be decoded");
                None
            }
        }
    }

    /// The input for a message; `None` if too many changes wait for the disk.
    fn accept(
        &self,
        from: NodeId,
        message: Message,
        room: MemoryPermit,
    ) -> Option<WithPermit<Input>> {
        let shared = self.shared.upgrade()?;
        if let Message::Numbered { body: Body::Write(_, cell), .. } = &message {
            shared.warn_if_ahead(&from, cell.stamp());
        }
        let has_room = shared.backlog.load(Ordering::Relaxed) <= BACKLOG_MAX;
        has_room.then(|| WithPermit::new(Input::Received { from, message }, room))
    }

    /// Like [`received`](Self::received), but never waits: a busy master drops the message.
    pub fn offer(&self, from: NodeId, bytes: &[u8], room: MemoryPermit) {
        if let Some(input) = self.read(from, bytes, room) {
            // An error means that the master is busy or has ended.
            let _ = self.inputs.try_send(input);
        }
    }

    async fn pass(&self, input: WithPermit<Input>) {
        // An error means that the master has ended.
        let _ = self.inputs.send(input).await;
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").finish_non_exhaustive()
    }
}

/// Forwards the events of the master's own transport.
pub(super) async fn listen(mut events: PeerEvents<Message>, link: Link) {
    loop {
        let event = tokio::select! {
            biased;
            event = events.next() => event,
            () = link.inputs.closed() => None,
        };
        match event {
            None => return,
            Some(PeerEvent::Message { from, message, room, .. }) => {
                if let Some(input) = link.accept(from, message, room) {
                    link.pass(input).await;
                }
            }
            Some(PeerEvent::Connected(peer)) => link.connected(peer).await,
            Some(PeerEvent::Lost { peer, .. }) => link.lost(peer).await,
            Some(PeerEvent::DuplicateId) => {
                // An error means that the master is ending already.
                let _ = link.failed.try_send(End::DuplicateId);
            }
        }
    }
}

/// The size of the changes waiting for the disk above which messages are dropped, in bytes.
const BACKLOG_MAX: u64 = 64 << 20;
