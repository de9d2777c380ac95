//! The exchange of messages that runs in every simulator.
//!
//! Each node pings all other nodes at a fixed interval, and answers every ping with a pong. All
//! simulators share the code of the nodes, and add a timer and a socket. The nodes count received
//! messages and expired timers as events.

#[cfg(madsim)]
mod in_madsim;
#[cfg(not(madsim))]
mod in_quorate;
#[cfg(not(madsim))]
mod in_turmoil;

use std::hint::black_box;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::ClusterId;
use quorate_wire::{FrameKind, Versions, decode_frame, encode_frame};
use serde::{Deserialize, Serialize};

#[cfg(madsim)]
pub(crate) use in_madsim::run as in_madsim;
#[cfg(not(madsim))]
pub(crate) use {in_quorate::run as in_quorate, in_turmoil::run as in_turmoil};

/// The number of nodes.
pub(crate) const NODES: u8 = 5;

/// The mean delay of a message.
const LATENCY: Duration = Duration::from_millis(1);

/// The share of lost messages.
const LOSS: f64 = 0.01;

/// The parameters of the exchange.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setting {
    /// The time between two pings to the same node.
    pub(crate) every: Duration,
    /// The number of ping rounds.
    pub(crate) times: u32,
    pub(crate) seed: u64,
}

impl Setting {
    /// The simulated duration, including the answers to the last pings.
    pub(crate) fn duration(&self) -> Duration {
        self.every * self.times + Duration::from_millis(100)
    }
}

/// The event counts of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tally {
    /// Expired timers.
    pub(crate) woken: u64,
    /// Pings sent.
    pub(crate) pings: u64,
    /// Pings received, which is also the number of pongs sent.
    pub(crate) pings_received: u64,
    /// Pongs received.
    pub(crate) pongs_received: u64,
}

impl Tally {
    /// Received messages and expired timers.
    pub(crate) const fn events(&self) -> u64 {
        self.woken + self.pings_received + self.pongs_received
    }

    /// The share of lost messages.
    pub(crate) fn loss(&self) -> f64 {
        let sent = self.pings + self.pings_received;
        let heard = self.pings_received + self.pongs_received;
        1.0 - heard as f64 / sent as f64
    }
}

/// The counters that all nodes of a run share.
#[derive(Debug, Default)]
struct Counters {
    woken: AtomicU64,
    pings: AtomicU64,
    pings_received: AtomicU64,
    pongs_received: AtomicU64,
}

impl Counters {
    fn tally(&self) -> Tally {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        Tally {
            woken: read(&self.woken),
            pings: read(&self.pings),
            pings_received: read(&self.pings_received),
            pongs_received: read(&self.pongs_received),
        }
    }
}

/// Adds one. The counters are atomic, because one simulator needs `Send` nodes. A separate load and
/// store are enough, because a run has one thread, and a locked instruction would slow down fast
/// simulators.
fn count(counter: &AtomicU64) {
    counter.store(counter.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
}

/// The behaviour of a node, independent of the simulator.
#[derive(Debug, Clone)]
struct Node {
    counters: Arc<Counters>,
    round: u64,
}

impl Node {
    const fn new(counters: Arc<Counters>) -> Self {
        Self { counters, round: 0 }
    }

    /// The timer has expired: a new ping round begins.
    fn wake(&mut self) {
        count(&self.counters.woken);
        self.round += 1;
    }

    /// Writes a ping to the empty buffer `out`.
    fn ping(&self, out: &mut Vec<u8>) {
        count(&self.counters.pings);
        let mut content = [0x5a; CONTENT_BYTES];
        content[..8].copy_from_slice(&self.round.to_le_bytes());
        Message { kind: MessageKind::Ping, content }.encode(out);
    }

    /// Receives a message, and returns the answer, if any.
    fn receive(&self, bytes: &[u8]) -> Option<Message> {
        let message = Message::decode(bytes);
        match message.kind {
            MessageKind::Ping => {
                count(&self.counters.pings_received);
                Some(Message { kind: MessageKind::Pong, ..message })
            }
            MessageKind::Pong => {
                count(&self.counters.pongs_received);
                None
            }
        }
    }
}

/// A message. Its frame of quorate-wire has 64 bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Message {
    kind: MessageKind,
    /// Serialised as one byte string, as in quorate's own messages. Byte by byte it would be the
    /// most expensive part of the exchange.
    #[serde(with = "serde_bytes")]
    content: [u8; CONTENT_BYTES],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum MessageKind {
    Ping,
    Pong,
}

impl Message {
    /// Writes the frame to the empty buffer `out`.
    fn encode(&self, out: &mut Vec<u8>) {
        encode_frame(FrameKind::Datagram, CLUSTER, self, out).expect("it fits into a datagram");
    }

    fn decode(bytes: &[u8]) -> Self {
        let frame =
            decode_frame(bytes, CLUSTER, Versions::SUPPORTED).expect("messages arrive complete");
        frame.read().expect("only these nodes send")
    }
}

/// Encodes and decodes the messages of a run without a simulator. Every simulator needs this time,
/// too. The counts are those of a run without loss.
pub(crate) fn without_simulator(setting: &Setting) -> Tally {
    let counters = Arc::new(Counters::default());
    let mut node = Node::new(Arc::clone(&counters));
    let mut there = Vec::new();
    let mut back = Vec::new();
    for _ in 0..setting.times * u32::from(NODES) {
        node.wake();
        for _ in 1..NODES {
            there.clear();
            node.ping(&mut there);
            back.clear();
            if let Some(pong) = node.receive(black_box(&there)) {
                pong.encode(&mut back);
            }
            node.receive(black_box(&back));
        }
    }
    counters.tally()
}

const CLUSTER: ClusterId = ClusterId(7);

/// The size of a frame, in bytes.
const FRAME_BYTES: usize = 64;

/// The bytes that fill the frame, after its header of 24 bytes, the message kind and a length byte.
const CONTENT_BYTES: usize = 38;

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: Setting = Setting { every: Duration::from_millis(10), times: 2_000, seed: 3 };

    /// Checks the number of pings, the loss rate, and that equal seeds give equal runs.
    fn check(run: fn(&Setting) -> Tally) {
        let tally = run(&SHORT);
        let woken = u64::from(SHORT.times) * u64::from(NODES);
        assert_eq!((tally.woken, tally.pings), (woken, woken * u64::from(NODES - 1)));
        assert!((0.008..0.012).contains(&tally.loss()), "{} lost: {tally:?}", tally.loss());
        let answered = tally.pongs_received as f64 / tally.pings_received as f64;
        assert!((0.985..0.995).contains(&answered), "{answered} answered: {tally:?}");
        assert_eq!(run(&SHORT), tally);
        assert_ne!(run(&Setting { seed: 4, ..SHORT }), tally);
    }

    #[cfg(not(madsim))]
    #[test]
    fn the_exchange_happens_in_quorate() {
        check(in_quorate);
    }

    #[cfg(not(madsim))]
    #[test]
    fn the_exchange_happens_in_turmoil() {
        check(in_turmoil);
    }

    #[cfg(madsim)]
    #[test]
    fn the_exchange_happens_in_madsim() {
        check(in_madsim);
    }

    #[test]
    fn the_exchange_without_a_simulator_loses_nothing() {
        let tally = without_simulator(&SHORT);
        assert_eq!(tally.loss(), 0.0);
        assert_eq!(tally.events(), 2_000 * 5 * 9);
    }

    #[test]
    fn a_message_has_64_bytes() {
        let mut bytes = Vec::new();
        let message = Message { kind: MessageKind::Ping, content: [255; CONTENT_BYTES] };
        message.encode(&mut bytes);
        assert_eq!(bytes.len(), FRAME_BYTES);
        assert_eq!(Message::decode(&bytes), message);
    }
}
