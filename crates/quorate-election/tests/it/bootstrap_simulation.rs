//! Simulates nodes without a cluster: links break, messages are lost and duplicated, disks are slow,
//! and processes crash and restart with their durable state. Every step checks E12.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::{
    BootstrapBallot, BootstrapPromise, BootstrapProposal, ClusterId, DiskId, MemberKind, NodeId,
    Rng,
};
use quorate_election::{
    Bootstrap, BootstrapConfig, BootstrapInput as Input, BootstrapOutput as Output, Candidate,
    Discovery,
};
use quorate_testnet::{Links, Net, World, node_id, node_index};

pub(crate) enum Record {
    Promise(BootstrapPromise),
    Formed(ClusterId),
}

#[derive(Default)]
pub(crate) struct Node {
    priority: u8,
    /// How many disks the node has lost.
    lost_disks: u64,
    promise: BootstrapPromise,
    /// The cluster on its disk.
    pub(crate) formed: Option<ClusterId>,
    /// The cluster that its process knows, durable or not.
    pub(crate) known_cluster: Option<ClusterId>,
    /// An earlier cluster of which it hears in gossip.
    pub(crate) gossiped_cluster: Option<ClusterId>,
}

impl Node {
    const fn disk(&self) -> DiskId {
        DiskId(1 + self.lost_disks)
    }
}

pub(crate) struct BootstrapSimulation {
    pub(crate) net: Net<Self>,
    /// The longest delay of a write.
    pub(crate) disk_millis: u64,
    /// The mean time between faults. Zero means no faults.
    fault_millis: u64,
    pub(crate) nodes: Vec<Node>,
    /// The seed list, the same on every node.
    seeds: Vec<usize>,
    min_nodes: usize,
    /// The cluster that was created, and its first members.
    pub(crate) created: Option<(ClusterId, BTreeSet<usize>)>,
    pub(crate) crashes_while_writing: u64,
}

impl BootstrapSimulation {
    /// `count` nodes without faults.
    pub(crate) fn new(seed: u64, count: usize, seeds: Vec<usize>, min_nodes: usize) -> Self {
        let mut rng = Rng::stream(seed, "birth");
        let node = |_| Node { priority: [100, 100, 150][rng.index(3)], ..Node::default() };
        let mut simulation = Self {
            nodes: (0..count).map(node).collect(),
            net: Net::new(rng),
            disk_millis: 5,
            fault_millis: 0,
            seeds,
            min_nodes,
            created: None,
            crashes_while_writing: 0,
        };
        simulation.heal();
        for node in 0..count {
            simulation.start(node);
            simulation.net.after(millis(1)..=millis(1), move |it| it.discover(node));
        }
        simulation
    }

    /// Starts faults of random kinds and rates.
    pub(crate) fn start_faults(&mut self, rng: &mut Rng) {
        self.net.links.loss = [0, 50_000, 300_000][rng.index(3)];
        self.net.links.duplicates = [0, 200_000][rng.index(2)];
        self.net.links.duplicate_delay = millis(4_000);
        self.fault_millis = [40, 150, 600][rng.index(3)];
        self.disk_millis = [2, 30, 300][rng.index(3)];
        self.net.at(self.net.now + millis(self.fault_millis), Self::fault);
    }

    /// Ends all faults.
    pub(crate) fn heal(&mut self) {
        self.net.cut.clear();
        self.net.links = Links::reliable(millis(1)..=millis(8));
        self.fault_millis = 0;
        self.disk_millis = 5;
    }

    fn fault(&mut self) {
        if self.fault_millis == 0 {
            return;
        }
        self.net.after(millis(1)..=millis(self.fault_millis * 2), Self::fault);
        let rng = &mut self.net.rng;
        let victim = rng.index(self.nodes.len());
        let other = rng.index(self.nodes.len());
        match rng.below(4) {
            0 => self.crash(victim),
            1 => self.net.cut.clear(),
            2 => {
                let groups: Vec<usize> = self.nodes.iter().map(|_| rng.index(3)).collect();
                self.net.cut.clear();
                self.net.partition(&groups);
            }
            _ => self.net.cut.extend([(victim, other)]),
        }
    }

    /// Tells `node` again and again which nodes it can reach.
    fn discover(&mut self, node: usize) {
        self.net.after(millis(20)..=millis(400), move |it| it.discover(node));
        let running = self.net.machines().map(|(other, _)| other);
        let seen: Vec<usize> =
            running.filter(|other| self.net.is_connected(node, *other)).collect();
        let candidate = |other: &usize| {
            let it = &self.nodes[*other];
            let address = format!("n{other}:1");
            let priority = it.priority;
            let disk = it.disk();
            let kind = MemberKind::Voter;
            (node_id(*other), Candidate { priority, address, disk, kind })
        };
        let cluster_of = |other: &usize| self.nodes[*other].known_cluster;
        let discovery = Discovery {
            candidates: seen.iter().filter(|it| cluster_of(it).is_none()).map(candidate).collect(),
            seeds: self.seeds.iter().map(|it| seen.contains(it).then(|| node_id(*it))).collect(),
            ambiguous_seed: None,
            cluster: seen.iter().find_map(cluster_of).or(self.nodes[node].gossiped_cluster),
        };
        self.input(node, Input::Saw(discovery));
    }

    pub(crate) fn start(&mut self, node: usize) {
        if self.net.machine(node).is_none() {
            let it = &mut self.nodes[node];
            let config = BootstrapConfig::new(self.min_nodes);
            let id = node_id(node);
            let rng = self.net.rng.fork();
            let now = self.net.now;
            self.net
                .start(node, Bootstrap::new(id, config, it.promise.clone(), it.formed, rng, now));
            it.known_cluster = it.formed;
        }
    }

    /// Kills `node` until the test starts it again.
    pub(crate) fn lose(&mut self, node: usize) {
        self.crashes_while_writing += u64::from(!self.kill(node).is_empty());
        self.nodes[node].known_cluster = None;
    }

    fn crash(&mut self, node: usize) {
        self.lose(node);
        self.net.after(millis(1)..=millis(2_000), move |it| it.start(node));
    }

    pub(crate) fn lose_disk(&mut self, node: usize) {
        self.crash(node);
        let Node { priority, lost_disks, .. } = self.nodes[node];
        self.nodes[node] = Node { priority, lost_disks: lost_disks + 1, ..Node::default() };
    }

    /// Does the same as `quoratectl bootstrap abort`, on every node.
    pub(crate) fn abort(&mut self) {
        for node in 0..self.nodes.len() {
            self.crash(node);
            let round = self.nodes[node].promise.promised.round + 1;
            let promised = BootstrapBallot { round, ..BootstrapBallot::default() };
            self.nodes[node].promise = BootstrapPromise { promised, accepted: None };
        }
    }

    /// A node with an accepted proposal of another node on its disk.
    pub(crate) fn follower(&self) -> Option<usize> {
        (0..self.nodes.len()).find(|node| {
            let accepted = self.nodes[*node].promise.accepted.as_ref();
            accepted.is_some_and(|(ballot, _)| ballot.proposer != Some(node_id(*node)))
        })
    }

    /// The nodes for which `cluster` returns a cluster.
    pub(crate) fn nodes_with(&self, cluster: fn(&Node) -> Option<ClusterId>) -> BTreeSet<usize> {
        (0..self.nodes.len()).filter(|node| cluster(&self.nodes[*node]).is_some()).collect()
    }

    /// The statuses of the running nodes, one on each line.
    pub(crate) fn statuses(&self) -> String {
        self.net.machines().map(|(node, it)| format!("\nn{node}: {}", it.status())).collect()
    }

    fn write(&mut self, node: usize, record: Record) {
        self.net.write(node, millis(1)..=millis(self.disk_millis), record);
    }
}

impl World for BootstrapSimulation {
    type Machine = Bootstrap;
    type Record = Record;

    fn net(&mut self) -> &mut Net<Self> {
        &mut self.net
    }

    fn carry_out(&mut self, node: usize, output: Output) {
        match output {
            Output::Persist(promise) => self.write(node, Record::Promise(promise)),
            Output::Send { to, message } => self.when_durable(node, move |it| {
                let from = node_id(node);
                let to = node_index(&to);
                it.net.send(node, to, move |it| it.input(to, Input::Received { from, message }));
            }),
            Output::Founded(BootstrapProposal { cluster, configuration }) => {
                let created = (cluster, configuration.ids().map(node_index).collect());
                assert_eq!(*self.created.get_or_insert_with(|| created.clone()), created, "E12");
                let has_disk =
                    |id: &NodeId| configuration.accepts_disk(id, self.nodes[node_index(id)].disk());
                assert!(configuration.has_quorum(has_disk), "{cluster} can never elect a leader");
                self.nodes[node].known_cluster = Some(cluster);
                self.write(node, Record::Formed(cluster));
            }
            Output::Conflict { ours, theirs } => panic!("E12: n{node} of {ours} met {theirs}"),
        }
    }

    fn durable(&mut self, node: usize, records: Vec<Record>) {
        for record in records {
            match record {
                Record::Promise(promise) => {
                    self.nodes[node].promise = promise.clone();
                    self.input(node, Input::Persisted(promise));
                }
                Record::Formed(cluster) => self.nodes[node].formed = Some(cluster),
            }
        }
    }
}

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
