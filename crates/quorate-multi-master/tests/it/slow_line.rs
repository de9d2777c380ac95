//! Two masters over a line with little bandwidth, in simulated time.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Instant, Rng};
use quorate_multi_master::{
    Actor, ConsistencyLevel, Input, MultiMaster, Output, RequestId, Store, Write,
};
use quorate_testnet::{Net, World, node_id};

struct Pair {
    net: Net<Self>,
    bytes_per_second: u64,
    /// The number of the connection. Messages of earlier ones are lost.
    connection: u32,
    /// When the line from each master has delivered its last message.
    busy_until: [Instant; 2],
    /// What the first master has sent.
    sent_bytes: u64,
    /// The size of the largest change that the second master's journal has got, in bytes.
    largest_change: usize,
}

impl Pair {
    /// The first master has `values` that the second one lacks, when they are connected.
    fn new(bytes_per_second: u64, values: &[usize]) -> Self {
        let mut net = Net::new(Rng::seeded(1));
        for end in 0..2 {
            let actor = Actor(end as u64 + 1);
            net.start(end, MultiMaster::new(node_id(end), actor, Store::default(), net.now));
        }
        let busy_until = [net.now; 2];
        let mut pair = Self {
            net,
            bytes_per_second,
            connection: 0,
            busy_until,
            sent_bytes: 0,
            largest_change: 0,
        };
        pair.input(0, Input::Masters([node_id(0)].into()));
        for (n, bytes) in (0..).zip(values) {
            pair.write(RequestId(n), format!("k{n}"), *bytes, 1);
        }
        for end in 0..2 {
            pair.input(end, Input::Masters([node_id(0), node_id(1)].into()));
        }
        pair.connect();
        pair
    }

    /// Sets a register on the first master.
    fn write(&mut self, id: RequestId, name: String, bytes: usize, wall: u64) {
        let write = Write::Set { name: name.into(), value: Bytes::from(vec![7; bytes]) };
        let level = ConsistencyLevel::Eventual;
        self.input(0, Input::Write { id, write, level, wall, within: Duration::from_secs(1) });
    }

    fn connect(&mut self) {
        for end in 0..2 {
            self.input(end, Input::Connected(node_id(1 - end)));
        }
    }

    /// Loses the connection and everything on the line.
    fn disconnect(&mut self) {
        self.connection += 1;
        self.busy_until = [self.net.now; 2];
        for end in 0..2 {
            self.input(end, Input::Lost(node_id(1 - end)));
        }
    }

    fn store(&self, end: usize) -> &Store {
        self.net.machine(end).unwrap().store()
    }

    /// Runs for `time`, or until the second master has all that the first one has.
    fn is_equal_within(&mut self, time: Duration) -> bool {
        let end = self.net.now + time;
        while self.run_next(end) {
            if self.store(0).seen() == self.store(1).seen() {
                assert!(self.store(0).cells().eq(self.store(1).cells()));
                return true;
            }
        }
        self.net.now = end;
        false
    }
}

impl World for Pair {
    type Machine = MultiMaster;
    type Record = ();

    fn net(&mut self) -> &mut Net<Self> {
        &mut self.net
    }

    fn carry_out(&mut self, end: usize, output: Output) {
        if let (1, Output::Persist(change)) = (end, &output) {
            let bytes = quorate_tokio::encode(change).unwrap().len();
            self.largest_change = bytes.max(self.largest_change);
        }
        let Output::Send { message, .. } = output else { return };
        let bytes = quorate_tokio::encode(&message).unwrap().len() as u64;
        if end == 0 {
            self.sent_bytes += bytes;
        }
        let takes = Duration::from_micros(bytes * 1_000_000 / self.bytes_per_second);
        self.busy_until[end] = self.busy_until[end].max(self.net.now) + takes;
        let connection = self.connection;
        self.net.at(self.busy_until[end], move |pair| {
            if pair.connection == connection {
                pair.input(1 - end, Input::Received { from: node_id(end), message });
            }
        });
    }
}

#[test]
fn masters_become_equal_over_a_slow_line() {
    // 256 kbit/s, and 2 MB of data.
    let mut pair = Pair::new(32_000, &[10_000; 200]);
    assert!(pair.is_equal_within(Duration::from_secs(80)), "the masters differ");
    let sent = pair.sent_bytes;
    assert!(sent < 2_200_000, "{sent} bytes were sent");
}

#[test]
fn an_exchange_has_no_step_that_grows_with_the_data() {
    let mut pair = Pair::new(1 << 30, &[10_000; 2_000]);
    assert!(pair.is_equal_within(Duration::from_secs(10)), "the masters differ");
    let largest = pair.largest_change;
    assert!(largest < 300_000, "a change of {largest} bytes blocks the loop");
}

#[test]
fn a_value_of_the_largest_size_passes_a_slow_line() {
    // 512 kbit/s: each value takes 16 s.
    let mut pair = Pair::new(64_000, &[1 << 20; 3]);
    assert!(pair.is_equal_within(Duration::from_secs(120)), "the masters differ");
}

#[test]
fn an_interrupted_exchange_continues_where_it_ended() {
    // 2 MB need 63 s, and the line breaks every 20 s.
    let mut pair = Pair::new(32_000, &[10_000; 200]);
    let mut breaks = 0;
    while !pair.is_equal_within(Duration::from_secs(20)) {
        breaks += 1;
        assert!(breaks < 10, "the masters differ");
        pair.disconnect();
        pair.connect();
    }
    assert!(breaks > 0, "the line was never broken");
}

#[test]
fn a_master_catches_up_while_the_other_one_keeps_writing() {
    let mut pair = Pair::new(1 << 20, &[10_000; 200]);
    for n in 0..400 {
        pair.write(RequestId(1_000 + n), format!("a{n}"), 100, 2);
        if pair.is_equal_within(Duration::from_millis(10)) {
            let sent = pair.sent_bytes;
            let pushed = pair.store(1).cells().count() - 200;
            // The later writes are small, and each is sent once.
            assert!(
                sent < 2_020_000 + 170 * pushed as u64,
                "{sent} bytes were sent for {pushed} writes"
            );
            return;
        }
    }
    panic!("the masters differ");
}
