//! A simulated cluster with slow disks, a lossy network, crashes and membership changes. Each node
//! gets its own, contradicting nominations, so that two masters at once are the rule.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use quorate_core::{
    Ballot, Change, Configuration, DiskId, Entry, Instant, LogId, LogIndex, LogView as _,
    MasterNomination, Member, MemberKind, NodeId, Record, Rng, Term, Token,
};
use quorate_replication::{
    MastershipMessage, Message, ProposalId, ReadId, Replicated, ReplicatedInput as Input,
    ReplicatedMessage, ReplicatedOutput as Output, ReplicatedSetup,
};
use quorate_testnet::{Links, Net, World, node_id, node_index};

use crate::support::faults::Faults;
use crate::support::journal::{last_entry, replay};
use crate::support::ledger::{Ledger, encode};

/// Runs a cluster for each seed: first under faults, then without. Returns the sum of their marks.
pub(crate) fn run(seeds: Range<u64>, faults: impl Fn(u64) -> Faults) -> Marks {
    seeds.fold(Marks::default(), |marks, seed| {
        eprintln!("seed {seed}");
        let mut cluster = Cluster { marks, ..Cluster::new(seed, faults(seed)) };
        for _ in 0..4_000 {
            assert!(cluster.run_next(Instant::FAR));
        }
        cluster.settle();
        cluster.marks
    })
}

/// Counts events, so that a test can check that its faults happened.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Marks {
    pub(crate) leaders: u64,
    /// The client requests while two nodes considered themselves leader.
    pub(crate) competing_masters: u64,
    pub(crate) stand_ins: u64,
    pub(crate) crashes: u64,
    pub(crate) asked: u64,
    pub(crate) acked: u64,
    pub(crate) unknown: u64,
    pub(crate) reads: u64,
    pub(crate) changes: u64,
    pub(crate) installs: u64,
    pub(crate) compactions: u64,
    pub(crate) truncations: u64,
    pub(crate) messages: u64,
}

/// The journal of a node, and what the checks remember about its process.
#[derive(Default, Clone)]
struct Node {
    journal: Vec<Record>,
    /// Entries up to here were compared with the other logs.
    checked: LogId,
    committed: LogIndex,
    /// The last entry of the snapshot that a leader has sent most recently.
    offered: LogId,
    /// The last term in which it led.
    led: Term,
}

pub(crate) struct Cluster {
    pub(crate) net: Net<Self>,
    pub(crate) marks: Marks,
    faults: Faults,
    /// The first members, followed by two guests that join and leave.
    nodes: Vec<Node>,
    is_calm: bool,
    has_clients: bool,
    next_id: u64,
    /// R3: the first entry that was committed at each index. An entry that was compacted at once is
    /// missing until another node commits it.
    chosen: BTreeMap<LogIndex, LogId>,
    /// The longest list of commands that any node has applied.
    history: Vec<u64>,
    /// R1: the entry of each id, with the id before it.
    seen: BTreeMap<LogId, (LogId, Entry)>,
    /// X16: the node to which each voter has promised each term.
    promised: BTreeMap<(Term, usize), usize>,
    acked: BTreeMap<u64, LogId>,
    /// The number of commands that each open read must see.
    reads: BTreeMap<ReadId, usize>,
}

impl Cluster {
    fn new(seed: u64, faults: Faults) -> Self {
        let links = Links {
            loss: faults.loss,
            duplicates: faults.copies,
            delay: Duration::from_micros(50)..=faults.delay_max,
            duplicate_delay: faults.delay_max * 20,
        };
        let mut cluster = Self {
            net: Net::new(Rng::stream(seed, "masters")),
            marks: Marks::default(),
            nodes: vec![Node::default(); faults.voters + 2],
            faults,
            is_calm: false,
            has_clients: true,
            next_id: 0,
            chosen: BTreeMap::new(),
            history: Vec::new(),
            seen: BTreeMap::new(),
            promised: BTreeMap::new(),
            acked: BTreeMap::new(),
            reads: BTreeMap::new(),
        };
        cluster.net.links = links;
        cluster.net.timer_slack = Duration::from_micros(300);
        for node in cluster.all() {
            cluster.start(node);
        }
        let members = Configuration::of_voters((0..cluster.faults.voters).map(node_id));
        for node in 0..cluster.faults.voters {
            cluster.step(node, |machine, now, out| {
                assert!(machine.bootstrap(now, members.clone(), out));
            });
        }
        // A first member that loses its first record would have to bootstrap again.
        cluster.run(1_000);
        cluster.client();
        cluster.net.after(micros(0, 0), Self::fault);
        cluster
    }

    /// Three first members without faults. No master is named yet.
    pub(crate) fn calm(seed: u64) -> Self {
        Self { is_calm: true, ..Self::new(seed, Faults::calm(seed)) }
    }

    /// As [`calm`](Self::calm), two seconds after `n0` was named in epoch 7.
    pub(crate) fn led_by_n0(seed: u64) -> Self {
        let mut cluster = Self::calm(seed);
        cluster.tell(cluster.all(), 7, 0);
        cluster.run(2_000);
        assert_eq!(cluster.leaders(), [0], "seed {seed}");
        cluster
    }

    /// Tells `nodes` that `owner` is the master of `epoch`.
    pub(crate) fn tell(
        &mut self,
        nodes: impl IntoIterator<Item = usize>,
        epoch: u64,
        owner: usize,
    ) {
        for node in nodes {
            self.input(node, Input::Named(MasterNomination::new(epoch, node_id(owner))));
        }
    }

    /// The nodes that consider themselves leader.
    pub(crate) fn leaders(&self) -> Vec<usize> {
        self.net.machines().filter(|(_, it)| it.is_leading()).map(|(node, _)| node).collect()
    }

    /// Ends all faults and names one voter everywhere. That voter must lead, and all members must
    /// have all writes.
    pub(crate) fn settle(&mut self) {
        self.is_calm = true;
        self.net.links.loss = 0;
        self.net.links.duplicates = 0;
        if !self.faults.always_reorders {
            self.net.links.delay = self.faults.delay_max..=self.faults.delay_max;
        }
        self.net.cut.clear();
        for node in self.all() {
            self.start(node);
        }
        let owner = self.net.rng.index(self.faults.voters);
        let epoch = self.net.rng.below(3);
        self.tell(self.all(), epoch, owner);
        let before = self.chosen.len();
        self.run(20_000);
        assert_eq!(
            self.leaders(),
            [owner],
            "X19: only the named master may lead{}",
            self.picture()
        );
        assert!(self.chosen.len() > before, "X19: no progress under the named master");
        self.has_clients = false;
        self.run(60_000);
        let is_idle = !self.run_next(Instant::FAR);
        assert!(is_idle, "a healthy and idle cluster still sends messages{}", self.picture());
        let master = self.machine(owner);
        for member in master.log().configuration().ids().map(|id| self.machine(node_index(id))) {
            assert_eq!(member.applied(), master.applied(), "a member lags in an idle cluster");
            assert_eq!(member.state().commands, master.state().commands, "the states differ");
        }
        let commands: BTreeSet<u64> = master.state().commands.iter().copied().collect();
        assert_eq!(commands.len(), master.state().commands.len(), "R6: a command applied twice");
        for (command, at) in &self.acked {
            assert!(commands.contains(command), "R4: the write at {at} was lost");
        }
        for node in &self.nodes {
            drop(replay(&node.journal));
        }
    }

    /// The state of each node, for a failed test.
    fn picture(&self) -> String {
        let lines = self.net.machines().map(|(_, node)| {
            let log = node.log();
            let peers = Vec::from_iter(node.replicator().progress());
            format!(
                "\n{:?}",
                (node.mastership(), log.commit(), log.tip(), log.configuration(), peers)
            )
        });
        lines.collect()
    }

    /// Crashes a node: its memory and some of the unsynced records are lost.
    pub(crate) fn crash(&mut self, node: usize) {
        self.marks.crashes += 1;
        let mut unsynced = self.kill(node);
        unsynced.truncate(self.net.rng.index(unsynced.len() + 1));
        self.nodes[node].journal.extend(unsynced.into_iter().map(|(_, record)| record));
    }

    fn start(&mut self, node: usize) {
        if self.net.machine(node).is_some() {
            return;
        }
        let Faults { config, delay_max, fsync_max, .. } = self.faults.clone();
        let setup = ReplicatedSetup {
            config,
            pace: (delay_max * 3 + fsync_max * 2).max(Duration::from_millis(20)),
            seed: self.net.rng.next_u64(),
            ..ReplicatedSetup::new(node_id(node))
        };
        let it = &mut self.nodes[node];
        let now = self.net.now;
        let recovered = replay(&it.journal);
        self.net.start(node, Replicated::new(setup, &recovered, Ledger::default(), now).unwrap());
        // A commit index that was not on disk is learnt again.
        it.checked = LogId::ZERO;
        it.committed = recovered.commit;
        it.led = Term::ZERO;
        self.check(node);
    }

    const fn all(&self) -> Range<usize> {
        0..self.nodes.len()
    }

    fn machine(&self, node: usize) -> &Replicated<Ledger> {
        self.net.machine(node).expect("the node runs")
    }

    /// Sends requests to every node that considers itself leader, even to two at once.
    fn client(&mut self) {
        if !self.has_clients {
            return;
        }
        // The named master must be able to catch up with these small limits.
        let busy = micros(100, self.faults.pause_max_micros);
        self.net.after(if self.is_calm { micros(20_000, 100_000) } else { busy }, Self::client);
        let leaders = self.leaders();
        self.marks.competing_masters += u64::from(leaders.len() > 1);
        for leader in leaders.repeat(if self.is_calm { 1 } else { 1 + self.net.rng.index(4) }) {
            self.marks.asked += 1;
            self.next_id += 1;
            if self.net.rng.chance(200_000) {
                self.reads.insert(ReadId(self.next_id), self.acked.len());
                self.input(leader, Input::Read { id: ReadId(self.next_id) });
            } else {
                let id = ProposalId(self.next_id);
                let command = encode(&[self.next_id]);
                self.input(leader, Input::Propose { id, command });
            }
        }
    }

    fn fault(&mut self) {
        if self.is_calm {
            return;
        }
        self.net.after(micros(1_000, 40_000), Self::fault);
        if self.net.rng.chance(self.faults.election) {
            self.name_two_masters();
        }
        if self.net.rng.chance(200_000) {
            self.change_members();
        }
        let node = self.net.rng.index(self.nodes.len());
        if self.net.rng.chance(self.faults.crash) && self.net.machine(node).is_some() {
            self.crash(node);
        } else {
            self.start(node);
        }
        if self.net.rng.chance(self.faults.partition) {
            if let Some(leader) = self.net.rng.pick(&self.leaders()).copied() {
                // The isolated node still considers itself leader.
                for other in self.all() {
                    self.net.disconnect(leader, other);
                }
            }
            self.net.cut.insert((node, self.net.rng.index(self.nodes.len())));
        } else if self.net.rng.chance(60_000) {
            self.net.cut.clear();
            for peer in self.all().map(node_id) {
                let is_lost = self.net.rng.chance(300_000);
                self.input(
                    node,
                    if is_lost { Input::PeerLost(peer) } else { Input::PeerConnected(peer) },
                );
            }
        }
    }

    /// Names two masters with the same epoch. Each node hears of one of them, or of none.
    fn name_two_masters(&mut self) {
        let epoch = self.net.now.as_nanos() / 50_000_000;
        let owners = [0; 2].map(|_| self.net.rng.index(self.nodes.len()));
        for node in self.all() {
            let owner = if owners.contains(&node) { node } else { owners[self.net.rng.index(2)] };
            if self.net.rng.chance(700_000) {
                self.tell([node], epoch, owner);
            }
        }
    }

    /// Lets a guest join or leave, by a request to a node that considers itself leader.
    fn change_members(&mut self) {
        let Some(leader) = self.net.rng.pick(&self.leaders()).copied() else { return };
        let guest = node_id(self.faults.voters + self.net.rng.index(2));
        let change = match self.machine(leader).log().configuration().kind(&guest) {
            None => Change::Add { id: guest, member: learner() },
            Some(MemberKind::Learner) => Change::Promote { ids: [guest].into() },
            Some(_) => Change::Remove { id: guest, may_return: true },
        };
        self.next_id += 1;
        self.input(leader, Input::Change { id: ProposalId(self.next_id), change });
    }

    fn send(&mut self, from: usize, to: usize, message: ReplicatedMessage) {
        use ReplicatedMessage::{Log, Mastership};
        self.marks.messages += 1;
        match &message {
            Mastership(MastershipMessage::StandIn { .. }) => self.marks.stand_ins += 1,
            Mastership(MastershipMessage::Promise { term, granted: true, .. }) => {
                self.check_promise(from, *term, to);
            }
            Log(Message::Appended { matched, .. }) => self.check_ack(from, *matched),
            Log(Message::SnapshotChunk { head, .. }) => self.nodes[to].offered = head.last,
            Mastership(_) | Log(_) => {}
        }
        let input = Input::Received { from: node_id(from), disk: DiskId::NONE, message };
        self.net.send(from, to, move |cluster| cluster.input(to, input));
    }

    /// X16: a term is promised to one node only, and the promise is on disk.
    fn check_promise(&mut self, voter: usize, term: Term, to: usize) {
        let first = *self.promised.entry((term, voter)).or_insert(to);
        assert_eq!(first, to, "X16: n{voter} promised {term:?} twice");
        let ballot = Record::Ballot(Ballot { term, vote: Some(node_id(to)) });
        let is_durable = self.nodes[voter].journal.contains(&ballot);
        assert!(is_durable, "X16: n{voter} sent a promise of {term:?} that is not on disk");
    }

    /// R4: a follower acknowledges an index only after it has reached the disk.
    fn check_ack(&self, node: usize, matched: LogIndex) {
        let mut stored = self.nodes[node].journal.iter().rev().filter_map(last_entry);
        let is_durable = matched == LogIndex::ZERO || stored.any(|last| last.index >= matched);
        assert!(is_durable, "R4: n{node} acknowledged {matched}, which is not on disk");
    }

    /// R2, X17 and X18, when a node begins to lead.
    fn check_master(&mut self, node: usize) {
        let master = self.machine(node);
        let log = master.log();
        let term = master.mastership().current_term().current();
        if !master.is_leading() || self.nodes[node].led == term {
            return;
        }
        for (_, chosen) in self.chosen.range(log.first_index()..) {
            assert!(log.holds(*chosen), "R2, X17: the master of {term:?} lacks {chosen}");
        }
        let has_promised = |voter: &NodeId| {
            *voter == node_id(node) || self.promised.get(&(term, node_index(voter))) == Some(&node)
        };
        // Counts without the code under test.
        let Configuration { members, outgoing, .. } = log.configuration();
        let is_elected = std::iter::once(members).chain(outgoing).all(|half| {
            let voters = || half.iter().filter(|(_, member)| member.kind.votes());
            voters().filter(|(id, _)| has_promised(id)).count() * 2 > voters().count()
        });
        assert!(is_elected, "X18: n{node} leads {term:?} without a quorum of its members");
        self.nodes[node].led = term;
        self.marks.leaders += 1;
    }

    /// R3 for a snapshot, and R1 for the entries that follow it.
    fn check_snapshot(&mut self, node: usize, last: LogId) {
        let is_installed = self.nodes[node].offered == last;
        assert!(
            !is_installed || self.chosen.contains_key(&last.index),
            "R3: a snapshot of an uncommitted entry"
        );
        choose(&mut self.chosen, last);
        self.marks.installs += u64::from(is_installed);
        self.marks.compactions += u64::from(!is_installed);
        self.nodes[node].checked = LogId::ZERO;
        self.check_log(node);
    }

    /// R1 for every new entry of a log, R3 for every new commit, R5 and R6.
    fn check_log(&mut self, node: usize) {
        let log = self.net.machine(node).unwrap().log();
        let Node { checked, committed, .. } = &mut self.nodes[node];
        let base = log.first_index().previous();
        let base = LogId { term: log.term_at(base).unwrap(), index: base };
        if checked.index < base.index || !log.holds(*checked) {
            self.marks.truncations += u64::from(checked.index >= base.index);
            *checked = base;
        }
        for entry in log.entries(checked.index.next()..=log.tip().index) {
            let known = self.seen.entry(entry.id).or_insert_with(|| (*checked, entry.clone()));
            assert_eq!((&known.0, &known.1), (&*checked, entry), "R1: in the log of n{node}");
            *checked = entry.id;
        }
        assert!(log.commit() >= *committed, "R5: the commit of n{node} fell");
        assert!(log.tip().index >= log.commit(), "R5: n{node} truncated below its commit");
        for entry in log.entries(committed.next()..=log.commit()) {
            choose(&mut self.chosen, entry.id);
        }
        *committed = log.commit();
        let applied = &self.net.machine(node).unwrap().state().commands;
        self.history.extend(applied.iter().skip(self.history.len()));
        assert!(self.history.starts_with(applied), "R6: n{node} applied other commands");
    }
}

impl World for Cluster {
    type Machine = Replicated<Ledger>;
    type Record = (Token, Record);

    fn net(&mut self) -> &mut Net<Self> {
        &mut self.net
    }

    fn carry_out(&mut self, node: usize, output: Output) {
        match output {
            Output::Persist { token, record } => {
                if let Record::Snapshot(snapshot) = &record {
                    self.check_snapshot(node, snapshot.last);
                }
                let fsync = Duration::from_micros(20)..=self.faults.fsync_max;
                self.net.write(node, fsync, (token, record));
            }
            Output::Send { to, message, .. } => self.send(node, node_index(&to), message),
            Output::Applied { id, at, answer } => {
                choose(&mut self.chosen, at);
                if answer.is_empty() {
                    self.marks.changes += 1;
                } else {
                    self.acked.insert(id.0, at);
                    self.marks.acked += 1;
                }
            }
            Output::Unknown { .. } => self.marks.unknown += 1,
            Output::Readable { id } => {
                let least = self.reads.remove(&id).expect("a read is answered once");
                let sees = self.machine(node).state().commands.len();
                assert!(sees >= least, "a read sees {sees} writes, {least} were acknowledged");
                self.marks.reads += 1;
            }
            Output::ReadRefused { id } => {
                self.reads.remove(&id).expect("a read is answered once");
            }
            Output::Proposed { .. } | Output::Refused { .. } | Output::ChangeRefused { .. } => {}
            Output::Distrusted { peer, why } => panic!("n{node} distrusts {peer}: {why}"),
            Output::Diverged { at } => panic!("n{node} has another state at {at}"),
            Output::Failed(error) => panic!("{error}"),
        }
    }

    fn durable(&mut self, node: usize, records: Vec<(Token, Record)>) {
        let (last, _) = records[records.len() - 1];
        self.nodes[node].journal.extend(records.into_iter().map(|(_, record)| record));
        self.input(node, Input::Persisted(last));
    }

    fn check(&mut self, node: usize) {
        self.check_log(node);
        self.check_master(node);
    }
}

/// R3: one entry at each index.
fn choose(chosen: &mut BTreeMap<LogIndex, LogId>, id: LogId) {
    assert_eq!(*chosen.entry(id.index).or_insert(id), id, "R3: another entry was committed");
}

const fn micros(least: u64, most: u64) -> RangeInclusive<Duration> {
    Duration::from_micros(least)..=Duration::from_micros(most)
}

const fn learner() -> Member {
    let priority = Member::PRIORITY_DEFAULT;
    Member { kind: MemberKind::Learner, priority, address: String::new(), disk: DiskId::NONE }
}
