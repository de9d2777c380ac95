//! Forwards TCP streams, and pauses them during a partition.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::ClusterId;
use quorate_membership::Packet;
use quorate_wire::{Frame, FrameDecoder, FrameKind, Hello};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::links::{Links, is_cut};
use crate::relay::{Direction, Faults, relay};

/// Accepts streams to `node`, which is bound to `bound`.
pub(super) async fn listen(
    links: Arc<Links>,
    node: String,
    bound: SocketAddr,
    listener: TcpListener,
) {
    let mut streams = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => if let Ok((stream, _)) = accepted {
                let links = Arc::clone(&links);
                let node = node.clone();
                streams.spawn(async move {
                    // An error closes the stream, which both sides notice.
                    let _ = forward(&links, &node, bound, stream).await;
                });
            },
            Some(_) = streams.join_next() => {}
        }
    }
}

/// Forwards a stream until one side closes it, or until a partition lasts too long.
async fn forward(
    links: &Links,
    node: &str,
    bound: SocketAddr,
    mut dialler: TcpStream,
) -> io::Result<()> {
    let mut received = Vec::new();
    let from = identify_sender(&mut dialler, &mut received).await?;
    // The kernel has accepted the connection already. On a real partitioned network the SYN would
    // be lost, repeated after a second, and then given up.
    if links.is_cut(&from, node) {
        tokio::time::sleep(OPEN_AGAIN).await;
        if links.is_cut(&from, node) {
            tokio::time::sleep(OPEN_AGAIN).await;
            return Err(io::ErrorKind::TimedOut.into());
        }
    }
    relay(dialler, &received, bound, Partitions { links, one: &from, other: node }).await
}

/// The name of the connecting node, from its `Hello` or its first gossip packet, and the bytes read
/// so far in `received`. The name is empty for unknown senders and encrypted packets.
async fn identify_sender(dialler: &mut TcpStream, received: &mut Vec<u8>) -> io::Result<String> {
    let mut decoder = FrameDecoder::new(ClusterId::NONE);
    decoder.admit_gossip();
    let mut buffer = [0; 4 << 10];
    loop {
        match decoder.next_frame() {
            Ok(Some(frame)) => return Ok(sender(&frame).unwrap_or_default()),
            Ok(None) => {}
            Err(_) => return Ok(String::new()),
        }
        let read = dialler.read(&mut buffer).await?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        received.extend_from_slice(&buffer[..read]);
        decoder.push(&buffer[..read]);
    }
}

fn sender(frame: &Frame) -> Option<String> {
    match frame.head.kind {
        FrameKind::Hello => Some(frame.read::<Hello>().ok()?.node.to_string()),
        FrameKind::Datagram => {
            let packet: Packet = quorate_wire::decode(&frame.body).ok()?;
            Some(packet.from.to_string())
        }
        _ => None,
    }
}

/// During a partition no data moves. If data waits for longer than [`UNACKNOWLEDGED_MAX`], the
/// stream ends, as with a kernel that gets no acknowledgement.
struct Partitions<'a> {
    links: &'a Links,
    one: &'a str,
    other: &'a str,
}

impl Faults for Partitions<'_> {
    async fn pass(&self, _: Direction, bytes: &mut Vec<u8>) -> io::Result<Duration> {
        let mut cuts = self.links.cuts();
        let healed = cuts.wait_for(|groups| !is_cut(groups, self.one, self.other));
        timeout(UNACKNOWLEDGED_MAX, healed).await?.map_err(io::Error::other)?;
        Ok(self.links.streamed(bytes.len()))
    }
}

/// The time after which a kernel repeats a SYN.
const OPEN_AGAIN: Duration = Duration::from_secs(1);

/// How long data may stay unacknowledged: the value that nodes set with `TCP_USER_TIMEOUT`.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(5);
