//! Two masters over a line with little bandwidth, in simulated time.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Instant, Machine, NodeId, Outbox};
use quorate_multi_master::{
    Actor, ConsistencyLevel, Input, Message, MultiMaster, Output, RequestId, Store, Write,
};

/// A master and the line to it.
struct End {
    id: NodeId,
    master: MultiMaster,
    /// The sent messages, each with the time of its arrival.
    line: VecDeque<(Instant, Message)>,
    sent_bytes: u64,
    /// The size of the largest change that its journal has got, in bytes.
    largest_change: usize,
}

struct Pair {
    ends: [End; 2],
    now: Instant,
    bytes_per_second: u64,
}

impl Pair {
    /// The first master has `values` that the second one lacks, when they are connected.
    fn new(bytes_per_second: u64, values: &[usize]) -> Self {
        let now = Instant::ZERO;
        let end = |name, actor| {
            let id = NodeId::new(name).unwrap();
            let master = MultiMaster::new(id.clone(), Actor(actor), Store::default(), now);
            End { id, master, line: VecDeque::new(), sent_bytes: 0, largest_change: 0 }
        };
        let mut pair = Self { ends: [end("a", 1), end("b", 2)], now, bytes_per_second };
        pair.give(0, Some(Input::Masters([pair.ends[0].id.clone()].into())));
        for (n, bytes) in values.iter().enumerate() {
            let name = format!("k{n}").into();
            let value = Bytes::from(vec![7; *bytes]);
            pair.give(
                0,
                Some(Input::Write {
                    id: RequestId(n as u64),
                    write: Write::Set { name, value },
                    level: ConsistencyLevel::Eventual,
                    wall: 1,
                    within: Duration::from_secs(1),
                }),
            );
        }
        let both = pair.ends.each_ref().map(|end| end.id.clone());
        for end in 0..2 {
            pair.give(end, Some(Input::Masters(both.clone().into())));
        }
        pair.connect();
        pair
    }

    fn connect(&mut self) {
        for end in 0..2 {
            self.give(end, Some(Input::Connected(self.ends[1 - end].id.clone())));
        }
    }

    /// Loses the connection and everything on the line.
    fn disconnect(&mut self) {
        for end in 0..2 {
            self.ends[end].line.clear();
            self.give(end, Some(Input::Lost(self.ends[1 - end].id.clone())));
        }
    }

    /// Passes `input` to a master, or wakes it, and puts its messages on the line.
    fn give(&mut self, end: usize, input: Option<Input>) {
        let mut out = Outbox::new();
        match input {
            Some(input) => self.ends[end].master.handle(self.now, input, &mut out),
            None => self.ends[end].master.wake(self.now, &mut out),
        }
        for output in out.drain() {
            if let Output::Persist(change) = &output {
                let bytes = quorate_tokio::encode(change).unwrap().len();
                self.ends[end].largest_change = bytes.max(self.ends[end].largest_change);
            }
            let Output::Send { message, .. } = output else { continue };
            let bytes = quorate_tokio::encode(&message).unwrap().len() as u64;
            let to = &mut self.ends[1 - end];
            let free = to.line.back().map_or(self.now, |(arrival, _)| *arrival);
            let takes = Duration::from_micros(bytes * 1_000_000 / self.bytes_per_second);
            to.line.push_back((free + takes, message));
            to.sent_bytes += bytes;
        }
    }

    /// Runs until `end`, or until the second master has as many keys as the first one.
    fn run(&mut self, end: Instant) -> bool {
        while self.now < end {
            let next = self.ends.iter().flat_map(|end| {
                [end.master.deadline(), end.line.front().map(|(arrival, _)| *arrival)]
            });
            self.now = next.flatten().min().unwrap().clamp(self.now, end);
            for end in 0..2 {
                while self.ends[end].line.front().is_some_and(|(arrival, _)| *arrival <= self.now)
                    && let Some((_, message)) = self.ends[end].line.pop_front()
                {
                    let from = self.ends[1 - end].id.clone();
                    self.give(end, Some(Input::Received { from, message }));
                }
                self.give(end, None);
            }
            let [a, b] = self.ends.each_ref().map(|end| end.master.store());
            if a.seen() == b.seen() {
                assert!(a.cells().eq(b.cells()));
                return true;
            }
        }
        false
    }
}

#[test]
fn masters_become_equal_over_a_slow_line() {
    // 256 kbit/s, and 2 MB of data.
    let mut pair = Pair::new(32_000, &[10_000; 200]);
    assert!(pair.run(Instant::ZERO + Duration::from_secs(80)), "the masters differ");
    let sent = pair.ends[1].sent_bytes;
    assert!(sent < 2_200_000, "{sent} bytes were sent");
}

#[test]
fn an_exchange_has_no_step_that_grows_with_the_data() {
    let mut pair = Pair::new(1 << 30, &[10_000; 2_000]);
    assert!(pair.run(Instant::ZERO + Duration::from_secs(10)), "the masters differ");
    let largest = pair.ends[1].largest_change;
    assert!(largest < 300_000, "a change of {largest} bytes blocks the loop");
}

#[test]
fn a_value_of_the_largest_size_passes_a_slow_line() {
    // 512 kbit/s: each value takes 16 s.
    let mut pair = Pair::new(64_000, &[1 << 20; 3]);
    assert!(pair.run(Instant::ZERO + Duration::from_secs(120)), "the masters differ");
}

#[test]
fn an_interrupted_exchange_continues_where_it_ended() {
    // 2 MB need 63 s, and the line breaks every 20 s.
    let mut pair = Pair::new(32_000, &[10_000; 200]);
    let mut breaks = 0;
    while !pair.run(pair.now + Duration::from_secs(20)) {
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
        let write = Write::Set { name: format!("a{n}").into(), value: Bytes::from(vec![7; 100]) };
        let level = ConsistencyLevel::Eventual;
        let within = Duration::from_secs(1);
        pair.give(
            0,
            Some(Input::Write { id: RequestId(1_000 + n), write, level, wall: 2, within }),
        );
        if pair.run(pair.now + Duration::from_millis(10)) {
            let sent = pair.ends[1].sent_bytes;
            let pushed = pair.ends[1].master.store().cells().count() - 200;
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
