//! [`Links`]: latency, packet loss and replays of a membership simulation.

use std::time::Duration;

use quorate_core::Rng;

use crate::gossiper::Transport;

/// The quality of all links.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Links {
    /// The shortest and the longest one-way latency, uniformly distributed.
    pub latency: (Duration, Duration),
    /// Lost packets per million, independently of each other.
    pub loss: u32,
    /// Packets per million that are delayed by up to [`Self::held_up_max`].
    pub held_up: u32,
    /// The longest additional delay.
    pub held_up_max: Duration,
    /// Packets per million that are duplicated. The duplicate reaches a random node up to two
    /// minutes later.
    pub replays: u32,
    /// Whether connections are possible.
    pub streams: bool,
}

impl Links {
    /// A data centre without faults: 0.5 to 1.5 ms one way.
    pub const LAN: Self = Self {
        latency: (Duration::from_micros(500), Duration::from_micros(1_500)),
        loss: 0,
        held_up: 0,
        held_up_max: Duration::ZERO,
        replays: 0,
        streams: true,
    };

    /// The same links with `percent` % packet loss.
    #[must_use]
    pub const fn with_loss(self, percent: u32) -> Self {
        Self { loss: percent * 10_000, ..self }
    }
}

/// Independent random streams, so that an additional draw from one does not change the others.
#[derive(Debug)]
pub(crate) struct LinkRngs {
    latency: Rng,
    loss: Rng,
    held_up: Rng,
    replays: Rng,
}

impl LinkRngs {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            latency: Rng::stream(seed, "crowd latency"),
            loss: Rng::stream(seed, "crowd loss"),
            held_up: Rng::stream(seed, "crowd held up"),
            replays: Rng::stream(seed, "crowd replays"),
        }
    }

    /// The travel time of a packet; `None` if it is lost.
    pub(crate) fn travel(&mut self, links: &Links, over: Transport) -> Option<Duration> {
        match over {
            Transport::Datagram => self.one_way(links),
            Transport::Stream if links.streams => self.connection(links),
            Transport::Stream => None,
        }
    }

    /// The delay and the target node of a duplicate, if there is one.
    pub(crate) fn replay(&mut self, links: &Links, nodes: usize) -> Option<(Duration, usize)> {
        if links.replays == 0 || !self.replays.chance(links.replays) {
            return None;
        }
        let late = self.replays.duration(Duration::ZERO, REPLAY_MAX);
        Some((late, self.replays.index(nodes)))
    }

    fn one_way(&mut self, links: &Links) -> Option<Duration> {
        if links.loss > 0 && self.loss.chance(links.loss) {
            return None;
        }
        let (low, high) = links.latency;
        let mut time = self.latency.duration(low, high);
        if links.held_up > 0 && self.held_up.chance(links.held_up) {
            time += self.held_up.duration(Duration::ZERO, links.held_up_max);
        }
        Some(time)
    }

    /// The time for a packet on a new connection: three one-way trips (handshake and data). A lost
    /// packet is sent again as in TCP (RFC 6298): after 1 s in the handshake, later after 200 ms,
    /// doubled each time. Gives up after 5 s.
    fn connection(&mut self, links: &Links) -> Option<Duration> {
        let mut time = Duration::ZERO;
        for mut pause in [FIRST_RETRY, FIRST_RETRY, RETRY] {
            let one_way = loop {
                if let Some(one_way) = self.one_way(links) {
                    break one_way;
                }
                time += pause;
                pause *= 2;
                if time > GIVE_UP {
                    return None;
                }
            };
            time += one_way;
        }
        Some(time)
    }
}

const REPLAY_MAX: Duration = Duration::from_secs(120);
const FIRST_RETRY: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_millis(200);
const GIVE_UP: Duration = Duration::from_secs(5);
