//! Notices that a network drops the UDP packets of gossip.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::Instant;
use quorate_membership::Channel;

/// When gossip last arrived, over each channel, in nanoseconds of the clock.
#[derive(Debug)]
pub(crate) struct GossipHeard {
    datagram: AtomicU64,
    stream: AtomicU64,
}

impl GossipHeard {
    pub(crate) const fn new(now: Instant) -> Self {
        Self { datagram: AtomicU64::new(now.as_nanos()), stream: AtomicU64::new(0) }
    }

    pub(crate) fn note(&self, over: Channel, now: Instant) {
        let heard = match over {
            Channel::Datagram => &self.datagram,
            Channel::Stream => &self.stream,
        };
        heard.store(now.as_nanos(), Ordering::Relaxed);
    }

    /// Whether gossip arrives, but no datagrams.
    pub(crate) fn lacks_datagrams(&self, now: Instant) -> bool {
        let silence =
            |heard: &AtomicU64| now.since(Instant::from_nanos(heard.load(Ordering::Relaxed)));
        silence(&self.stream) < SILENCE_MAX && silence(&self.datagram) > SILENCE_MAX
    }
}

/// Members probe each other every second, so a working network is never silent for so long.
const SILENCE_MAX: Duration = Duration::from_secs(15);
