//! A simulated network of masters with faults of all kinds, from one seed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Instant, Machine, NodeId, Outbox, Rng};
use quorate_multi_master::{
    Actor, Cell, Change, ConsistencyLevel, Input, Key, Message, MultiMaster, Output, RequestId,
    Store, Value, VersionVector, Write, WriteError, WriteId,
};

const HOUR: u64 = 3_600_000_000;

/// A master with its disk.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) machine: Option<MultiMaster>,
    actor: Actor,
    /// Its list of masters. It was removed if it is not among them.
    masters: Range<usize>,
    /// The durable data.
    pub(crate) disk: Store,
    /// Outputs that wait for the changes before them.
    held: VecDeque<Output>,
    backup: Option<Store>,
    was_replaced: bool,
    /// The error of the wall clock, in microseconds; one hour stands for a correct clock.
    pub(crate) wall_offset: u64,
}

impl Node {
    fn run<T>(&mut self, act: impl FnOnce(&mut MultiMaster) -> T) -> Option<T> {
        self.machine.as_mut().map(act)
    }
}

/// A connection from one master to another.
#[derive(Default)]
struct Link {
    is_connected: bool,
    /// Sent messages in order.
    queue: VecDeque<Message>,
    /// Messages of earlier connections that may still arrive.
    leftovers: Vec<Message>,
}

/// The faults of a run, in millionths per step.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Faults {
    pub(crate) cut: u32,
    pub(crate) crash: u32,
    pub(crate) wipe: u32,
    pub(crate) restore: u32,
    pub(crate) drop: u32,
    /// A journal is damaged: its readable writes remain, without the knowledge of which are missing. Not
    /// together with `wipe` and `restore`, which need that knowledge to spare the only copy of a write.
    pub(crate) damage: u32,
    pub(crate) clocks: bool,
}

impl Faults {
    /// Draws half of the kinds of faults.
    pub(crate) fn mixed(rng: &mut Rng) -> Self {
        let mut draw = |rate| if rng.chance(500_000) { rate } else { 0 };
        let cut = draw(10_000);
        let crash = draw(4_000);
        let wipe = draw(2_000);
        let restore = draw(2_000);
        Self { cut, crash, wipe, restore, drop: draw(5_000), damage: 0, clocks: draw(1) == 1 }
    }
}

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    links: BTreeMap<(usize, usize), Link>,
    rng: Rng,
    pub(crate) faults: Faults,
    /// Nanoseconds since the start.
    time: u64,
    lives: u64,
    requests: u64,
    /// All writes of clients. Deletions are needed to judge missing cells.
    written: BTreeMap<WriteId, (Key, Cell)>,
    /// The register value that each write replaced on its own master.
    overwritten: BTreeMap<WriteId, Value>,
    /// The write of each request, its level, and the number of masters at that time.
    by_request: BTreeMap<RequestId, (WriteId, ConsistencyLevel, usize)>,
    pub(crate) confirmed: BTreeSet<WriteId>,
    pub(crate) answers: BTreeMap<RequestId, Result<(), WriteError>>,
    pub(crate) conflicts: Vec<(NodeId, quorate_multi_master::Conflict)>,
    /// How often a master found out that its disk was an old copy.
    pub(crate) copies_replaced: u64,
    /// Whether groups of masters have forgotten deletions without knowing of each other.
    pub(crate) has_groups: bool,
}

impl Cluster {
    pub(crate) fn new(seed: u64, nodes: usize, faults: Faults) -> Self {
        let mut rng = Rng::stream(seed, "cluster");
        let ids = (0..nodes).map(|n| NodeId::new(&format!("n{n}")).unwrap());
        let node = |id| {
            let wall_offset = if faults.clocks { [0, HOUR, 2 * HOUR][rng.index(3)] } else { HOUR };
            let disk = Store::default();
            let held = VecDeque::new();
            Node {
                id,
                machine: None,
                actor: Actor(0),
                masters: 0..nodes,
                disk,
                held,
                backup: None,
                was_replaced: false,
                wall_offset,
            }
        };
        let nodes: Vec<Node> = ids.map(node).collect();
        let mut cluster = Self {
            nodes,
            links: BTreeMap::new(),
            rng,
            faults,
            time: 0,
            lives: 0,
            requests: 0,
            written: BTreeMap::new(),
            overwritten: BTreeMap::new(),
            by_request: BTreeMap::new(),
            confirmed: BTreeSet::new(),
            answers: BTreeMap::new(),
            conflicts: Vec::new(),
            copies_replaced: 0,
            has_groups: false,
        };
        for node in 0..cluster.nodes.len() {
            cluster.start(node);
        }
        cluster
    }

    const fn now(&self) -> Instant {
        Instant::from_nanos(self.time)
    }

    fn wall(&self, node: usize) -> u64 {
        // Writes of two masters never have the same stamp, so the later one is always known.
        self.time / 1_000 + self.nodes[node].wall_offset + 100 * node as u64
    }

    fn others(&self, node: usize) -> impl Iterator<Item = usize> + use<> {
        (0..self.nodes.len()).filter(move |other| *other != node)
    }

    /// Starts the process of `node` on its disk.
    pub(crate) fn start(&mut self, node: usize) {
        self.lives += 1;
        let now = self.now();
        let actor = Actor(self.lives.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let it = &mut self.nodes[node];
        it.actor = actor;
        it.machine =
            Some(MultiMaster::new(it.id.clone(), actor, it.disk.clone(), now).part_bytes(1_000));
        self.set_masters(node, self.nodes[node].masters.clone());
        for other in self
            .others(node)
            .filter(|other| self.nodes[*other].machine.is_some())
            .collect::<Vec<_>>()
        {
            self.connect(node, other);
            self.connect(other, node);
        }
    }

    /// Gives `node` its list of masters, now and at each start.
    pub(crate) fn set_masters(&mut self, node: usize, masters: Range<usize>) {
        let list = self.nodes[masters.clone()].iter().map(|node| node.id.clone()).collect();
        let input = if masters.contains(&node) { Input::Masters(list) } else { Input::Removed };
        self.nodes[node].masters = masters;
        self.input(node, input);
    }

    /// The disk of `node`, without its knowledge of masters.
    pub(crate) fn data_of(&self, node: usize) -> Store {
        let disk = &self.nodes[node].disk;
        with_claims(disk, disk.seen())
    }

    /// Ends the process of `node`. Changes that are not durable are lost.
    pub(crate) fn crash(&mut self, node: usize) {
        self.nodes[node].machine = None;
        self.nodes[node].held.clear();
        for other in self.others(node).collect::<Vec<_>>() {
            self.disconnect(node, other);
            self.disconnect(other, node);
        }
    }

    fn connect(&mut self, from: usize, to: usize) {
        let link = self.links.entry((from, to)).or_default();
        if !link.is_connected {
            link.is_connected = true;
            self.input(from, Input::Connected(self.nodes[to].id.clone()));
        }
    }

    fn disconnect(&mut self, from: usize, to: usize) {
        let link = self.links.entry((from, to)).or_default();
        for message in link.queue.drain(..) {
            if self.rng.chance(300_000) {
                link.leftovers.push(message);
            }
        }
        if std::mem::take(&mut link.is_connected) {
            self.input(from, Input::Lost(self.nodes[to].id.clone()));
        }
    }

    /// Cuts the masters in `side` off from all others.
    pub(crate) fn cut(&mut self, side: &[usize]) {
        for a in 0..self.nodes.len() {
            for b in
                self.others(a).filter(|b| side.contains(&a) != side.contains(b)).collect::<Vec<_>>()
            {
                self.disconnect(a, b);
            }
        }
    }

    /// Connects all running masters.
    pub(crate) fn heal(&mut self) {
        for a in 0..self.nodes.len() {
            for b in self.others(a) {
                if self.nodes[a].machine.is_some() && self.nodes[b].machine.is_some() {
                    self.connect(a, b);
                }
            }
        }
    }

    pub(crate) fn input(&mut self, node: usize, input: Input) {
        let now = self.now();
        let mut out = Outbox::new();
        self.nodes[node].run(|machine| {
            machine.handle(now, input, &mut out);
            if machine.deadline().is_some_and(|due| due <= now) {
                machine.wake(now, &mut out);
            }
        });
        self.nodes[node].held.extend(out.drain());
    }

    /// Requests a write. The answer follows when the disk was synced.
    pub(crate) fn write(
        &mut self,
        node: usize,
        write: Write,
        level: ConsistencyLevel,
    ) -> RequestId {
        self.requests += 1;
        let id = RequestId(self.requests);
        let before = self.number(node);
        let old = match (&write, &self.nodes[node].machine) {
            (Write::Set { name, .. } | Write::Delete { name }, Some(machine)) => {
                machine.store().register(name).cloned()
            }
            _ => None,
        };
        let wall = self.wall(node);
        let within = Duration::from_secs(2);
        self.input(node, Input::Write { id, write, level, wall, within });
        if self.number(node) > before {
            // Higher numbers belong to older writes that the master has numbered again.
            let write = WriteId { actor: self.nodes[node].actor, number: before + 1 };
            let machine = self.nodes[node].machine.as_ref().unwrap();
            let mut cells = machine.store().cells();
            // A write must replace everything that its master had seen.
            let (key, cell) = cells.find(|(_, cell)| cell.id() == write).expect("the write lost");
            let seen = self.written.iter().filter(|(id, _)| machine.store().seen().covers(**id));
            for (id, (_, older)) in seen.filter(|(_, (other, _))| other == key) {
                assert!(cell.replaces(older), "{write:?} is not later than {id:?}");
            }
            self.written.insert(write, (key.clone(), cell.clone()));
            self.overwritten.extend(old.map(|old| (write, Value::Bytes(old))));
            self.by_request.insert(id, (write, level, self.nodes[node].masters.len()));
        }
        id
    }

    fn number(&self, node: usize) -> u64 {
        let it = &self.nodes[node];
        it.machine.as_ref().map_or(0, |machine| machine.store().seen().get(it.actor))
    }

    /// Writes the next changes of `node` to its disk, and carries out the outputs after them.
    pub(crate) fn sync(&mut self, node: usize, changes: usize) {
        let mut changes = changes;
        while let Some(output) = self.nodes[node].held.pop_front() {
            match output {
                Output::Persist(_) if changes == 0 => {
                    return self.nodes[node].held.push_front(output);
                }
                Output::Persist(change) => {
                    changes -= 1;
                    self.nodes[node].disk.apply(&change);
                }
                Output::Send { to, message } => {
                    let to = self.nodes.iter().position(|node| node.id == to).unwrap();
                    let link = self.links.entry((node, to)).or_default();
                    if link.is_connected && !self.rng.chance(self.faults.drop) {
                        link.queue.push_back(message);
                    }
                }
                Output::Answer { id, outcome } => {
                    if outcome.is_ok()
                        && let Some((write, level, masters)) = self.by_request.get(&id)
                    {
                        self.check_level(*write, *level, *masters);
                        self.confirmed.insert(*write);
                    }
                    self.answers.insert(id, outcome);
                }
                Output::Conflict(conflict) => {
                    self.conflicts.push((self.nodes[node].id.clone(), conflict));
                }
                Output::CopyReplaced { .. } => self.copies_replaced += 1,
            }
        }
    }

    /// Lets `nanos` pass, and then delivers what was sent before.
    pub(crate) fn tick(&mut self, nanos: u64) {
        self.pass(nanos);
        for node in 0..self.nodes.len() {
            self.sync(node, usize::MAX);
        }
        let waiting: Vec<_> =
            self.links.iter().map(|(ends, link)| (*ends, link.queue.len())).collect();
        for ((from, to), messages) in waiting {
            for _ in 0..messages {
                self.deliver(from, to, false);
            }
        }
    }

    /// Delivers one message, or a leftover of an earlier connection.
    fn deliver(&mut self, from: usize, to: usize, leftover: bool) {
        let Some(link) = self.links.get_mut(&(from, to)) else { return };
        let message = if leftover && !link.leftovers.is_empty() {
            Some(link.leftovers.swap_remove(self.rng.index(link.leftovers.len())))
        } else {
            link.queue.pop_front()
        };
        if let Some(message) = message {
            self.input(to, Input::Received { from: self.nodes[from].id.clone(), message });
        }
    }

    pub(crate) fn pass(&mut self, nanos: u64) {
        self.time += nanos;
        let now = self.now();
        for node in &mut self.nodes {
            let mut out = Outbox::new();
            node.run(|machine| {
                if machine.deadline().is_some_and(|due| due <= now) {
                    machine.wake(now, &mut out);
                }
            });
            node.held.extend(out.drain());
        }
    }

    /// Runs `steps` random events.
    pub(crate) fn run(&mut self, steps: u64) {
        for step in 0..steps {
            if step % 500 == 0 {
                self.check_seen();
            }
            let node = self.rng.index(self.nodes.len());
            let other = self.rng.index(self.nodes.len());
            match self.rng.below(100) {
                0..15 => self.random_write(node),
                15..20 => {
                    let nanos = [1, 50, 1_000][self.rng.index(3)] * 1_000_000;
                    self.pass(nanos);
                }
                20..45 => {
                    let changes = self.rng.index(8);
                    self.sync(node, changes);
                }
                roll => self.deliver(node, other, roll < 47),
            }
            self.strike(node);
        }
    }

    fn strike(&mut self, node: usize) {
        let faults = self.faults;
        if faults.clocks && self.rng.chance(2_000) {
            self.nodes[node].wall_offset = [HOUR, 2 * HOUR, 500_000 * HOUR][self.rng.index(3)];
        }
        if self.rng.chance(faults.cut) {
            if self.rng.chance(500_000) {
                self.heal();
            } else {
                let mut side = Vec::new();
                for other in self.others(node) {
                    if self.rng.chance(500_000) {
                        side.push(other);
                    }
                }
                self.cut(&side);
            }
        }
        if self.nodes[node].machine.is_none() {
            if self.rng.chance(100_000) {
                self.start(node);
            }
            return;
        }
        if self.rng.chance(faults.crash) {
            self.crash(node);
        }
        if self.rng.chance(20_000) && self.nodes[node].held.is_empty() {
            self.snapshot(node);
        }
        if self.rng.chance(faults.restore) {
            self.nodes[node].backup = Some(self.nodes[node].disk.clone());
        }
        if self.rng.chance(faults.restore)
            && self.is_replaceable(node)
            && let Some(backup) = self.nodes[node].backup.clone()
        {
            self.crash(node);
            self.nodes[node].disk = backup;
            self.nodes[node].was_replaced = true;
        }
        if self.rng.chance(faults.damage) {
            self.crash(node);
            self.nodes[node].disk = with_claims(&self.nodes[node].disk, &VersionVector::default());
            self.nodes[node].was_replaced = true;
        }
        if self.rng.chance(faults.wipe) && self.is_replaceable(node) {
            self.wipe(node);
        }
    }

    /// Replaces the journal of `node` by a snapshot, which lacks the forgotten deletions and all that is not encoded.
    pub(crate) fn snapshot(&mut self, node: usize) {
        if let Some(machine) = &self.nodes[node].machine {
            let encoded = quorate_tokio::encode(machine.store()).unwrap();
            self.nodes[node].disk = quorate_tokio::decode(&encoded).unwrap();
        }
    }

    /// Ends the process of `node` and replaces its disk by an empty one.
    pub(crate) fn wipe(&mut self, node: usize) {
        self.crash(node);
        self.nodes[node].disk = Store::default();
        self.nodes[node].backup = None;
        self.nodes[node].was_replaced = true;
    }

    /// Whether other disks have all confirmed writes of `node`.
    fn is_replaceable(&self, node: usize) -> bool {
        let mut mine = self.confirmed.iter().filter(|id| self.nodes[node].disk.seen().covers(**id));
        mine.all(|id| self.others(node).any(|other| self.nodes[other].disk.seen().covers(*id)))
    }

    fn random_write(&mut self, node: usize) {
        let name: std::sync::Arc<str> = format!("k{}", self.rng.below(6)).into();
        let value = Bytes::from(self.rng.below(1_000_000).to_string());
        let element = Bytes::from(self.rng.below(4).to_string());
        let write = match self.rng.below(6) {
            0 | 1 => Write::Set { name, value },
            2 => Write::Delete { name },
            3 => Write::Add { name, by: 1 },
            4 => Write::Insert { name, element },
            _ => Write::Remove { name, element },
        };
        let levels =
            [ConsistencyLevel::Eventual, ConsistencyLevel::Quorum, ConsistencyLevel::Strong];
        let level = levels[self.rng.index(3)];
        self.write(node, write, level);
    }

    /// Ends all faults and waits until the masters have exchanged everything.
    pub(crate) fn settle(&mut self) {
        self.faults = Faults::default();
        for node in 0..self.nodes.len() {
            if self.nodes[node].machine.is_none() {
                self.start(node);
            }
        }
        self.heal();
        for _ in 0..60 {
            self.flush();
            self.pass(1_000_000_000);
        }
        self.flush();
    }

    /// Delivers and syncs everything that is under way.
    pub(crate) fn flush(&mut self) {
        for _ in 0..200 {
            let mut idle = true;
            for node in 0..self.nodes.len() {
                idle &= self.nodes[node].held.is_empty();
                self.sync(node, usize::MAX);
            }
            for (from, to) in self.links.keys().copied().collect::<Vec<_>>() {
                let link = &self.links[&(from, to)];
                let waiting = link.queue.len() + link.leftovers.len();
                idle &= waiting == 0;
                for _ in 0..waiting {
                    self.deliver(from, to, true);
                }
            }
            if idle {
                return;
            }
        }
        panic!("the masters never stop talking");
    }

    /// Checks that all masters are equal and have every confirmed write.
    pub(crate) fn check(&self) {
        let stores: Vec<&Store> =
            self.nodes.iter().map(|node| node.machine.as_ref().unwrap().store()).collect();
        for (node, store) in self.nodes.iter().zip(&stores) {
            assert_eq!(store.seen(), stores[0].seen(), "{} has seen other writes", node.id);
            let cells = |store: &Store| -> Vec<(Key, WriteId, Value)> {
                let cells = store.cells().filter(|(_, cell)| *cell.value() != Value::Deleted);
                cells.map(|(key, cell)| (key.clone(), cell.id(), cell.value().clone())).collect()
            };
            assert_eq!(cells(store), cells(stores[0]), "{} differs from n0", node.id);
        }
        for id in &self.confirmed {
            assert!(self.has(stores[0], id), "the confirmed write {id:?} is lost");
            assert!(!self.is_undone(stores[0], id), "an earlier value has replaced {id:?}");
            assert!(!self.is_resurrected(stores[0], id), "the value that {id:?} replaced is back");
        }
    }

    /// Whether `store` has the value that the write `id` replaced, although no client wrote it a second time.
    fn is_resurrected(&self, store: &Store, id: &WriteId) -> bool {
        let (key, _) = &self.written[id];
        let Some(old) = self.overwritten.get(id) else { return false };
        let writes =
            self.written.values().filter(|(other, cell)| other == key && cell.value() == old);
        store.cell(key).map(Cell::value) == Some(old) && writes.count() == 1
    }

    /// Whether the value in `store` was written before the write `id`, whatever its rank has become since. Nothing
    /// remains of a write that was deleted, so a value that its deleter never saw may take its place.
    fn is_undone(&self, store: &Store, id: &WriteId) -> bool {
        let (key, cell) = &self.written[id];
        let present = store.cell(key).map_or(&Value::Deleted, Cell::value);
        !self.written.values().any(|(other, write)| {
            // The IDs decide between simultaneous writes, and renumbering changes them.
            let is_earlier = cell.replaces(write) && cell.stamp() != write.stamp();
            other == key && !is_earlier && [present, &Value::Deleted].contains(&write.value())
        })
    }

    fn check_level(&self, write: WriteId, level: ConsistencyLevel, masters: usize) {
        let needed = match level {
            ConsistencyLevel::Eventual => 1,
            ConsistencyLevel::Quorum => masters / 2 + 1,
            ConsistencyLevel::Strong => masters,
        };
        // A disk that was replaced since its acknowledgement counts.
        let lost = self.nodes.iter().filter(|node| node.was_replaced).count();
        let disks = self.nodes.iter().filter(|node| node.disk.seen().covers(write)).count();
        assert!(disks + lost >= needed, "{write:?} is on {disks} disks, not on {needed}");
    }

    /// Whether `store` has the write, a later one under its key, or has forgotten such a deletion.
    fn has(&self, store: &Store, id: &WriteId) -> bool {
        let (key, cell) = &self.written[id];
        let is_deletion = |(other, later): &&(Key, Cell)| {
            // Of two simultaneous writes, a rescue may let either win.
            let is_tie = self.has_groups && cell.stamp() == later.stamp();
            other == key && *later.value() == Value::Deleted && (is_tie || !cell.replaces(later))
        };
        // A restart brings back a tombstone of one group, but not a later one that the other group has forgotten.
        let is_replayed = |present: &Cell| {
            self.has_groups && *present.value() == Value::Deleted && cell.replaces(present)
        };
        match store.cell(key).filter(|present| !is_replayed(present)) {
            Some(present) => !cell.replaces(present),
            None => self.written.values().any(|write| is_deletion(&write)),
        }
    }

    /// Checks that each running master has the writes that it claims to have.
    fn check_seen(&self) {
        for node in &self.nodes {
            let Some(store) = node.machine.as_ref().map(MultiMaster::store) else { continue };
            for id in self.written.keys().filter(|id| store.seen().covers(**id)) {
                assert!(self.has(store, id), "{} claims to have {id:?}", node.id);
            }
        }
    }
}

/// A store with the same writes that claims to have those in `seen`.
pub(crate) fn with_claims(store: &Store, seen: &VersionVector) -> Store {
    let cells: Vec<(&Key, &Cell)> = store.cells().collect();
    let received = (cells, seen, 0_u64);
    let received = quorate_tokio::decode(&quorate_tokio::encode(&received).unwrap()).unwrap();
    let mut rest = Store::default();
    rest.apply(&Change::Merge(received));
    rest
}
