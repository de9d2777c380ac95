//! Named masters: one or two at once, with short logs, and crashed ones.
//!
//! The cluster in `cluster.rs` asserts R1 to R6 and X16 to X18 at every event, and X19
//! at its end. Each test here also checks that its faults happened.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_core::{
    Configuration, DiskId, Instant, LogId, Machine as _, MasterNomination, NodeId, Outbox,
    Recovered, Rng, Term, Token,
};
use quorate_replication::{
    MastershipMessage, Message, ProposalId, Replicated, ReplicatedInput, ReplicatedMessage,
    ReplicatedOutput, ReplicatedSetup, Stance,
};
use quorate_testnet::World as _;

use crate::support::cluster::{Cluster, Marks, run};
use crate::support::faults::Faults;
use crate::support::ledger::Ledger;

/// Random faults in a cluster of three first members.
pub(crate) fn of_three(seed: u64) -> Faults {
    let mut faults = Faults { voters: 3, always_reorders: true, ..Faults::random(seed) };
    faults.config.snapshot_chunk_bytes *= 50;
    faults
}

#[test]
#[ignore = "slow"]
fn x16_a_voter_promises_a_term_to_one_node_durably() {
    let marks = run(0..60, of_three);
    assert!(marks.crashes > 100 && marks.leaders > 300, "{marks:?}");
}

#[test]
#[ignore = "slow"]
fn x17_two_masters_at_once_lose_no_acknowledged_write() {
    let marks = run(100..160, of_three);
    assert!(
        marks.competing_masters > 50 && marks.stand_ins > 50 && marks.acked > 5_000,
        "{marks:?}"
    );
}

#[test]
#[ignore = "slow"]
fn x18_a_master_has_a_quorum_of_the_members_in_its_log() {
    let marks = run(200..260, of_three);
    assert!(marks.changes > 50 && marks.leaders > 300, "{marks:?}");
}

/// Without faults a change of masters loses no write, whichever node was named before.
#[test]
fn x19_a_master_named_by_all_leads_soon_and_no_outcome_is_unknown() {
    for seed in quorate_testnet::seeds(20) {
        let mut cluster = Cluster::led_by_n0(seed);
        for (epoch, owner) in [(8, 1), (9, 2), (3, 1)] {
            cluster.tell(0..5, epoch, owner);
            cluster.run(2_000);
            assert_eq!(cluster.leaders(), [owner], "seed {seed}");
        }
        assert_eq!(cluster.marks.unknown, 0, "seed {seed}: {:?}", cluster.marks);
        cluster.settle();
    }
}

#[test]
fn of_two_masters_with_equal_epochs_one_leads_permanently() {
    for seed in quorate_testnet::seeds(20) {
        let mut cluster = Cluster::calm(seed);
        cluster.tell([0, 3], 5, 0);
        cluster.tell([1, 2, 4], 5, 1);
        cluster.run(3_000);
        assert_eq!(cluster.leaders(), [1], "seed {seed}");
        let before = cluster.marks;
        cluster.run(10_000);
        assert_eq!(cluster.marks.leaders, before.leaders, "seed {seed}: the masters alternate");
        assert!(cluster.marks.acked > before.acked, "seed {seed}");
    }
}

#[test]
fn two_named_masters_that_cannot_connect_alternate_slowly() {
    for seed in quorate_testnet::seeds(20) {
        let mut cluster = Cluster::calm(seed);
        cluster.net.disconnect(0, 1);
        cluster.tell([0], 5, 0);
        cluster.tell([1], 5, 1);
        cluster.run(20_000);
        let Marks { leaders: turns, acked, .. } = cluster.marks;
        // With the lowest pace of 20 ms each master leads for about 16 paces.
        assert!((2..100).contains(&turns) && acked > 100, "seed {seed}: {:?}", cluster.marks);
        cluster.settle();
    }
}

#[test]
fn a_dead_master_is_replaced_when_another_is_named() {
    for seed in quorate_testnet::seeds(20) {
        let mut cluster = Cluster::led_by_n0(seed);
        cluster.crash(0);
        cluster.run(2_000);
        assert_eq!(cluster.leaders(), [], "seed {seed}: no other node was named");
        cluster.tell(0..5, 8, 1);
        cluster.run(2_000);
        assert_eq!(cluster.leaders(), [1], "seed {seed}");
        cluster.settle();
    }
}

/// The voters a and b, whose disks and network take no time.
struct Pair {
    ids: [NodeId; 2],
    nodes: [Replicated<Ledger>; 2],
    now: Instant,
}

impl Pair {
    fn led_by_a() -> Self {
        let ids = ["a", "b"].map(|name| NodeId::new(name).unwrap());
        let now = Instant::ZERO;
        let nodes = ids.clone().map(|id| {
            let setup = ReplicatedSetup::new(id);
            Replicated::new(setup, &Recovered::default(), Ledger::default(), now).unwrap()
        });
        let mut pair = Self { ids: ids.clone(), nodes, now };
        for index in 0..2 {
            let mut out = Outbox::new();
            pair.nodes[index].bootstrap(now, Configuration::of_voters(ids.clone()), &mut out);
            pair.carry_out(index, out);
        }
        pair.tell_a(ReplicatedInput::Named(MasterNomination::new(1, ids[0].clone())));
        pair
    }

    /// Returns whether a write was applied.
    fn tell_a(&mut self, input: ReplicatedInput) -> bool {
        let out = self.step(0, input);
        self.carry_out(0, out)
    }

    fn step(&mut self, index: usize, input: ReplicatedInput) -> Outbox<ReplicatedOutput> {
        let mut out = Outbox::new();
        self.nodes[index].handle(self.now, input, &mut out);
        self.nodes[index].wake(self.now, &mut out);
        out
    }

    fn carry_out(&mut self, index: usize, out: Outbox<ReplicatedOutput>) -> bool {
        let mut is_applied = false;
        let mut queue = VecDeque::from([(index, out)]);
        while let Some((index, mut out)) = queue.pop_front() {
            for output in out.drain() {
                is_applied |= matches!(output, ReplicatedOutput::Applied { .. });
                let (to, input) = match output {
                    ReplicatedOutput::Persist { token, .. } => {
                        (index, ReplicatedInput::Persisted(token))
                    }
                    ReplicatedOutput::Send { to, message, .. } if self.ids.contains(&to) => {
                        let from = self.ids[index].clone();
                        (1 - index, ReplicatedInput::Received { from, disk: DiskId::NONE, message })
                    }
                    _ => continue,
                };
                queue.push_back((to, self.step(to, input)));
            }
        }
        is_applied
    }
}

#[test]
fn a_master_that_forgets_a_silent_transfer_target_accepts_writes_again() {
    let write = |id| ReplicatedInput::Propose {
        id: ProposalId(id),
        command: id.to_le_bytes().to_vec().into(),
    };
    let ask = |epoch, name| {
        let from = NodeId::new(name).unwrap();
        let word = MasterNomination::new(epoch, from.clone());
        let message = ReplicatedMessage::Mastership(MastershipMessage::Ask { word });
        ReplicatedInput::Received { from, disk: DiskId::NONE, message }
    };
    let mut pair = Pair::led_by_a();
    assert!(pair.tell_a(write(1)));
    pair.tell_a(ask(2, "b"));
    assert!(!pair.tell_a(write(2)), "a transfer is under way");
    pair.now += Duration::from_secs(60);
    pair.tell_a(ask(3, "stranger"));
    assert!(pair.tell_a(write(3)));
}

/// A change here breaks a cluster during its upgrade: it needs a new version, never an edit.
#[test]
fn messages_of_named_masters_keep_their_encoding() {
    let word = MasterNomination::new(7, NodeId::new("a").unwrap());
    let term = Term(5);
    let tip = LogId::new(4, 9);
    let about = ReplicatedMessage::Mastership;
    for (message, golden) in [
        (about(MastershipMessage::Ask { word }), [0, 0, 7, 1, b'a'].as_slice()),
        (
            about(MastershipMessage::Answer { term, tip, stance: Stance::Yields }),
            &[0, 1, 5, 4, 9, 2],
        ),
        (about(MastershipMessage::StandIn { term }), &[0, 2, 5]),
        (about(MastershipMessage::Claim { term }), &[0, 3, 5]),
        (about(MastershipMessage::Promise { term, granted: true, tip }), &[0, 4, 5, 1, 4, 9]),
        (ReplicatedMessage::Log(Message::Probe { term, seq: 6 }), &[1, 3, 5, 6]),
    ] {
        assert_eq!(quorate_wire::encode(&message).unwrap(), golden, "{message:?}");
        assert_eq!(quorate_wire::decode::<ReplicatedMessage>(golden).unwrap(), message);
    }
}

/// Law 6: no sequence of messages about the master, from members or strangers, causes a panic.
#[test]
fn no_message_of_a_peer_makes_a_master_panic() {
    const NUMBERS: [u64; 6] = [0, 1, 2, 3, 1 << 40, u64::MAX];
    let ids = ["a", "b", "c", "stranger"].map(|name| NodeId::new(name).unwrap());
    for seed in 0..300 {
        let mut rng = Rng::seeded(seed);
        let mut now = Instant::from_millis(1);
        let mut out = Outbox::new();
        let setup = ReplicatedSetup { seed, ..ReplicatedSetup::new(ids[0].clone()) };
        let recovered = Recovered::default();
        let mut node = Replicated::new(setup, &recovered, Ledger::default(), now).unwrap();
        node.bootstrap(now, Configuration::of_voters(ids[..3].to_vec()), &mut out);
        for _ in 0..200 {
            now += Duration::from_millis(rng.below(80));
            node.wake(now, &mut out);
            let mut number = || NUMBERS[rng.index(NUMBERS.len())];
            let term = Term(number());
            let tip = LogId::new(number(), number());
            let word = MasterNomination::new(number(), ids[number() as usize % 4].clone());
            let stance = match number() {
                0 => Stance::Leads,
                1 => Stance::Yields,
                2 => Stance::Yielded,
                _ => Stance::Follows,
            };
            let message = match rng.below(6) {
                0 => MastershipMessage::Ask { word },
                1 => MastershipMessage::Answer { term, tip, stance },
                2 => MastershipMessage::StandIn { term },
                3 => MastershipMessage::Claim { term },
                _ => MastershipMessage::Promise { term, granted: rng.chance(700_000), tip },
            };
            let from = ids[rng.index(4)].clone();
            let message = ReplicatedMessage::Mastership(message);
            let told = ReplicatedInput::Received { from, disk: DiskId::NONE, message };
            node.handle(now, told, &mut out);
            if rng.chance(300_000) {
                node.handle(now, ReplicatedInput::Persisted(Token(u64::MAX)), &mut out);
            }
            if rng.chance(100_000) {
                let word = MasterNomination::new(rng.below(9), ids[rng.index(2)].clone());
                node.handle(now, ReplicatedInput::Named(word), &mut out);
            }
            out.drain();
        }
    }
}
