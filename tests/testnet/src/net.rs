//! [`Net`]: the clock, the links, the processes and the disks of a simulation.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::time::Duration;

use quorate_core::{Instant, Machine, Rng};

use crate::world::World;

/// The behaviour of all links. Messages may overtake each other.
#[derive(Debug, Clone)]
pub struct Links {
    /// Lost messages per million.
    pub loss: u32,
    /// Messages per million that arrive a second time.
    pub duplicates: u32,
    /// The latency of a message.
    pub delay: RangeInclusive<Duration>,
    /// The highest latency of a duplicate.
    pub duplicate_delay: Duration,
}

impl Links {
    /// Links that deliver every message once.
    #[must_use]
    pub const fn reliable(delay: RangeInclusive<Duration>) -> Self {
        Self { loss: 0, duplicates: 0, delay, duplicate_delay: Duration::ZERO }
    }
}

/// Everything around the machines of the world `W`. Nodes are identified by their index.
#[expect(missing_debug_implementations, reason = "it consists mostly of closures")]
pub struct Net<W: World> {
    /// The simulated time. All nodes share one clock.
    pub now: Instant,
    /// The source of all randomness.
    pub rng: Rng,
    /// The behaviour of the links that are not cut.
    pub links: Links,
    /// The links that drop all arriving messages, as sender and receiver.
    pub cut: BTreeSet<(usize, usize)>,
    /// How late a timer may fire, so that several inputs can share one flush.
    pub timer_slack: Duration,
    pub(crate) hosts: Vec<Host<W>>,
    /// Events of the same instant run in the order in which they were scheduled.
    pub(crate) events: BTreeMap<(Instant, u64), Action<W>>,
    scheduled: u64,
}

pub(crate) type Action<W> = Box<dyn FnOnce(&mut W)>;

/// The volatile state of a node. Writes have the number of the event that completes them.
pub(crate) struct Host<W: World> {
    /// `None` while the process is down.
    pub(crate) machine: Option<W::Machine>,
    /// When the next wake comes, and the deadline that it is for.
    pub(crate) timer: Option<(Instant, Instant)>,
    /// The inputs that arrived during the current pause; `None` unless the process is paused.
    pub(crate) paused: Option<Vec<<W::Machine as Machine>::Input>>,
    /// The writes that are not durable yet, oldest first.
    pub(crate) writes: VecDeque<(u64, W::Record)>,
    /// The actions that wait for a write.
    pub(crate) held: VecDeque<(u64, Action<W>)>,
}

impl<W: World> Host<W> {
    pub(crate) const fn new(machine: Option<W::Machine>) -> Self {
        Self { machine, timer: None, paused: None, writes: VecDeque::new(), held: VecDeque::new() }
    }
}

impl<W: World> Net<W> {
    /// A network without nodes, at time zero. Its links are reliable and have no latency.
    #[must_use]
    pub const fn new(rng: Rng) -> Self {
        Self {
            now: Instant::ZERO,
            rng,
            links: Links::reliable(Duration::ZERO..=Duration::ZERO),
            cut: BTreeSet::new(),
            timer_slack: Duration::ZERO,
            hosts: Vec::new(),
            events: BTreeMap::new(),
            scheduled: 0,
        }
    }

    /// Starts a process on `node`, in place of any that runs there. Nodes are added in the order of
    /// their indexes.
    pub fn start(&mut self, node: usize, machine: W::Machine) {
        if node == self.hosts.len() {
            self.hosts.push(Host::new(None));
        }
        self.hosts[node] = Host::new(Some(machine));
        self.set_timer(node);
    }

    /// Pauses the process of `node`, as `SIGSTOP` does. Its inputs wait.
    pub fn pause(&mut self, node: usize, time: Duration) {
        self.hosts[node].timer = Some((self.now + time, Instant::ZERO));
        self.hosts[node].paused.get_or_insert_default();
    }

    /// The machine of `node`; `None` while its process is down.
    #[must_use]
    pub fn machine(&self, node: usize) -> Option<&W::Machine> {
        self.hosts.get(node)?.machine.as_ref()
    }

    /// The running machines with their indexes.
    pub fn machines(&self) -> impl Iterator<Item = (usize, &W::Machine)> {
        (0..self.hosts.len()).filter_map(|node| Some((node, self.machine(node)?)))
    }

    /// Schedules `action` for the instant `at`.
    pub fn at(&mut self, at: Instant, action: impl FnOnce(&mut W) + 'static) {
        self.scheduled += 1;
        self.events.insert((at, self.scheduled), Box::new(action));
    }

    /// Schedules `action` after a random delay.
    pub fn after(
        &mut self,
        delay: RangeInclusive<Duration>,
        action: impl FnOnce(&mut W) + 'static,
    ) {
        let delay = self.rng.duration(*delay.start(), *delay.end());
        self.at(self.now + delay, action);
    }

    /// Sends a message over a link. `deliver` runs for each copy that arrives.
    pub fn send(&mut self, from: usize, to: usize, deliver: impl FnOnce(&mut W) + Clone + 'static) {
        if self.rng.chance(self.links.loss) {
            return;
        }
        let arrive = move |world: &mut W| {
            if !world.net().cut.contains(&(from, to)) {
                deliver(world);
            }
        };
        if self.rng.chance(self.links.duplicates) {
            self.after(Duration::ZERO..=self.links.duplicate_delay, arrive.clone());
        }
        self.after(self.links.delay.clone(), arrive);
    }

    /// Cuts the link between two nodes in both directions.
    pub fn disconnect(&mut self, a: usize, b: usize) {
        self.cut.extend([(a, b), (b, a)]);
    }

    /// Whether the link between two nodes works in both directions.
    #[must_use]
    pub fn is_connected(&self, a: usize, b: usize) -> bool {
        !self.cut.contains(&(a, b)) && !self.cut.contains(&(b, a))
    }

    /// Cuts all links between different groups. `groups` has the group of each node.
    pub fn partition(&mut self, groups: &[usize]) {
        for (a, group) in groups.iter().enumerate() {
            for b in (0..a).filter(|b| groups[*b] != *group) {
                self.disconnect(a, b);
            }
        }
    }

    /// Writes a record to the disk of `node`. After a random delay, the record and all earlier ones
    /// are [durable](World::durable).
    pub fn write(&mut self, node: usize, delay: RangeInclusive<Duration>, record: W::Record) {
        let number = self.scheduled + 1;
        self.hosts[node].writes.push_back((number, record));
        self.after(delay, move |world| sync(world, node, number));
    }

    /// The number of writes of `node` that are not durable yet.
    #[must_use]
    pub fn unsynced(&self, node: usize) -> usize {
        self.hosts[node].writes.len()
    }

    /// Keeps a timer that is early enough, so that further inputs cannot postpone a wake.
    pub(crate) fn set_timer(&mut self, node: usize) {
        let Some(due) = self.machine(node).and_then(Machine::deadline) else { return };
        if self.hosts[node].timer.is_none_or(|(_, earlier)| earlier > due) {
            let slack = Some(self.timer_slack).filter(|slack| !slack.is_zero());
            let late = slack.map(|slack| self.rng.duration(Duration::ZERO, slack));
            self.hosts[node].timer = Some((due.max(self.now) + late.unwrap_or_default(), due));
        }
    }
}

/// Completes the writes of `node` up to `number`. A crash or a later write may have done so already.
fn sync<W: World>(world: &mut W, node: usize, number: u64) {
    let host = &mut world.net().hosts[node];
    let records = take_up_to(&mut host.writes, number);
    let held = take_up_to(&mut host.held, number);
    for action in held {
        action(world);
    }
    if !records.is_empty() {
        world.durable(node, records);
    }
}

fn take_up_to<T>(queue: &mut VecDeque<(u64, T)>, number: u64) -> Vec<T> {
    let count = queue.partition_point(|(of, _)| *of <= number);
    queue.drain(..count).map(|(_, item)| item).collect()
}
