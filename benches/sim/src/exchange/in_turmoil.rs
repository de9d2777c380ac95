//! The exchange in turmoil. Each host is a task with a UDP socket and a tokio timer.
//!
//! turmoil advances time in ticks of 1 ms, as tokio's timer does, and runs every host once per
//! tick. The benchmark keeps this default.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use turmoil::net::UdpSocket;

use super::{Counters, FRAME_BYTES, LATENCY, LOSS, NODES, Node, Setting, Tally};

/// Runs the exchange.
pub(crate) fn run(setting: &Setting) -> Tally {
    let counters = Arc::new(Counters::default());
    let mut sim = turmoil::Builder::new()
        .rng_seed(setting.seed)
        .simulation_duration(setting.duration() * 2)
        .min_message_latency(Duration::ZERO)
        .max_message_latency(LATENCY * LATENCY_RANGE)
        .fail_rate(fail_rate(setting))
        .build();
    sim.set_message_latency_curve(f64::from(LATENCY_RANGE) * std::f64::consts::LN_2);
    for me in 0..NODES {
        let setting = *setting;
        let counters = Arc::clone(&counters);
        sim.host(name(me), move || {
            let node = Node::new(Arc::clone(&counters));
            async move { Ok(host(me, node, setting).await?) }
        });
    }
    while sim.elapsed() < setting.duration() {
        sim.step().expect("no host fails");
    }
    counters.tally()
}

async fn host(me: u8, mut node: Node, setting: Setting) -> std::io::Result<()> {
    let peers: Vec<SocketAddr> = (0..NODES)
        .filter(|peer| *peer != me)
        .map(|peer| SocketAddr::new(turmoil::lookup(name(peer)), PORT))
        .collect();
    let socket = UdpSocket::bind((IpAddr::V4(Ipv4Addr::UNSPECIFIED), PORT)).await?;
    let start = tokio::time::Instant::now() + setting.every;
    let mut timer = tokio::time::interval_at(start, setting.every);
    let mut left = setting.times;
    let mut received = [0; FRAME_BYTES];
    let mut buffer = Vec::with_capacity(FRAME_BYTES);
    loop {
        // Biased, because tokio's random choice has no seed.
        tokio::select! {
            biased;
            _ = timer.tick(), if left > 0 => {
                left -= 1;
                node.wake();
                for peer in &peers {
                    buffer.clear();
                    node.ping(&mut buffer);
                    socket.send_to(&buffer, *peer).await?;
                }
            }
            came = socket.recv_from(&mut received) => {
                let (length, from) = came?;
                if let Some(pong) = node.receive(&received[..length]) {
                    buffer.clear();
                    pong.encode(&mut buffer);
                    socket.send_to(&buffer, from).await?;
                }
            }
        }
    }
}

fn name(node: u8) -> String {
    format!("node-{node}")
}

const PORT: u16 = 7_000;

/// The ratio of the longest delay to the mean. turmoil draws an exponential delay and truncates it
/// to whole milliseconds. The result has a mean of 1 ms if the mean before truncation is 1 / ln 2.
const LATENCY_RANGE: u32 = 1_000;

/// The probability that sending a message breaks its link. Then turmoil loses this message and all
/// others in transit between the two nodes, and the next message repairs the link. So the
/// probability decreases with the number of messages in transit, to reach a total loss of [`LOSS`].
fn fail_rate(setting: &Setting) -> f64 {
    let sent_each_period = 4.0;
    let under_way = sent_each_period * UNDER_WAY_MILLIS / (setting.every.as_secs_f64() * 1_000.0);
    LOSS / (1.0 + under_way)
}

/// The average time in which a broken link can lose a message in transit. The value was determined
/// by measurement. After truncation half of the messages have no delay.
const UNDER_WAY_MILLIS: f64 = 0.65;
