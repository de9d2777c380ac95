//! Counters of the transport.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{BootClock, Clock, Instant, Lane};

use super::peers::lanes::LANES;

/// A snapshot of the transport's counters.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TransportStats {
    /// Open connections that we dialled, after their handshake.
    pub outbound: u64,
    /// Open connections that other nodes dialled, including those in their handshake.
    pub inbound: u64,
    /// Open connections of clients.
    pub clients: u64,
    /// Refused frames and connections, by the name of the broken rule.
    pub rejected_frames: BTreeMap<&'static str, u64>,
    /// Messages that were dropped before they were sent, by lane: the lane was full, or the
    /// connection was lost.
    pub dropped: BTreeMap<Lane, u64>,
    /// Messages sent over TCP.
    pub messages_sent: u64,
    /// Messages received over TCP.
    pub messages_received: u64,
    /// Bytes sent over TCP, frames included.
    pub bytes_sent: u64,
    /// Bytes received over TCP, frames included.
    pub bytes_received: u64,
    /// Open packet streams, whichever side dialled them.
    pub streams: u64,
    /// Packets sent over streams.
    pub stream_packets_sent: u64,
    /// Valid packets received over streams.
    pub stream_packets_received: u64,
    /// Packets of streams that were dropped, outgoing or incoming: a queue was full, or there was
    /// no connection.
    pub stream_packets_dropped: u64,
    /// Bytes of packets sent over streams, frames included.
    pub stream_bytes_sent: u64,
    /// Bytes of packets received over streams, frames not included.
    pub stream_bytes_received: u64,
    /// Bytes of datagrams sent, without the headers of UDP and IP.
    pub datagram_bytes_sent: u64,
    /// Bytes of valid datagrams received.
    pub datagram_bytes_received: u64,
    /// Datagrams sent.
    pub datagrams_sent: u64,
    /// Valid datagrams received.
    pub datagrams_received: u64,
    /// Datagrams that were dropped, outgoing or incoming, because a queue was full.
    pub datagrams_dropped: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) outbound: AtomicU64,
    pub(crate) inbound: AtomicU64,
    pub(crate) messages_sent: AtomicU64,
    pub(crate) messages_received: AtomicU64,
    pub(crate) bytes_sent: AtomicU64,
    pub(crate) bytes_received: AtomicU64,
    pub(crate) streams: AtomicU64,
    pub(crate) stream_packets_sent: AtomicU64,
    pub(crate) stream_packets_received: AtomicU64,
    pub(crate) stream_packets_dropped: AtomicU64,
    pub(crate) stream_bytes_sent: AtomicU64,
    pub(crate) stream_bytes_received: AtomicU64,
    pub(crate) datagram_bytes_sent: AtomicU64,
    pub(crate) datagram_bytes_received: AtomicU64,
    pub(crate) datagrams_sent: AtomicU64,
    pub(crate) datagrams_received: AtomicU64,
    pub(crate) datagrams_dropped: AtomicU64,
    dropped: [AtomicU64; LANES],
    /// Invariant: all keys are constants of this crate, so remote nodes cannot make the map grow.
    rejected: Mutex<BTreeMap<&'static str, Rule>>,
}

impl Counters {
    pub(crate) fn dropped(&self, lane: Lane, messages: u64) {
        self.dropped[lane as usize].fetch_add(messages, Ordering::Relaxed);
    }

    /// Counts a broken rule. Returns `true`, and writes a log line, at most once per [`TELL_EVERY`]
    /// and rule.
    pub(crate) fn rejected(&self, from: &dyn fmt::Display, why: &'static str) -> bool {
        let now = BootClock.now();
        let mut rejected = self.rejected.lock();
        let rule = rejected.entry(why).or_default();
        rule.count += 1;
        let tell = rule.told.is_none_or(|told| now - told >= TELL_EVERY);
        if tell {
            rule.told = Some(now);
            drop(rejected);
            tracing::debug!(name: "transport.rejected", %from, why, "frame or connection rejected");
        }
        tell
    }

    pub(crate) fn snapshot(&self) -> TransportStats {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let rejected = self.rejected.lock();
        TransportStats {
            outbound: read(&self.outbound),
            inbound: read(&self.inbound),
            clients: 0,
            rejected_frames: rejected.iter().map(|(why, rule)| (*why, rule.count)).collect(),
            dropped: Lane::ALL.into_iter().zip(self.dropped.iter().map(read)).collect(),
            messages_sent: read(&self.messages_sent),
            messages_received: read(&self.messages_received),
            bytes_sent: read(&self.bytes_sent),
            bytes_received: read(&self.bytes_received),
            streams: read(&self.streams),
            stream_packets_sent: read(&self.stream_packets_sent),
            stream_packets_received: read(&self.stream_packets_received),
            stream_packets_dropped: read(&self.stream_packets_dropped),
            stream_bytes_sent: read(&self.stream_bytes_sent),
            stream_bytes_received: read(&self.stream_bytes_received),
            datagram_bytes_sent: read(&self.datagram_bytes_sent),
            datagram_bytes_received: read(&self.datagram_bytes_received),
            datagrams_sent: read(&self.datagrams_sent),
            datagrams_received: read(&self.datagrams_received),
            datagrams_dropped: read(&self.datagrams_dropped),
        }
    }
}

/// Adds `n` to a counter.
pub(crate) fn count(counter: &AtomicU64, n: usize) {
    counter.fetch_add(n as u64, Ordering::Relaxed);
}

/// Counts an open connection until this is dropped.
#[derive(Debug)]
pub(crate) struct Live<'a>(&'a AtomicU64);

impl<'a> Live<'a> {
    pub(crate) fn new(counter: &'a AtomicU64) -> Self {
        counter.fetch_add(1, Ordering::Relaxed);
        Self(counter)
    }
}

impl Drop for Live<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// How often a rule was broken, and when that was last reported.
#[derive(Debug, Default)]
struct Rule {
    count: u64,
    told: Option<Instant>,
}

/// The shortest time between two reports of the same rule, so that invalid data cannot fill the
/// log.
const TELL_EVERY: Duration = Duration::from_secs(1);
