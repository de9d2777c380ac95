//! Calls to the state machine of the program on running nodes, its backups and its recovery.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use quorate::errors::{ApplyError, Failure, Rejection, StartError};
use quorate::offline::{OfflineError, Recovery, lock, restore, restore_with};
use quorate::parts::{Command, LockService as _, MemoryLocks};
use quorate::state::{Applied, KeyChange, Op, Reply, Watched};
use quorate::{ConfigBuilder, Node, NodeId, StateMachine, StateMachineHandle};
use quorate_kv::SessionId;
use quorate_machine::NodeError;
use serde::{Deserialize, Serialize};

use tokio::runtime::Runtime;

use crate::common::{PATIENCE, local, until, with_lasting_leader};
use crate::stock::{Order, Stock, sell_3, stock};

fn config<S>(directory: &Path, id: &str, first: Option<&Node<S>>) -> ConfigBuilder {
    let config = local(id).data_dir(directory.join(id)).flag("cluster.stabilisation", "100ms");
    let config = match first {
        Some(first) => config.seeds([first.address().to_string()]).join(),
        None => config,
    };
    config.enable_cluster()
}

async fn start(directory: &Path, id: &str, first: Option<&Node<Stock>>) -> Node<Stock> {
    start_with(Stock { left: 10 }, config(directory, id, first)).await
}

async fn start_with<S: StateMachine>(state: S, config: ConfigBuilder) -> Node<S> {
    let builder = Node::builder(config.build().expect("a whole configuration"));
    builder.state_machine("stock", state).start().await.expect("it starts")
}

fn handle<S>(node: &Node<S>) -> StateMachineHandle<S>
where
    S: StateMachine,
{
    node.machine().within(PATIENCE)
}

async fn left(node: &Node<Stock>) -> u32 {
    handle(node).read(|stock| stock.left).await.expect("a read")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_takes_commands_and_reads_after_the_leader_stopped_too() {
    let directory = tempfile::tempdir().unwrap();
    let first = start(directory.path(), "a", None).await;
    let others = [
        start(directory.path(), "b", Some(&first)).await,
        start(directory.path(), "c", Some(&first)).await,
    ];
    until("three voters", || first.cluster().info().voters == 3).await;
    for (node, rest) in [(&first, 7), (&others[0], 4), (&others[1], 1)] {
        let reply = handle(node).apply(Order::Sell { amount: 3 }).await;
        assert_eq!(reply, Ok(Some(rest)));
        assert_eq!([left(&first).await, left(&others[0]).await, left(&others[1]).await], [rest; 3]);
    }
    assert_eq!(handle(&first).apply(Order::Sell { amount: 3 }).await, Ok(None), "it is sold out");
    first.shutdown().await;
    for node in &others {
        assert!(handle(node).apply(Order::Restock { amount: 1 }).await.is_ok());
    }
    assert_eq!([left(&others[0]).await, left(&others[1]).await], [3, 3]);
    for node in others {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_under_a_lock_counts_only_while_the_lock_is_held() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(directory.path(), "a", None).await;
    assert_eq!(left(&node).await, 10);
    let state = node.state().within(PATIENCE);
    let lock = state.lock("x", PATIENCE).await.expect("it is free");
    let sell = || {
        let under_lock = lock.state().clone();
        async move { under_lock.write(sell_3()).await }
    };
    assert!(matches!(sell().await.expect("written").reply, Reply::StateMachine { .. }));
    assert!(state.release_lock("x", lock.token()).await.expect("an answer"), "somebody ends it");
    let lost = Some(&Failure::Rejected(Rejection::LockLost));
    assert_eq!(sell().await.unwrap_err().failure(), lost);
    assert_eq!(left(&node).await, 7);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_in_the_block_of_a_lock_is_fenced_by_it() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(directory.path(), "a", None).await;
    let state = node.state().within(PATIENCE);
    let stock = handle(&node);
    let lock = state.lock("x", PATIENCE).await.expect("it is free");
    let block = lock.run(async |lock| {
        assert_eq!(stock.apply(Order::Sell { amount: 3 }).await, Ok(Some(7)));
        assert!(
            state.release_lock("x", lock.token()).await.expect("an answer"),
            "somebody ends it"
        );
        let lost = Err(ApplyError::Failed(Failure::Rejected(Rejection::LockLost)));
        assert_eq!(stock.apply(Order::Sell { amount: 3 }).await, lost);
        let fenced = stock.under(&lock);
        let spawned = tokio::spawn(async move { fenced.apply(Order::Sell { amount: 3 }).await });
        assert_eq!(spawned.await.expect("no panic"), lost);
        assert_eq!(stock.unfenced().apply(Order::Sell { amount: 1 }).await, Ok(Some(6)));
    });
    block.await.expect("the holder has not noticed the loss");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_by_a_primary_with_its_role_in_another_store_fences_off_its_predecessor() {
    let directory = tempfile::tempdir().unwrap();
    let config = config::<Stock>(directory.path(), "a", None).enable_failover().build().unwrap();
    let builder = Node::builder(config).failover_over(MemoryLocks::new());
    let node = builder.state_machine("stock", Stock { left: 10 }).start().await.unwrap();
    let state = node.state().within(PATIENCE);
    let primary = node.failover().primary().await.unwrap();
    let work = primary.run(async |role| {
        let has_proxy = async || state.holder(role.name()).await.unwrap().is_some();
        assert!(!has_proxy().await);
        assert_eq!(left(&node).await, 10);
        assert!(has_proxy().await);
    });
    work.await.expect("nothing ends the role");
    node.shutdown().await;
}

#[test]
fn each_command_counts_once_when_the_leader_crashes() {
    let directory = tempfile::tempdir().unwrap();
    let mut runtimes = [(); 3].map(|()| Some(Runtime::new().expect("a runtime")));
    let mut nodes: Vec<Node<Stock>> = Vec::new();
    for (runtime, id) in runtimes.iter().flatten().zip(["a", "b", "c"]) {
        let config = with_lasting_leader(config(directory.path(), id, nodes.first()));
        nodes.push(runtime.block_on(start_with(Stock { left: 10 }, config)));
    }
    let waiter = Runtime::new().expect("a runtime");
    let until = |what: &str, is_met: &dyn Fn() -> bool| waiter.block_on(until(what, is_met));
    until("three voters", &|| nodes[0].cluster().info().voters == 3);
    // The node that has formed the cluster.
    let leader = 0;

    // So many commands are under way that some are committed, but not answered, at the crash.
    let sent = Arc::new(AtomicU32::new(0));
    let is_over = Arc::new(AtomicBool::new(false));
    let survivors = [0, 1, 2].into_iter().filter(|node| *node != leader);
    let callers = survivors.clone().flat_map(|node| [node; 50]).map(|node| {
        let stock = handle(&nodes[node]);
        let sent = sent.clone();
        let is_over = is_over.clone();
        let call = async move {
            while !is_over.load(Ordering::Relaxed) {
                stock.apply(Order::Restock { amount: 1 }).await.expect("it is repeated");
                sent.fetch_add(1, Ordering::Relaxed);
            }
        };
        runtimes[node].as_ref().expect("it runs").spawn(call)
    });
    let callers: Vec<_> = callers.collect();
    until("commands", &|| sent.load(Ordering::Relaxed) > 500);
    assert_eq!(nodes[leader].status().leader.as_ref(), Some(nodes[leader].id()));
    runtimes[leader].take().expect("it runs").shutdown_background();
    let before = sent.load(Ordering::Relaxed);
    until("commands after the crash", &|| sent.load(Ordering::Relaxed) > before + 500);
    is_over.store(true, Ordering::Relaxed);
    for caller in callers {
        until("an answer", &|| caller.is_finished());
        waiter.block_on(caller).expect("no call failed");
    }
    for node in survivors {
        let runtime = runtimes[node].as_ref().expect("it runs");
        assert_eq!(runtime.block_on(left(&nodes[node])), 10 + sent.load(Ordering::Relaxed));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_commands_count_once_also_after_their_sessions_ended() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(directory.path(), "a", None).await;
    for round in 1..=2 {
        let orders = (0..600).map(|_| {
            let stock = handle(&node);
            tokio::spawn(async move { stock.apply(Order::Restock { amount: 1 }).await })
        });
        for order in orders.collect::<Vec<_>>() {
            order.await.expect("no panic").expect("it is applied");
        }
        assert_eq!(left(&node).await, 10 + round * 600);
        // The id of a session is the index of its entry.
        let mut open = 0;
        for session in 1..=node.status().tip.index.0 {
            let op = Op::CloseSession { session: SessionId(session) };
            let closed = node.state().write(Command { tag: None, op }).await.expect("an answer");
            open += u32::from(closed.reply == Reply::Closed { closed: true });
        }
        assert!(open <= 3, "{open} sessions, but each takes 256 commands");
    }
    node.shutdown().await;
}

/// Counts its commands, and answers with as many bytes as a command asks for.
#[derive(Clone, Serialize, Deserialize)]
struct Calls(u64);

impl StateMachine for Calls {
    type Command = usize;
    type Reply = String;

    fn apply(&mut self, _: Applied, bytes: usize) -> String {
        self.0 += 1;
        "x".repeat(bytes)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_caller_learns_at_once_that_a_reply_is_too_large_to_be_sent() {
    let directory = tempfile::tempdir().unwrap();
    // The second node never votes, so the first one stays the leader.
    let leader = start_with(Calls(0), config::<Calls>(directory.path(), "a", None)).await;
    let observer = config(directory.path(), "b", Some(&leader)).flag("cluster.observer", "true");
    let other = start_with(Calls(0), observer).await;
    assert_eq!(handle(&other).apply(7 << 20).await.map(|reply| reply.len()), Ok(7 << 20));
    assert_eq!(handle(&leader).apply(9 << 20).await.map(|reply| reply.len()), Ok(9 << 20));
    let refused = handle(&other).apply(9 << 20).await;
    assert!(matches!(refused, Err(ApplyError::UnreadableReply(_))), "{:?}", refused.err());
    assert_eq!(handle(&other).read(|calls| calls.0).await.unwrap(), 3, "each took effect once");
    for node in [other, leader] {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_between_changes_of_keys_leave_no_gap_in_a_watch() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(directory.path(), "a", None).await;
    let listing = node.state().within(PATIENCE).list("").await.expect("a listing");
    let mut watch = node.state().changes("", listing.revision);
    for round in ["1", "2"] {
        handle(&node).apply(Order::Restock { amount: 1 }).await.expect("it is applied");
        node.state().set("k", round).await.expect("a write");
        let watched = watch.next().await;
        let Some(Ok(Watched::Changed(KeyChange { value, .. }))) = watched else {
            panic!("{watched:?}")
        };
        assert_eq!(value.as_deref(), Some(round.as_bytes()));
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_works_outside_of_a_runtime() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(directory.path(), "a", None).await;
    let stock = handle(&node);
    let read = move || {
        let mut read = std::pin::pin!(stock.read(|stock| stock.left));
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        loop {
            if let std::task::Poll::Ready(left) = read.as_mut().poll(&mut context) {
                return left;
            }
            std::thread::yield_now();
        }
    };
    assert_eq!(std::thread::spawn(read).join().unwrap().unwrap(), 10);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_a_read_reaches_its_caller_only() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(directory.path(), "a", None).await;
    let stock = handle(&node);
    let read = tokio::spawn(async move { stock.read(|_| panic!("not today")).await });
    assert!(read.await.is_err_and(|error| error.is_panic()));
    assert_eq!(left(&node).await, 10);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_program_itself_restores_and_recovers_its_state() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    let node = start(directory.path(), "a", None).await;
    handle(&node).apply(Order::Sell { amount: 1 }).await.expect("it is sold");
    let backup = node.backup(PATIENCE).await.expect("a backup");
    handle(&node).apply(Order::Sell { amount: 2 }).await.expect("it is sold");
    node.shutdown().await;

    let plain = config::<()>(directory.path(), "a", None).build().expect("a whole configuration");
    let refused = Node::builder(plain).start().await;
    let refused = refused.expect_err("it has no state machine");
    assert!(matches!(&refused, StartError::Node(NodeError::StateMachine(_))), "{refused}");
    assert!(refused.to_string().contains("`stock`"), "{refused}");

    let refused = Recovery::prepare(lock(&path).unwrap(), 0).expect_err("it has a state machine");
    assert!(matches!(refused, OfflineError::StateMachine(_)), "{refused}");
    let recovery = Recovery::prepare_with(lock(&path).unwrap(), 0, Some(stock())).unwrap();
    recovery.carry_out().expect("it is recovered");
    let node = start(directory.path(), "a", None).await;
    assert_eq!(left(&node).await, 7);
    node.shutdown().await;

    let path = directory.path().join("b");
    let me = || NodeId::new("b").unwrap();
    let refused = restore(&path, me(), &backup, 0).expect_err("it has a state machine");
    assert!(matches!(refused, OfflineError::StateMachine(_)), "{refused}");
    let restored = restore_with(&path, me(), &backup, 0, Some(stock()));
    restored.and_then(Recovery::carry_out).expect("the directory is still unused");
    let node = start(directory.path(), "b", None).await;
    assert_eq!(left(&node).await, 9);
    node.shutdown().await;
}
