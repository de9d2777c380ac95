//! Turns what the transport receives into inputs of the node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{Clock as _, ClusterId, Instant, NodeId};
use quorate_machine::{NodeInput, PeerMessage};
use quorate_membership::{Channel, Packet};
use quorate_status::Problem;
use quorate_tokio::internal::OLDER_RELEASE;
use quorate_tokio::internal::{Joinable, joinable_of};
use quorate_tokio::{BootClock, MemoryPermit, TransportEvent, WithPermit, decode_packet};
use quorate_wire::Refusal;
use quorate_wire::TOO_OLD;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::runtime::clients;
use crate::runtime::error::StopReason;
use crate::runtime::inner::Inner;
use crate::runtime::link::serve_poll;

/// Converts transport events to inputs of the node.
pub(super) async fn listen(
    mut events: mpsc::Receiver<TransportEvent>,
    inputs: mpsc::Sender<WithPermit<NodeInput>>,
    inner: Arc<Inner>,
    clients: Handle,
    stop_sender: mpsc::Sender<StopReason>,
) {
    let mut listener = Listener { inner, clients, stop_sender, warned_at: BTreeMap::new() };
    loop {
        let event = tokio::select! {
            biased;
            event = events.recv() => event,
            // The node has ended, although the transport may still be in use.
            () = inputs.closed() => return,
        };
        let Some(event) = event else { return };
        let Some(input) = listener.handle(event) else { continue };
        if inputs.send(input).await.is_err() {
            return;
        }
    }
}

struct Listener {
    inner: Arc<Inner>,
    /// The runtime that serves clients.
    clients: Handle,
    /// Stops the node.
    stop_sender: mpsc::Sender<StopReason>,
    /// When each reason for a rejection was last logged.
    warned_at: BTreeMap<&'static str, Instant>,
}

impl Listener {
    /// Returns the input for the node, unless the event is handled here.
    fn handle(&mut self, event: TransportEvent) -> Option<WithPermit<NodeInput>> {
        #[cfg(feature = "multi-master")]
        let event = self.inner.merged.hear(event)?;
        let input = match event {
            TransportEvent::Message { from, disk, bytes, room } => {
                let message = self.peer_message(&from, &bytes)?;
                return Some(WithPermit::new(NodeInput::Message { from, disk, message }, room));
            }
            TransportEvent::Client(client) => {
                self.clients.spawn(clients::serve(self.inner.clone(), client));
                return None;
            }
            TransportEvent::Datagram { from, bytes } => {
                packet(&self.inner, from, Channel::Datagram, &bytes)?
            }
            TransportEvent::StreamPacket { from, bytes } => {
                packet(&self.inner, from, Channel::Stream, &bytes)?
            }
            TransportEvent::DuplicateOfUs { address, boot } => {
                tracing::error!(%address, boot = boot.0, "refused another process with this node \
                    id");
                return None;
            }
            TransportEvent::StreamRefused { address } => {
                NodeInput::Gossip(quorate_membership::Input::Refused { address })
            }
            TransportEvent::Rejected { from, why } => {
                self.note_rejection(from, why);
                return None;
            }
            TransportEvent::Connected { peer, disk, .. } => {
                self.inner.symptoms.refusals().forget(&peer);
                self.forget_build_of(&peer);
                NodeInput::PeerConnected { peer, disk }
            }
            TransportEvent::Lost { peer, refused } => {
                self.forget_build_of(&peer);
                NodeInput::PeerLost { peer, refused }
            }
            TransportEvent::Refused { peer, address, refusal: Refusal::Itself } => {
                let text =
                    format!("the last known address of {peer}, {address}, leads to this node");
                tracing::info!("{text}");
                self.inner.symptoms.refusals().note("refused", Some(&peer), text, BootClock.now());
                return None;
            }
            TransportEvent::Refused { peer, refusal, .. } => {
                self.note_refusal_by(&peer, &refusal);
                return None;
            }
            _ => return None,
        };
        Some(WithPermit::new(input, MemoryPermit::default()))
    }

    /// Decodes the message of a peer. Returns `None` if it is invalid, or if the runtime has handled it.
    fn peer_message(&self, from: &NodeId, bytes: &[u8]) -> Option<PeerMessage> {
        let message = match quorate_wire::decode(bytes) {
            Ok(message) => message,
            Err(error) => {
                self.inner.network.count_undecodable();
                tracing::debug!(%error, %from, "could not decode a message");
                return None;
            }
        };
        if let Some(runs) = &self.inner.dry_runs
            && runs.handle(self.inner.network.transport(), from, &message)
        {
            return None;
        }
        if serve_poll(&self.inner, from, &message) {
            return None;
        }
        Some(message)
    }

    /// A peer whose connection has changed may run another build now.
    fn forget_build_of(&self, peer: &NodeId) {
        if let Some(runs) = &self.inner.dry_runs {
            runs.forget(peer);
        }
    }

    /// Records that this node has rejected a connection or a packet.
    fn note_rejection(&mut self, from: SocketAddr, why: &'static str) {
        tracing::debug!(%from, why, "refused");
        let symptoms = &self.inner.symptoms;
        if why == "client_overloaded" {
            let text = "clients are refused because too many are connected: share one `Client` in each \
                        process, or check the open-file limit";
            symptoms.incident(Problem::TooManyClients, text, WARN_EVERY);
        }
        let now = BootClock.now();
        let cause = match wrong_setting(why) {
            Some(cause) => {
                symptoms.refusals().note(why, None, format!("{cause} (seen from {from})"), now);
                cause
            }
            // A client explains no problem of the cluster.
            None if why == "client_wrong_token" => "refused the token of a client",
            None => return,
        };
        if self.warned_at.get(why).is_none_or(|at| now.since(*at) >= WARN_EVERY) {
            self.warned_at.insert(why, now);
            tracing::warn!(%from, why, "{cause}");
        }
    }

    /// Records that `peer` has refused this node, and stops the node if its ID is taken.
    fn note_refusal_by(&self, peer: &NodeId, refusal: &Refusal) {
        let reason = explain(refusal);
        tracing::warn!(%peer, refusal = %reason, "a peer refused this node");
        let text = format!("{peer} refused this node: {reason}");
        self.inner.symptoms.refusals().note("refused", Some(peer), text, BootClock.now());
        if matches!(refusal, Refusal::DuplicateId { .. }) {
            // The other process came first, or has replaced this one. An error means that the node is
            // already stopping.
            let _ = self.stop_sender.try_send(StopReason::DuplicateId(refusal.to_string()));
        }
    }
}

/// The reason and the fix. Two clusters refuse each other, so being refused doesn't mean that this node is the wrong one.
fn explain(refusal: &Refusal) -> String {
    let Refusal::ForeignCluster { ours, theirs } = refusal else { return refusal.to_string() };
    format!(
        "the refused node belongs to cluster {theirs}, the other node to cluster {ours} of the same name: correct \
         the seeds, or check which cluster has your data before you empty a node of the other one"
    )
}

/// The setting that is probably wrong if another node was refused for the reason `why`.
fn wrong_setting(why: &str) -> Option<&'static str> {
    Some(match why {
        "plain" | "unknown_key" | "forged" => {
            "the keyring cannot decrypt this gossip: if it is from a node of this cluster, correct \
             its keys or its cluster.name"
        }
        OLDER_RELEASE | "client_version" => TOO_OLD,
        "tls" => "the other side uses TLS, and this node does not: set cluster.tls_ca here, too",
        "no_tls" => "the other side does not use TLS: if it is a node, set its cluster.tls_ca",
        "no_certificate" => "refused a node without a certificate: set its cluster.tls_cert",
        "bad_certificate" => {
            "refused the certificate of the other side: it has expired, or was signed by a CA that is not \
             in cluster.tls_ca"
        }
        "certificate_refused" => {
            "the other side refused the certificate of this node: renew cluster.tls_cert, or \
             correct the cluster.tls_ca of the other side"
        }
        _ => return None,
    })
}

/// Decodes a gossip packet; counts it and returns `None` if it is invalid.
fn packet(inner: &Inner, from: SocketAddr, over: Channel, bytes: &[u8]) -> Option<NodeInput> {
    if let Some(&version) = bytes.first()
        && version != Packet::VERSION
    {
        return Some(NodeInput::Gossip(quorate_membership::Input::Unreadable { from, version }));
    }
    match decode_packet::<Packet>(bytes) {
        Ok(packet) if !is_joinable(inner, &packet) => None,
        Ok(packet) => {
            // A node that is in its own list of seeds also hears itself, on the loopback interface.
            if packet.from != inner.me {
                inner.symptoms.gossip().note(over, BootClock.now());
            }
            Some(NodeInput::Packet { from, over, packet })
        }
        Err(error) => {
            inner.network.count_undecodable();
            tracing::debug!(%error, %from, "could not decode a packet");
            None
        }
    }
}

/// Whether this node may join the cluster of the sender. If not, it must not appear in that cluster's gossip.
fn is_joinable(inner: &Inner, packet: &Packet) -> bool {
    match joinable_of(inner.network.transport()) {
        Joinable::Any => true,
        Joinable::Only(cluster) => packet.is_from(cluster) || packet.is_from(ClusterId::NONE),
        Joinable::Nothing => packet.is_from(ClusterId::NONE),
    }
}

/// How often gossip with unknown keys is logged; any host can send it.
const WARN_EVERY: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use quorate_core::ClusterId;

    use super::*;

    #[test]
    fn a_node_that_another_cluster_refuses_is_not_told_to_give_up_its_data() {
        let text = explain(&Refusal::ForeignCluster { ours: ClusterId(1), theirs: ClusterId(2) });
        assert!(text.contains("check which cluster has your data"), "{text}");
    }
}
