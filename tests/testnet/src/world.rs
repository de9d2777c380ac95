//! [`World`]: what a test adds to a [`Net`], and the event loop that runs both.

use std::time::Duration;

use quorate_core::{Instant, Machine, Outbox};

use crate::net::{Host, Net};

type Output<W> = <<W as World>::Machine as Machine>::Output;

/// A simulation: a [`Net`], the meaning of its machines' outputs, and the invariants.
pub trait World: Sized + 'static {
    /// The protocol under test.
    type Machine: Machine;
    /// What a node [writes](Net::write) to its disk.
    type Record;

    /// Whether to check rules 3 and 4 of [`Machine`]: an early wake does nothing, and a wake leaves nothing due.
    const CHECKS_WAKES: bool = true;

    /// The network of this world.
    fn net(&mut self) -> &mut Net<Self>;

    /// Carries out an output of `node`.
    fn carry_out(&mut self, node: usize, output: Output<Self>);

    /// `records`, at least one, have reached the disk of `node`.
    fn durable(&mut self, _node: usize, _records: Vec<Self::Record>) {}

    /// Asserts the invariants after a step of `node`, before its outputs are carried out.
    fn check(&mut self, _node: usize) {}

    /// Lets the machine of `node` take a step, unless its process is down.
    fn step(
        &mut self,
        node: usize,
        step: impl FnOnce(&mut Self::Machine, Instant, &mut Outbox<Output<Self>>),
    ) {
        let net = self.net();
        let mut out = Outbox::new();
        let Some(machine) = &mut net.hosts[node].machine else { return };
        step(machine, net.now, &mut out);
        net.set_timer(node);
        self.check(node);
        for output in out.drain() {
            self.carry_out(node, output);
        }
    }

    /// Passes an input to the machine of `node`, unless its process is down.
    fn input(&mut self, node: usize, input: <Self::Machine as Machine>::Input) {
        if let Some(waiting) = &mut self.net().hosts[node].paused {
            return waiting.push(input);
        }
        self.step(node, |machine, now, out| {
            let deadline = machine.deadline();
            if Self::CHECKS_WAKES && deadline.is_none_or(|due| due > now) {
                machine.wake(now, out);
                assert!(out.is_empty() && machine.deadline() == deadline, "rule 3: early wakes");
            }
            machine.handle(now, input, out);
        });
    }

    /// Runs `action` once all writes of `node` so far are durable, as rule 5 of [`Machine`] requires.
    fn when_durable(&mut self, node: usize, action: impl FnOnce(&mut Self) + 'static) {
        let host = &mut self.net().hosts[node];
        match host.writes.back() {
            Some((last, _)) => host.held.push_back((*last, Box::new(action))),
            None => action(self),
        }
    }

    /// Kills the process of `node`. Returns the records that were not durable yet, oldest first.
    fn kill(&mut self, node: usize) -> Vec<Self::Record> {
        let host = std::mem::replace(&mut self.net().hosts[node], Host::new(None));
        host.writes.into_iter().map(|(_, record)| record).collect()
    }

    /// Runs the next timer or event up to `end`; `false` if there is none. Timers go first.
    fn run_next(&mut self, end: Instant) -> bool {
        let net = self.net();
        let timers = net.hosts.iter().enumerate();
        let timer = timers.filter_map(|(node, host)| Some((host.timer?.0, node))).min();
        let timer = timer.filter(|(at, _)| *at <= end);
        let is_first = |at: Instant| timer.map_or(at <= end, |(due, _)| at < due);
        if let Some(event) = net.events.first_entry().filter(|event| is_first(event.key().0)) {
            net.now = event.key().0;
            event.remove()(self);
            return true;
        }
        let Some((at, node)) = timer else { return false };
        net.now = at;
        net.hosts[node].timer = None;
        let waiting = net.hosts[node].paused.take().unwrap_or_default();
        self.step(node, |machine, now, out| {
            machine.wake(now, out);
            let is_done = machine.deadline().is_none_or(|due| due > now);
            assert!(is_done || !Self::CHECKS_WAKES, "rule 4: deadlines");
            for input in waiting {
                machine.handle(now, input, out);
            }
        });
        true
    }

    /// Lets `millis` milliseconds pass.
    fn run(&mut self, millis: u64) {
        let end = self.net().now + Duration::from_millis(millis);
        while self.run_next(end) {}
        self.net().now = end;
    }
}
