//! A slow, blocked or panicking program does not harm its cluster, and a node that has ended holds nothing.

use std::path::Path;
use std::time::Duration;

use quorate::errors::StopReason;
use quorate::parts::{BoxFuture, MasterNomination, MasterSource, PeerSource, StoreFuture};
use quorate::state::Applied;
use quorate::{ConfigBuilder, Node, NodeBuilder, NodeId, StateMachine};
use quorate_core::{BootClock, Clock as _};
use serde::{Deserialize, Serialize};
use tokio::runtime::Builder;

use crate::common::{
    ELECTION_MAX, PATIENCE, member, started, until, until_advised, with_lasting_leader,
};
use crate::loopback::own_address;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter(u64);

#[derive(Serialize, Deserialize)]
enum Step {
    Count,
    Block(Duration),
    Panic,
}

impl StateMachine for Counter {
    type Command = Step;
    type Reply = u64;
    fn apply(&mut self, _: Applied, step: Step) -> u64 {
        match step {
            Step::Count => self.0 += 1,
            Step::Block(time) => block(time),
            Step::Panic => panic!("no such step"),
        }
        self.0
    }
}

#[expect(clippy::disallowed_methods, reason = "blocking is the fault under test")]
fn block(time: Duration) {
    std::thread::sleep(time);
}

/// Blocks the thread like [`block`]. Returns whether the whole process kept running meanwhile.
fn block_without_stall(time: Duration) -> bool {
    let end = BootClock.now() + time;
    let mut longest_gap = Duration::ZERO;
    while BootClock.now() < end {
        let before = BootClock.now();
        block(Duration::from_millis(20));
        longest_gap = longest_gap.max(BootClock.now().since(before));
    }
    longest_gap < Duration::from_millis(500)
}

fn counter(config: ConfigBuilder) -> NodeBuilder<Counter> {
    Node::builder(config.build().expect("a whole configuration"))
        .state_machine("counter", Counter(0))
}

/// A cluster of one node, whose port no other test takes after its end.
fn lone_counter(directory: &Path) -> NodeBuilder<Counter> {
    counter(member(directory, "a", None).bind(own_address()))
}

#[tokio::test]
async fn neither_a_slow_command_nor_a_blocked_runtime_causes_an_election() {
    let directory = tempfile::tempdir().unwrap();
    let start = |id, seed| counter(with_lasting_leader(member(directory.path(), id, seed))).start();
    let a = start("a", None).await.unwrap();
    let mut others = Vec::new();
    for id in ["b", "c"] {
        others.push(start(id, Some(a.address())).await.unwrap());
    }
    until("three voters", || a.cluster().info().voters == 3).await;
    let machine = a.machine().within(PATIENCE);
    assert_eq!(machine.apply(Step::Count).await, Ok(1));
    let term = a.status().term;

    let too_long = ELECTION_MAX + Duration::from_millis(500);
    assert_eq!(machine.apply(Step::Block(too_long)).await, Ok(1));
    let advice = until_advised(&a.untyped(), "the state machine `counter` took ").await;
    let seconds = advice.split(' ').find_map(|word| word.strip_suffix('s')?.parse::<f64>().ok());
    assert!(seconds >= Some(too_long.as_secs_f64()), "{advice}");

    // This runtime has one thread. A node blames it only if the node's own thread has kept running, so the block is
    // repeated if the whole process has stalled during it.
    let untyped = a.untyped();
    let mut blamed = std::pin::pin!(until_advised(&untyped, "the tokio runtime of a was blocked"));
    loop {
        if block_without_stall(too_long) {
            blamed.await;
            break;
        }
        if tokio::time::timeout(Duration::from_millis(500), &mut blamed).await.is_ok() {
            break;
        }
    }
    assert_eq!(others[0].machine().within(PATIENCE).apply(Step::Count).await, Ok(2));
    assert_eq!([&a, &others[0], &others[1]].map(|node| node.status().term), [term; 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_commands_get_their_own_replies_and_reads_are_not_starved() {
    let directory = tempfile::tempdir().unwrap();
    let node = lone_counter(directory.path()).start().await.unwrap();
    let mut callers = tokio::task::JoinSet::new();
    for _ in 0..16 {
        let machine = node.machine().within(PATIENCE);
        let state = node.state().within(PATIENCE);
        callers.spawn(async move {
            let mut replies = Vec::new();
            for _ in 0..25 {
                let reply = machine.apply(Step::Count).await.unwrap();
                state.set("between", "commands").await.unwrap();
                assert!(machine.read(|counter| counter.0).await.unwrap() >= reply);
                replies.push(reply);
            }
            replies
        });
    }
    let mut replies = callers.join_all().await.concat();
    replies.sort_unstable();
    assert_eq!(replies, (1..=400).collect::<Vec<u64>>());
}

#[tokio::test]
async fn a_panic_names_the_state_machine_and_frees_the_port_and_the_directory() {
    let directory = tempfile::tempdir().unwrap();
    let node = lone_counter(directory.path()).start().await.unwrap();
    assert!(node.machine().within(PATIENCE).apply(Step::Panic).await.is_err());
    let StopReason::StateMachinePanicked(text) = node.stopped().await else {
        panic!("another reason")
    };
    assert!(
        text.starts_with("the state machine `counter` panicked in `apply` at log index"),
        "{text}"
    );
    assert!(text.contains("(no such step)"), "{text}");
    assert_holds_nothing(&node);
}

fn assert_holds_nothing(node: &Node<Counter>) {
    quorate::offline::lock(node.config().node.data_dir.as_ref().expect("a data directory"))
        .expect("the directory is free");
    std::net::UdpSocket::bind(node.address()).expect("the port is free");
}

#[test]
fn a_node_holds_nothing_once_its_runtime_is_dropped() {
    let directory = tempfile::tempdir().unwrap();
    for round in 1..=6 {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let node = runtime.block_on(async {
            let builder = lone_counter(directory.path());
            let node = if round % 2 == 0 { builder.share_runtime() } else { builder }
                .start()
                .await
                .unwrap();
            assert_eq!(node.machine().within(PATIENCE).apply(Step::Count).await, Ok(round));
            node
        });
        drop(runtime);
        assert_holds_nothing(&node);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_seed_of_another_cluster_is_reported_although_this_one_works() {
    let directory = tempfile::tempdir().unwrap();
    let foreign = started(member(directory.path(), "foreign", None).cluster_name("other")).await;
    let a = started(member(directory.path(), "a", None)).await;
    let b = started(
        member(directory.path(), "b", None)
            .seeds([a.address(), foreign.address()].map(|it| it.to_string()))
            .join(),
    )
    .await;
    until("b is a member", || b.readiness().is_ok()).await;
    until_advised(&b, &format!("the seed {} belongs to another cluster", foreign.address())).await;
    assert_eq!(b.cluster().verdict().await.level, quorate::status::Level::Warning);
}

/// A source with a bug.
struct Panicking;

impl PeerSource for Panicking {
    fn peers<'a>(&'a self, _: &'a NodeId, _: &'a str) -> StoreFuture<'a, Vec<String>> {
        panic!("a bug in the peer source")
    }
}

impl MasterSource for Panicking {
    fn named(&mut self) -> BoxFuture<'_, MasterNomination> {
        panic!("a bug in the master source")
    }
}

#[tokio::test]
async fn a_panicking_source_shows_in_the_health_summary_and_the_node_keeps_running() {
    let directory = tempfile::tempdir().unwrap();
    let builder = || Node::builder(member(directory.path(), "a", None).build().unwrap());
    let node = builder().master(Panicking).start().await.unwrap();
    until("the node is ready", || node.readiness().is_ok()).await;
    until_advised(&node, "a has stopped following the named master").await;
    node.shutdown().await;

    let node = builder().peers(Panicking).start().await.unwrap();
    until("the node is ready", || node.readiness().is_ok()).await;
    until_advised(&node, "a has stopped discovering peers").await;
    node.shutdown().await;
}
