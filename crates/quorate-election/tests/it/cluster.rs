//! Simulates a small cluster of voters: messages are lost, delayed and duplicated, disks are slow,
//! links break, and nodes crash and restart with their durable state. Every step checks the
//! invariants.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use quorate_core::{
    Ballot, Configuration, Instant, LogId, Machine, MemberKind, NodeId, Outbox, Rng, Term,
};
use quorate_election::{Config, Event, Input, Message, Output, Role, Voter};
use quorate_testnet::{Links, Net, World, node_id, node_index};

use crate::script::Log;

/// A voter and its view of the log.
pub(crate) struct Process {
    voter: Voter,
    log: Log,
}

impl Machine for Process {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input, out: &mut Outbox<Output>) {
        self.voter.step(now, input, &self.log, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
        self.voter.wake(now, &self.log, out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.voter.deadline()
    }
}

/// The disk of a node, and what the checks remember about it.
#[derive(Default)]
struct Node {
    config: Config,
    ballot: Ballot,
    /// Each entry is represented by its term, which is enough to tell logs apart.
    entries: Vec<Term>,
    /// The last term in which its process was elected, and when.
    elected: (Term, Instant),
    /// When it last heard each peer in that term.
    heard: BTreeMap<usize, Instant>,
    highest_sent_term: Term,
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Coverage {
    pub(crate) elections: u64,
    pub(crate) crashes_before_durable: u64,
    pub(crate) commits: u64,
    pub(crate) quorum_lost: u64,
}

pub(crate) struct Cluster {
    pub(crate) net: Net<Self>,
    pub(crate) coverage: Coverage,
    /// The longest normal delay of a write.
    disk_millis: u64,
    /// The mean time between faults. Zero means no faults.
    fault_millis: u64,
    configuration: Configuration,
    nodes: Vec<Node>,
    committed: Vec<Term>,
    leaders: BTreeMap<Term, usize>,
    votes: BTreeMap<(usize, Term), usize>,
}

impl Cluster {
    /// A cluster without faults. The first `outgoing` members, if any, are the old voters of a joint
    /// configuration.
    pub(crate) fn new(seed: u64, members: Vec<(MemberKind, Config)>, outgoing: usize) -> Self {
        let voters = |count: usize| Configuration::of_voters((0..count).map(node_id));
        let mut configuration = voters(members.len());
        for (member, (kind, config)) in configuration.members.values_mut().zip(&members) {
            member.kind = *kind;
            member.priority = config.priority;
        }
        configuration.outgoing =
            (outgoing > 0).then(|| voters(outgoing.min(members.len())).members);
        let nodes = members.into_iter().map(|(_, config)| Node { config, ..Node::default() });
        let mut cluster = Self {
            net: Net::new(Rng::stream(seed, "cluster")),
            coverage: Coverage::default(),
            disk_millis: 5,
            fault_millis: 0,
            configuration,
            nodes: nodes.collect(),
            committed: Vec::new(),
            leaders: BTreeMap::new(),
            votes: BTreeMap::new(),
        };
        cluster.heal();
        cluster.net.after(up_to(40), Self::append);
        cluster
    }

    /// A cluster of random size, kinds, priorities and faults.
    pub(crate) fn random(seed: u64) -> Self {
        let mut rng = Rng::stream(seed, "members");
        let voters = 2 + rng.index(4);
        let mut members = Vec::new();
        for n in 0..6 {
            let kind = match n {
                _ if n < voters => MemberKind::Voter,
                _ if rng.chance(500_000) => continue,
                5 => MemberKind::Learner,
                4 => MemberKind::Observer,
                _ => MemberKind::Witness,
            };
            let priority = [100, 100, 150, 200, 0][rng.index(if n == 0 { 4 } else { 5 })];
            members
                .push((kind, Config { priority, pre_vote: rng.chance(600_000), ..Config::lan() }));
        }
        let mut cluster = Self::new(seed, members, if rng.chance(200_000) { 3 } else { 0 });
        cluster.net.links = Links {
            loss: [0, 20_000, 200_000][rng.index(3)],
            duplicates: [0, 100_000][rng.index(2)],
            delay: up_to([2, 20, 90][rng.index(3)]),
            duplicate_delay: Duration::from_secs(2),
        };
        cluster.disk_millis = [1, 10, 60][rng.index(3)];
        cluster.fault_millis = [60, 200, 500][rng.index(3)];
        cluster.net.after(up_to(400), Self::fault);
        cluster
    }

    /// Ends all faults.
    pub(crate) fn heal(&mut self) {
        self.net.links = Links::reliable(up_to(5));
        self.disk_millis = 5;
        self.fault_millis = 0;
        self.net.cut.clear();
        for node in 0..self.nodes.len() {
            self.start(node);
        }
    }

    /// Breaks the links of `node`: to it unless it `receives`, and from it unless it `sends`.
    pub(crate) fn isolate(&mut self, node: usize, receives: bool, sends: bool) {
        for other in 0..self.nodes.len() {
            if !receives {
                self.net.cut.insert((other, node));
            }
            if !sends {
                self.net.cut.insert((node, other));
            }
        }
    }

    /// The leader that a quorum follows, and its term.
    pub(crate) fn leader(&self) -> Option<(usize, Term)> {
        (0..self.nodes.len()).find_map(|node| {
            let id = node_id(node);
            let term = self.leading_term(node)?;
            let follows = |peer: &NodeId| {
                let peer = self.voter(node_index(peer));
                peer.is_some_and(|peer| peer.leader() == Some(&id) && peer.term() == term)
            };
            self.configuration.has_quorum(follows).then_some((node, term))
        })
    }

    fn voter(&self, node: usize) -> Option<&Voter> {
        self.net.machine(node).map(|process| &process.voter)
    }

    fn leading_term(&self, node: usize) -> Option<Term> {
        self.voter(node).filter(|voter| voter.role() == Role::Leader).map(Voter::term)
    }

    fn start(&mut self, node: usize) {
        if self.voter(node).is_some() {
            return;
        }
        let Node { config, ballot, entries, highest_sent_term: sent, .. } = &self.nodes[node];
        let rng = self.net.rng.fork();
        let now = self.net.now;
        let voter = Voter::new(node_id(node), config.clone(), ballot.clone(), rng, now);
        assert!(voter.term() >= *sent, "E5: n{node} sent {sent:?} and restarted with {ballot:?}");
        let log = Log { tip: tip(entries), configuration: self.configuration.clone() };
        self.net.start(node, Process { voter, log });
        self.nodes[node].elected.0 = Term::ZERO;
    }

    fn fault(&mut self) {
        if self.fault_millis == 0 {
            return;
        }
        self.net.after(up_to(self.fault_millis * 2), Self::fault);
        let rng = &mut self.net.rng;
        let victim = rng.index(self.nodes.len());
        let receives = rng.chance(300_000);
        match rng.below(10) {
            0..=3 => {
                self.coverage.crashes_before_durable += u64::from(!self.kill(victim).is_empty());
                self.net.after(up_to(400), move |cluster| cluster.start(victim));
            }
            4 => self.isolate(victim, receives, false),
            5 => self.isolate(victim, false, true),
            6 => {
                let groups: Vec<usize> = self.nodes.iter().map(|_| rng.index(2)).collect();
                self.net.partition(&groups);
            }
            7 => self.input(victim, Input::Resign),
            _ => self.net.cut.clear(),
        }
    }

    /// Every leader appends an entry and copies its whole log to some of the reachable members.
    fn append(&mut self) {
        self.net.after(up_to(40), Self::append);
        for leader in 0..self.nodes.len() {
            // The log may go on in its term after the voter has stepped down.
            let (term, _) = self.nodes[leader].elected;
            if term == Term::ZERO || self.voter(leader).map(Voter::term) != Some(term) {
                continue;
            }
            let entries = [&self.nodes[leader].entries[..], &[term]].concat();
            self.store(leader, entries.clone());
            let peers = 0..self.nodes.len();
            let holds: Vec<bool> =
                peers.map(|peer| peer == leader || self.replicate(leader, term, peer)).collect();
            if self.configuration.has_quorum(|id| holds[node_index(id)]) {
                self.coverage.commits += 1;
                assert!(entries.starts_with(&self.committed), "R2: n{leader} replaced commits");
                self.committed = entries;
            }
        }
    }

    /// A follower accepts the leader's log only if it has no unfinished write, so that entries become
    /// durable in the order of terms. Returns whether it did.
    fn replicate(&mut self, leader: usize, term: Term, peer: usize) -> bool {
        if !self.net.is_connected(leader, peer) || !self.net.rng.chance(600_000) {
            return false;
        }
        self.input(peer, Input::TermSeen { term, from: node_id(leader) });
        let admits = self.voter(peer).is_some_and(|voter| voter.current_term().admits(term));
        if !admits || self.net.unsynced(peer) > 0 {
            return false;
        }
        self.store(peer, self.nodes[leader].entries.clone());
        self.input(peer, Input::LeaderHeard { leader: node_id(leader), term });
        self.heard(leader, peer, term);
        self.input(leader, Input::PeerHeard { peer: node_id(peer) });
        true
    }

    fn store(&mut self, node: usize, entries: Vec<Term>) {
        self.step(node, |process, _, _| process.log.tip = tip(&entries));
        self.nodes[node].entries = entries;
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        let term = message.term();
        let sent = &mut self.nodes[from].highest_sent_term;
        *sent = term.max(*sent);
        match message {
            Message::Vote { .. } | Message::VoteAtOnce { .. } => self.voted(from, term, from),
            Message::VoteReply { granted: true, .. } => self.voted(from, term, to),
            _ => {}
        }
        self.net.send(from, to, move |cluster| {
            if matches!(message, Message::HeartbeatReply { .. } | Message::VoteReply { .. }) {
                cluster.heard(to, from, term);
            }
            cluster.input(to, Input::Received { from: node_id(from), message });
        });
    }

    fn heard(&mut self, leader: usize, peer: usize, term: Term) {
        if self.nodes[leader].elected.0 == term {
            self.nodes[leader].heard.insert(peer, self.net.now);
        }
    }

    fn voted(&mut self, voter: usize, term: Term, candidate: usize) {
        let first = *self.votes.entry((voter, term)).or_insert(candidate);
        assert!(first == candidate, "E3: n{voter} voted for n{first} and n{candidate} in {term:?}");
    }

    fn elected(&mut self, leader: usize, term: Term) {
        self.coverage.elections += 1;
        let id = node_id(leader);
        let node = &mut self.nodes[leader];
        node.elected = (term, self.net.now);
        node.heard = BTreeMap::new();
        let first = *self.leaders.entry(term).or_insert(leader);
        assert!(first == leader, "E1: n{first} and {id} lead {term:?}");
        assert!(node.entries.starts_with(&self.committed), "E4: {id} lacks a committed entry");
        let has_voted = |voter: &NodeId| {
            (*voter == id && node.ballot == Ballot { term, vote: Some(id.clone()) })
                || self.votes.get(&(node_index(voter), term)) == Some(&leader)
        };
        assert!(self.configuration.has_quorum(has_voted), "E6: {id} has no quorum in {term:?}");
        assert!(self.configuration.kind(&id) == Some(MemberKind::Voter), "E7: {id} is no voter");
    }
}

impl World for Cluster {
    type Machine = Process;
    type Record = Ballot;

    fn net(&mut self) -> &mut Net<Self> {
        &mut self.net
    }

    fn carry_out(&mut self, node: usize, output: Output) {
        match output {
            Output::Persist(ballot) => {
                let stalls = self.net.rng.chance(20_000);
                self.net.write(node, up_to(if stalls { 900 } else { self.disk_millis }), ballot);
            }
            Output::Send { to, message, overtakes: true } => {
                self.send(node, node_index(&to), message);
            }
            Output::Send { to, message, overtakes: false } => {
                self.when_durable(node, move |it| it.send(node, node_index(&to), message));
            }
            Output::Elected(proof) => self.elected(node, proof.term()),
            Output::Event(event) => {
                self.coverage.quorum_lost += u64::from(event == Event::QuorumLost);
            }
        }
    }

    fn durable(&mut self, node: usize, mut ballots: Vec<Ballot>) {
        self.nodes[node].ballot = ballots.pop().unwrap();
        self.input(node, Input::Persisted(self.nodes[node].ballot.clone()));
    }

    fn check(&mut self, _: usize) {
        for (leader, Node { elected: (term, since), heard, config, .. }) in
            self.nodes.iter().enumerate()
        {
            let is_recent = |peer: &NodeId| {
                let peer = node_index(peer);
                peer == leader
                    || *heard.get(&peer).unwrap_or(since) + config.election_max >= self.net.now
            };
            if self.leading_term(leader) == Some(*term) {
                assert!(self.configuration.has_quorum(is_recent), "E11: n{leader} hears no quorum");
            }
        }
    }
}

fn tip(entries: &[Term]) -> LogId {
    entries.last().map_or(LogId::ZERO, |term| LogId::new(term.0, entries.len() as u64))
}

const fn up_to(millis: u64) -> RangeInclusive<Duration> {
    Duration::from_micros(1)..=Duration::from_millis(millis)
}
