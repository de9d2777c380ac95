//! Turns what the transport receives into inputs of the node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{Clock as _, ClusterId};
use quorate_machine::NodeInput;
use quorate_membership::{Channel, Packet};
use quorate_tokio::{BootClock, Joinable, MemoryPermit, TransportEvent, WithPermit, decode_packet};
use quorate_wire::Refusal;
use tokio::sync::mpsc;

use crate::runtime::clients;
use crate::runtime::error::StopReason;
use crate::runtime::inner::Inner;

/// Converts transport events to inputs of the node.
pub(super) async fn listen(
    mut events: mpsc::Receiver<TransportEvent>,
    inputs: mpsc::Sender<WithPermit<NodeInput>>,
    inner: Arc<Inner>,
    failed: mpsc::Sender<StopReason>,
) {
    let mut warned_at = BTreeMap::new();
    loop {
        let event = tokio::select! {
            biased;
            event = events.recv() => event,
            // The node has ended, although the transport may still be in use.
            () = inputs.closed() => return,
        };
        let Some(event) = event else { return };
        #[cfg(feature = "multi-master")]
        let event = match &inner.merged {
            Some(data) => match data.hear(event) {
                Some(event) => event,
                None => continue,
            },
            None => event,
        };
        let mut held = MemoryPermit::default();
        let input = match event {
            TransportEvent::Message { from, disk, bytes, room } => {
                match quorate_wire::decode(&bytes) {
                    Ok(message) => {
                        let transport = inner.network.transport();
                        if inner
                            .dry_runs
                            .as_ref()
                            .is_some_and(|runs| runs.handle(transport, &from, &message))
                        {
                            continue;
                        }
                        held = room;
                        NodeInput::Message { from, disk, message }
                    }
                    Err(error) => {
                        inner.network.count_undecodable();
                        tracing::debug!(%error, %from, "could not decode a message");
                        continue;
                    }
                }
            }
            TransportEvent::Client(client) => {
                tokio::spawn(clients::serve(inner.clone(), client));
                continue;
            }
            TransportEvent::Datagram { from, bytes } => {
                let Some(input) = packet(&inner, from, Channel::Datagram, &bytes) else { continue };
                input
            }
            TransportEvent::StreamPacket { from, bytes } => {
                let Some(input) = packet(&inner, from, Channel::Stream, &bytes) else { continue };
                input
            }
            TransportEvent::DuplicateOfUs { address, boot } => {
                tracing::error!(%address, boot = boot.0, "refused another process with this node \
                    id");
                continue;
            }
            TransportEvent::StreamRefused { address } => {
                NodeInput::Gossip(quorate_membership::Input::Refused { address })
            }
            TransportEvent::Rejected { from, why } => {
                tracing::debug!(%from, why, "refused");
                if why == "client_overloaded" {
                    let text = "clients are refused because too many are connected: share one `Client` in each \
                                process, or check the open-file limit";
                    inner.symptoms.incident("clients", text, WARN_EVERY);
                }
                let now = BootClock.now();
                let Some(cause) = wrong_setting(why) else { continue };
                inner.symptoms.refusals().note(
                    why,
                    None,
                    format!("{cause} (seen from {from})"),
                    now,
                );
                if warned_at.get(why).is_none_or(|at| now.since(*at) >= WARN_EVERY) {
                    warned_at.insert(why, now);
                    tracing::warn!(%from, why, "{cause}");
                }
                continue;
            }
            TransportEvent::Connected { peer, disk, .. } => {
                inner.symptoms.refusals().forget(&peer);
                inner.dry_runs.iter().for_each(|runs| runs.forget(&peer));
                NodeInput::PeerConnected { peer, disk }
            }
            TransportEvent::Lost { peer, refused } => {
                inner.dry_runs.iter().for_each(|runs| runs.forget(&peer));
                NodeInput::PeerLost { peer, refused }
            }
            TransportEvent::Refused { peer, address, refusal: Refusal::Itself } => {
                let text =
                    format!("the last known address of {peer}, {address}, leads to this node");
                tracing::info!("{text}");
                inner.symptoms.refusals().note("refused", Some(&peer), text, BootClock.now());
                continue;
            }
            TransportEvent::Refused { peer, refusal, .. } => {
                tracing::warn!(%peer, %refusal, "a peer refused this node");
                let text = format!("{peer} refused this node: {refusal}");
                inner.symptoms.refusals().note("refused", Some(&peer), text, BootClock.now());
                if matches!(refusal, Refusal::DuplicateId { .. }) {
                    // The other process came first, or has replaced this one. An error means that
                    // the node stops already.
                    let _ = failed.try_send(StopReason::DuplicateId(refusal.to_string()));
                }
                continue;
            }
            _ => continue,
        };
        if inputs.send(WithPermit::new(input, held)).await.is_err() {
            return;
        }
    }
}

/// The setting that is probably wrong if another node was refused for the reason `why`.
fn wrong_setting(why: &str) -> Option<&'static str> {
    Some(match why {
        "plain" | "unknown_key" | "forged" => {
            "the keyring cannot decrypt this gossip: if it is from a node of this cluster, correct \
             its keys or its cluster.name"
        }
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
    if let Some(version) = bytes.first().copied().filter(|version| *version != Packet::VERSION) {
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
    match inner.network.transport().joinable() {
        Joinable::Any => true,
        Joinable::Only(cluster) => packet.is_from(cluster) || packet.is_from(ClusterId::NONE),
        Joinable::Nothing => packet.is_from(ClusterId::NONE),
    }
}

/// How often gossip with unknown keys is logged; any host can send it.
const WARN_EVERY: Duration = Duration::from_secs(60);
