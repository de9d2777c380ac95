//! Elections on slow disks and over networks that lose packets, in simulated time.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{Ballot, Configuration, Instant, LogId, Rng, Term};
use quorate_election::{Config, Input, Message, Output, Role, StandaloneElection};
use quorate_testnet::{Net, World, node_id, node_index};

use crate::script::Script;

const MILLISECOND: Duration = Duration::from_millis(1);

/// A disk on which one sync writes everything that waits.
#[derive(Clone, Default)]
struct Disk {
    sync: Duration,
    /// When the last planned sync starts and ends.
    last: (Instant, Instant),
    /// Whether the disk is busy with syncs of entries all the time.
    is_busy: bool,
}

impl Disk {
    /// Plans the syncs of entries that start before `now`.
    fn advance(&mut self, now: Instant) {
        while self.is_busy && self.last.1 < now {
            self.last = (self.last.1, self.last.1 + self.sync);
        }
    }

    /// How long a write that starts at `now` takes.
    fn write(&mut self, now: Instant) -> Duration {
        self.advance(now);
        if self.last.0 < now {
            let start = self.last.1.max(now);
            self.last = (start, start + self.sync);
        }
        self.last.1.since(now)
    }
}

/// The faults of all connections. Messages keep their order.
#[derive(Clone, Copy)]
enum Loss {
    None,
    /// Lost messages per million.
    Dropped(u32),
    /// Lost packets per million. Each is retransmitted and arrives after 250 ms. As with TCP, later
    /// messages wait for it.
    Late(u32),
}

struct Cluster {
    net: Net<Self>,
    disks: Vec<Disk>,
    loss: Loss,
    delay: Duration,
    /// The node that receives nothing.
    deaf: Option<usize>,
    /// When the last message arrives, by sender and receiver.
    arrivals: BTreeMap<(usize, usize), Instant>,
    /// The term of the last reply to a heartbeat, by leader and follower.
    heard: BTreeMap<(usize, usize), Term>,
}

impl Cluster {
    fn new(seed: u64, syncs: &[u32], priorities: &[u8]) -> Self {
        let mut voters = Configuration::of_voters((0..syncs.len()).map(node_id));
        for (member, priority) in voters.members.values_mut().zip(priorities) {
            member.priority = *priority;
        }
        let mut net = Net::new(Rng::stream(seed, "slow"));
        for node in 0..syncs.len() {
            let id = node_id(node);
            let config = Config::steady();
            let voters = voters.clone();
            let ballot = Ballot::default();
            let rng = net.rng.fork();
            let election = StandaloneElection::new(id, config, voters, ballot, rng, net.now);
            net.start(node, election.skipping_stalls(net.now));
        }
        let disk =
            |sync: &u32| Disk { sync: MILLISECOND * *sync, is_busy: true, ..Disk::default() };
        let disks = syncs.iter().map(disk).collect();
        let arrivals = [].into();
        let heard = [].into();
        Self { net, disks, loss: Loss::None, delay: MILLISECOND, deaf: None, arrivals, heard }
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        let delay = match self.loss {
            _ if self.deaf == Some(to) => return,
            Loss::Dropped(chance) if self.net.rng.chance(chance) => return,
            Loss::Late(chance) if self.net.rng.chance(chance) => self.delay + MILLISECOND * 250,
            Loss::None | Loss::Dropped(_) | Loss::Late(_) => self.delay,
        };
        let arrival = self.arrivals.entry((from, to)).or_default();
        *arrival = (self.net.now + delay).max(*arrival);
        self.net.at(*arrival, move |cluster| {
            if let Message::HeartbeatReply { term } = message {
                cluster.heard.insert((to, from), term);
            }
            // The messages in flight are lost with their sender.
            if cluster.net.machine(from).is_some() {
                cluster.input(to, Input::Received { from: node_id(from), message });
            }
        });
    }

    /// The leader that has heard a quorum in its term.
    fn leader(&self) -> Option<usize> {
        let mut voters = self.net.machines().map(|(node, election)| (node, election.voter()));
        let leader = voters.find(|(node, voter)| {
            let heard =
                self.heard.iter().filter(|(by, term)| by.0 == *node && **term == voter.term());
            voter.role() == Role::Leader && heard.count() + 1 > self.disks.len() / 2
        });
        leader.map(|(node, _)| node)
    }

    /// Runs for a millisecond. Returns whether there is a leader.
    fn tick(&mut self) -> bool {
        self.run(1);
        self.leader().is_some()
    }

    /// Runs until there is a leader. Returns the time in milliseconds, at most `most`.
    fn run_until_led(&mut self, most: u32) -> u32 {
        for elapsed in 1..most {
            if self.tick() {
                return elapsed;
            }
        }
        most
    }

    fn set_syncs(&mut self, syncs: &[u32]) {
        for (disk, sync) in self.disks.iter_mut().zip(syncs) {
            disk.advance(self.net.now);
            disk.sync = MILLISECOND * *sync;
        }
    }

    /// Ends the leader's process. Its host refuses new connections.
    fn crash_leader(&mut self) {
        let leader = self.leader().expect("there is a leader");
        self.kill(leader);
        for node in 0..self.disks.len() {
            self.input(node, Input::LeaderLost { leader: node_id(leader) });
        }
    }
}

impl World for Cluster {
    type Machine = StandaloneElection;
    type Record = Ballot;

    fn net(&mut self) -> &mut Net<Self> {
        &mut self.net
    }

    fn carry_out(&mut self, node: usize, output: Output) {
        match output {
            Output::Persist(ballot) => {
                let takes = self.disks[node].write(self.net.now);
                self.net.write(node, takes..=takes, ballot);
            }
            Output::Send { to, message, overtakes: true } => {
                self.send(node, node_index(&to), message);
            }
            Output::Send { to, message, overtakes: false } => {
                self.when_durable(node, move |it| it.send(node, node_index(&to), message));
            }
            Output::Elected(_) | Output::Event(_) => {}
        }
    }

    fn durable(&mut self, node: usize, mut ballots: Vec<Ballot>) {
        self.input(node, Input::Persisted(ballots.pop().unwrap()));
    }
}

/// The time in milliseconds from the crash of the leader to the next leader, for each of 40 seeds,
/// in ascending order. The disks switch to `syncs` once the first leader is elected.
fn failovers(syncs: &[u32], loss: Loss) -> Vec<u32> {
    let failover = |seed| {
        let mut cluster = Cluster::new(seed, &vec![2; syncs.len()], &[]);
        cluster.run_until_led(1_000);
        cluster.set_syncs(syncs);
        cluster.loss = loss;
        cluster.run(1_000);
        cluster.run_until_led(60_000);
        cluster.crash_leader();
        cluster.run_until_led(60_000)
    };
    let mut times: Vec<u32> = (0..40).map(failover).collect();
    times.sort_unstable();
    times
}

#[test]
fn on_fast_disks_a_refused_connection_costs_a_heartbeat() {
    for voters in [3, 5] {
        let times = failovers(&vec![2; voters], Loss::None);
        assert!(times[20] < 30 && times[39] < 60, "{times:?}");
    }
}

/// The default timeouts lie within 50 ms, and all followers have heard the last heartbeat at the same moment.
#[test]
fn after_a_silent_failure_five_or_seven_voters_seldom_split_their_votes() {
    for (voters, sync) in [(5, 2), (7, 2), (5, 10), (7, 10)] {
        let mut splits = 0;
        let mut times = Vec::new();
        for seed in 0..200 {
            let mut cluster = Cluster::new(seed, &vec![sync; voters], &[]);
            cluster.run_until_led(10_000);
            cluster.run(50 + seed % 50);
            let term = |cluster: &Cluster| {
                cluster.net.machines().map(|(_, it)| it.voter().term()).max().unwrap()
            };
            let before = term(&cluster);
            cluster.kill(cluster.leader().unwrap());
            times.push(cluster.run_until_led(10_000));
            splits += usize::from(term(&cluster) > before.next());
        }
        times.sort_unstable();
        println!(
            "{voters} voters, {sync} ms: {splits} splits, {:?}",
            [times[100], times[197], times[199]]
        );
        assert!(splits <= 2, "{voters} x {sync} ms: {splits} of 200 needed a second term");
        // The primary tolerates 400 ms without a leader.
        assert!(times[100] < 350 && times[197] < 400, "{voters} x {sync} ms: {times:?}");
    }
}

#[test]
fn on_slow_disks_an_election_takes_as_long_as_a_few_syncs() {
    for (sync, voters) in [(150, 3), (150, 5), (500, 3), (500, 5)] {
        // A write may have to wait for the sync in progress, so each of the two votes takes up to
        // two syncs.
        let times = failovers(&vec![sync; voters], Loss::None);
        assert!(times[35] <= 4 * sync + 10, "{voters} x {sync} ms: {times:?}");
        assert!(times[39] <= 8 * sync + 300, "{voters} x {sync} ms: {times:?}");
    }
}

#[test]
fn a_voter_with_a_slow_disk_delays_only_elections_that_need_its_vote() {
    let needed = failovers(&[2, 2, 500], Loss::None);
    assert!(needed[39] <= 2 * 500 + 50, "{needed:?}");
    let spare = failovers(&[2, 2, 2, 2, 500], Loss::None);
    assert!(spare[20] < 30 && spare[39] < 500, "{spare:?}");
    // Two candidates with fast disks receive all slow votes at the same time.
    let most = failovers(&[2, 2, 500, 500, 500], Loss::None);
    assert!(most[39] <= 3 * 1_000 + 50, "{most:?}");
}

#[test]
fn a_cluster_that_loses_messages_has_a_leader_within_three_seconds() {
    for (voters, sync) in [(3, 2), (5, 2), (3, 150)] {
        let times = failovers(&vec![sync; voters], Loss::Dropped(300_000));
        assert!(times[39] < 3_000, "{voters} x {sync} ms: {times:?}");
    }
}

#[test]
fn with_packet_retransmission_most_elections_take_less_than_three_seconds() {
    let times = failovers(&[2; 3], Loss::Late(100_000));
    assert!(times[39] < 3_000, "{times:?}");
    for voters in [3, 5] {
        let times = failovers(&vec![2; voters], Loss::Late(300_000));
        assert!(times[30] < 3_000, "{voters} voters: {times:?}");
    }
}

#[test]
fn elections_are_fast_again_as_soon_as_the_disks_are() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(seed, &[500; 5], &[]);
        cluster.run_until_led(10_000);
        cluster.crash_leader();
        cluster.run_until_led(10_000);
        cluster.set_syncs(&[2; 5]);
        cluster.run(1_000);
        cluster.crash_leader();
        let time = cluster.run_until_led(10_000);
        assert!(time < 60, "seed {seed}: {time} ms");
    }
}

#[test]
fn the_highest_priority_leads_first_on_slow_disks_too() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(seed, &[150; 5], &[100, 100, 100, 200, 100]);
        for disk in &mut cluster.disks {
            disk.is_busy = false;
        }
        cluster.run_until_led(10_000);
        assert_eq!(cluster.leader(), Some(3), "seed {seed}");
    }
}

/// The node has the highest priority and sends a pre-vote request every heartbeat.
#[test]
fn a_node_that_receives_nothing_does_not_delay_elections() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(seed, &[2; 3], &[200, 100, 100]);
        cluster.deaf = Some(0);
        cluster.delay = MILLISECOND * 60;
        let time = cluster.run_until_led(10_000);
        assert!(time < 3_000, "seed {seed}: {time} ms");
    }
}

#[test]
fn however_long_a_sync_takes_a_voter_campaigns_within_five_timeouts_of_it() {
    let mut script = Script::three(1);
    let vote = Message::Vote { term: Term(2), tip: LogId::ZERO };
    script.receive("b", vote).until(60_000).persisted();
    let longest = 60_000 + 5 * 300;
    script.until(60_000 + 4 * 300).take();
    assert_eq!(script.voter.role(), Role::Follower);
    script.until(longest);
    assert_eq!(script.voter.role(), Role::PreCandidate);
}

#[test]
fn a_leader_elected_by_slow_votes_stays() {
    for seed in 0..40 {
        let mut cluster = Cluster::new(seed, &[2; 5], &[]);
        cluster.run_until_led(1_000);
        cluster.set_syncs(&[2, 2, 500, 500, 500]);
        cluster.run(1_000);
        cluster.crash_leader();
        cluster.run_until_led(10_000);
        cluster.run(3_000);
        let mut ticks_led = 0;
        for _ in 0..2_000 {
            if cluster.tick() {
                ticks_led += 1;
            }
        }
        assert!(ticks_led > 1_900, "seed {seed}");
    }
}
