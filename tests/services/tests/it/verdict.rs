//! The verdict of each node beside the truth, in each fault that the simulator can make. The truth is the fault
//! itself, and whether writes succeed at each node.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::internal::verdict_within;
use quorate::status::{Level, Verdict};
use quorate::{Config, NodeId};
use quorate_sim::service::Me;
use quorate_sim::{
    Corruption, CrashPoint, Direction, DiskLoss, Fault, FaultKind, Latency, PartitionShape, Plan,
    PlannedFault, Seat, SeatSet, Target, service,
};
use tokio::time::{Instant, sleep};

/// When the faults begin, and how long they last, in seconds.
const BEGINS: u64 = 10;
const LASTS: u64 = 45;
/// After so many seconds of a fault, and after its end, each verdict must be right.
const KNOWN_AFTER: u64 = 25;

const SECOND: u64 = 1_000_000_000;

/// One look of a process at its node.
#[derive(Debug)]
struct Look {
    second: u64,
    node: u8,
    takes_writes: bool,
    verdict: Verdict,
}

#[derive(Debug)]
struct Observer {
    began: Option<Instant>,
    looks: Arc<Mutex<Vec<Look>>>,
}

/// Writes and asks for the verdict, once a second. `n0` leads when the faults begin.
async fn observe(me: Me<Observer>) -> anyhow::Result<()> {
    let node = me.node(Config::builder().enable_state().build()?).await?;
    let wait = Duration::from_secs(2);
    let look = async {
        loop {
            // The state grows, so that it needs more room on the disk.
            let key = node.status().revision.to_string();
            let value = "x".repeat(1_000);
            let takes_writes = node.state().within(wait).set(key, value).await.is_ok();
            let verdict = node.cluster().verdict().await;
            let index = me.index() as u8;
            let note = move |observer: &mut Observer| {
                let second = observer.began.get_or_insert_with(Instant::now).elapsed().as_secs();
                let look = Look { second, node: index, takes_writes, verdict };
                observer.looks.lock().expect("no panic").push(look);
                second
            };
            if me.outside().call(note).await < BEGINS / 2 {
                // After an error the next turn tries again.
                let _ = node.cluster().transfer_leadership(NodeId::new("n0").ok(), wait).await;
            }
            sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        biased;
        ended = node.state().runner().run_until_signal() => Ok(ended?),
        never = look => never,
    }
}

/// The expected verdicts during a fault. In each case a node says `Bad` exactly if its writes fail.
#[derive(Debug, Clone, Copy)]
enum Truth {
    /// The fault does no harm, or has been repaired.
    Well,
    /// Each node that takes writes names these nodes, unless it is one of them.
    Names(&'static [u8]),
    /// No node that takes writes says that all is well.
    Unwell,
    /// A node stops and returns again and again, so only the writes tell the truth.
    Changing,
}

fn seats(seats: &[u8]) -> SeatSet {
    seats.iter().fold(SeatSet::NONE, |all, seat| all.with(Seat(*seat)))
}

const fn latency(millis: u64) -> Latency {
    Latency::Exponential { low: millis * 1_000_000, mean: 100_000 }
}

/// The faults that strike one node.
fn of_one(node: &'static [u8; 1]) -> Vec<(Vec<Fault>, Truth)> {
    let target = Target::Seat(Seat(node[0]));
    let lasting = LASTS * SECOND;
    let named = Truth::Names(node);
    let crash = |disk, down| Fault::Crash { target, disk, down };
    let cut =
        |way| Fault::Partition { shape: PartitionShape::One { target }, way, hold: true, lasting };
    let one = seats(node);
    let all = SeatSet::first(5);
    let point = CrashPoint::Write;
    let alone = [
        (crash(DiskLoss::All, lasting), named),
        (crash(DiskLoss::Torn, SECOND), Truth::Well),
        (Fault::CrashAtPoint { target, point, disk: DiskLoss::Some, down: lasting }, named),
        (Fault::Restart { target, down: lasting }, named),
        (Fault::Pause { target, lasting }, named),
        (Fault::Suspend { target, counted: true, lasting }, named),
        (Fault::Suspend { target, counted: false, lasting }, named),
        (Fault::Busy { target, cost: 100_000, lasting }, Truth::Well),
        (Fault::Starve { target, timers: false, lasting }, named),
        (cut(Direction::Both), named),
        (cut(Direction::In), named),
        (cut(Direction::Out), named),
        (Fault::Clog { target, way: Direction::Both, lasting }, named),
        (Fault::Clog { target, way: Direction::In, lasting }, named),
        (Fault::Clog { target, way: Direction::Out, lasting }, named),
        (Fault::Delay { from: one, to: all, latency: latency(40), lasting }, Truth::Well),
        (Fault::SlowLink { from: all, to: one, latency: latency(20) }, Truth::Well),
        (Fault::Loss { from: one, to: all, chance: 1_000_000, lasting }, named),
        (Fault::Overflow { from: all, to: one, room: 0, lasting }, named),
        (Fault::Reset { target, half: false }, Truth::Well),
        (Fault::Reset { target, half: true }, Truth::Well),
        (Fault::Stall { target, lasting }, named),
        (Fault::Full { target, room: 0, lasting }, Truth::Changing),
        (Fault::SyncFails { target }, Truth::Well),
        (Fault::SyncLies { target }, Truth::Well),
        (Fault::NamesFail { target }, Truth::Well),
        (Fault::IoFails { target, reading: false }, Truth::Well),
        (Fault::Skew { target, by: 3_600 * SECOND }, Truth::Well),
        (Fault::Jump { target, by: 3_600 * SECOND }, Truth::Well),
        (Fault::Drift { target, millionths: 50_000 }, Truth::Well),
        (Fault::Freeze { target, strobe: SECOND / 10, lasting }, Truth::Well),
    ];
    alone.into_iter().map(|(fault, truth)| (vec![fault], truth)).collect()
}

/// The faults that strike several nodes.
fn of_several(nodes: u8) -> Vec<(Vec<Fault>, Truth)> {
    let lasting = LASTS * SECOND;
    let seat = |seat| Target::Seat(Seat(seat));
    let cut = |shape| vec![Fault::Partition { shape, way: Direction::Both, hold: true, lasting }];
    let majority =
        |fault: &dyn Fn(Target) -> Fault| (1..=nodes / 2 + 1).map(seat).map(fault).collect();
    vec![
        (cut(PartitionShape::Halves { left: seats(&[0, 1]) }), Truth::Unwell),
        (cut(PartitionShape::Bridge { target: seat(0), left: seats(&[1]) }), Truth::Unwell),
        (cut(PartitionShape::Bridge { target: seat(1), left: seats(&[0]) }), Truth::Unwell),
        (cut(PartitionShape::Ring), if nodes > 3 { Truth::Unwell } else { Truth::Well }),
        (majority(&|target| Fault::Pause { target, lasting }), Truth::Unwell),
        (majority(&|target| Fault::Stall { target, lasting }), Truth::Unwell),
        (
            majority(&|target| Fault::Crash { target, disk: DiskLoss::All, down: lasting }),
            Truth::Unwell,
        ),
        (
            (0..nodes).map(|node| Fault::Stall { target: seat(node), lasting }).collect(),
            Truth::Unwell,
        ),
        (vec![Fault::CrashAll { gap: 0, disk: DiskLoss::All, down: SECOND }], Truth::Well),
        (vec![Fault::Copies { chance: 100_000, by: SECOND, lasting }], Truth::Well),
        (vec![Fault::Corrupt { chance: 100_000, harm: Corruption::Stray, lasting }], Truth::Well),
    ]
}

fn plan(nodes: u8, faults: &[Fault], seed: u64) -> Plan<()> {
    let planned = |fault: &Fault| PlannedFault { at: BEGINS * SECOND, fault: fault.clone() };
    Plan {
        seed,
        dice: 0,
        variant: 0,
        rare: false,
        nodes,
        calm_at: (BEGINS + LASTS + KNOWN_AFTER) * SECOND,
        calm_lasting: 30 * SECOND,
        latency: latency(0),
        disk: latency(1),
        faults: faults.iter().map(planned).collect(),
        operations: Vec::new(),
    }
}

/// Runs `nodes` processes through `faults`.
fn looks(nodes: u8, faults: &[Fault], seed: u64) -> Vec<Look> {
    let looks = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&looks);
    let observer = move || Observer { began: None, looks: Arc::clone(&shared) };
    let hunt = service(nodes, observer, observe).plan(plan(nodes, faults, seed));
    assert!(hunt.found.is_none(), "{hunt}");
    std::mem::take(&mut looks.lock().expect("no panic"))
}

/// Why the verdict of `look` is not the truth.
fn untrue(look: &Look, truth: Truth) -> Option<String> {
    let Verdict { level, title, next, .. } = &look.verdict;
    let text = format!("{title} {}", next.join(" "));
    let is_right = match truth {
        _ if !look.takes_writes => *level == Level::Bad,
        Truth::Well => *level == Level::Good,
        Truth::Unwell => *level == Level::Warning,
        Truth::Changing => *level != Level::Bad,
        Truth::Names(nodes) => {
            let is_named = |node: &u8| text.contains(&format!("n{node}"));
            *level == Level::Warning && (nodes.contains(&look.node) || nodes.iter().all(is_named))
        }
    };
    let has_step = *level == Level::Good || !next.is_empty();
    // All nodes have the same options.
    let blames_keys = text.contains("keyring");
    let counts_itself = !look.verdict.because.concat().contains("reaches 0 of");
    // A disk that hangs may have the only copy of confirmed writes.
    let risks_data = title.contains("hang") && !text.contains("keep its data");
    (!is_right || !has_step || blames_keys || !counts_itself || risks_data)
        .then(|| format!("{look:?}"))
}

fn check(nodes: u8, is_wanted: impl Fn(FaultKind) -> bool) {
    let mut wrong = Vec::new();
    let rows = [of_one(&[0]), of_one(&[1]), of_several(nodes)].concat();
    for (faults, truth) in rows.into_iter().filter(|(faults, _)| is_wanted(faults[0].kind())) {
        for seed in quorate_testnet::seeds(1) {
            let looks = looks(nodes, &faults, seed);
            let within = |from, to| looks.iter().filter(move |it| (from..to).contains(&it.second));
            let during = || within(BEGINS + KNOWN_AFTER, BEGINS + LASTS - 2);
            let after = || within(BEGINS + LASTS + KNOWN_AFTER - 5, BEGINS + LASTS + KNOWN_AFTER);
            println!("{faults:?}");
            for look in (0..nodes).filter_map(|node| during().rfind(|look| look.node == node)) {
                let Look { node, takes_writes, verdict, .. } = look;
                println!("  n{node}, writes {takes_writes}: {verdict:?}");
            }
            assert!(during().count() > 0, "{faults:?}");
            let is_back = |node| after().any(|look| look.node == node && look.takes_writes);
            let lost = (0..nodes).find(|node| !is_back(*node));
            let why = (during().find_map(|look| untrue(look, truth)))
                .or_else(|| after().find_map(|look| untrue(look, Truth::Well)))
                .or_else(|| lost.map(|node| format!("n{node} does not return")));
            wrong.extend(why.map(|why| format!("seed {seed}, {faults:?}, {truth:?}:\n  {why}")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
#[ignore = "slow"]
fn three_nodes_tell_the_truth_in_each_fault() {
    check(3, |_| true);
}

#[test]
#[ignore = "slow"]
fn five_nodes_tell_the_truth_in_cuts_and_with_disks_that_hang() {
    check(5, |kind| matches!(kind, FaultKind::Partition | FaultKind::Clog | FaultKind::Stall));
}

/// A follower whose messages are lost still hears its leader, and asks it in vain.
#[test]
fn a_verdict_arrives_by_its_deadline_while_the_leader_does_not_answer() {
    async fn ask(me: Me<Arc<Mutex<Duration>>>) -> anyhow::Result<()> {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        loop {
            let began = Instant::now();
            let _ = verdict_within(&node.cluster(), Duration::from_millis(700)).await;
            let took = began.elapsed();
            me.outside().tell(move |longest| {
                let mut longest = longest.lock().expect("no panic");
                *longest = took.max(*longest);
            });
            sleep(Duration::from_secs(1)).await;
        }
    }
    let longest = Arc::new(Mutex::new(Duration::ZERO));
    for seat in 0..2 {
        let target = Target::Seat(Seat(seat));
        let lasting = LASTS * SECOND;
        let plan = plan(3, &[Fault::Clog { target, way: Direction::Out, lasting }], 0);
        let shared = Arc::clone(&longest);
        let hunt = service(3, move || Arc::clone(&shared), ask).plan(plan);
        assert!(hunt.found.is_none(), "{hunt}");
    }
    let longest = longest.lock().expect("no panic").as_millis();
    assert!((600..800).contains(&longest), "the longest call took {longest} ms");
}

#[test]
fn the_table_has_each_kind_of_fault_that_a_service_can_meet() {
    use FaultKind as Kind;
    // Results of crashes; disorder, which TCP repairs; and damage, which shows only at the next start.
    let unseen = [Kind::Unsynced, Kind::Torn, Kind::Reorder, Kind::BitRot, Kind::Misdirect];
    // Only `quorate-sim-cluster` carries these out.
    let of_operators = [Kind::Move, Kind::Members, Kind::Versions, Kind::Transfer];
    let of_clients = [Kind::Burst, Kind::Clients, Kind::MemoryCorruption];
    let rows = [of_one(&[0]), of_several(3)].concat();
    let mut kinds: Vec<Kind> = rows.iter().map(|(faults, _)| faults[0].kind()).collect();
    kinds.extend(unseen.into_iter().chain(of_operators).chain(of_clients));
    assert_eq!(Kind::supported().find(|kind| !kinds.contains(kind)), None);
}
