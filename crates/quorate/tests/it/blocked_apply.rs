//! `apply` blocks on one node, as a deadlock or a `println!` into a full pipe would.

use std::sync::{Condvar, Mutex, OnceLock};
use std::time::Duration;

use quorate::errors::{Failure, StopReason};
use quorate::internal::stop_guards;
use quorate::parts::Command;
use quorate::state::{Applied, Op, Reply};
use quorate::status::Level;
use quorate::{Node, StateMachine};
use quorate_kv::{SessionId, StateMachineOp};
use serde::{Deserialize, Serialize};

use crate::common::{PATIENCE, member, until, until_advised, with_lasting_leader};

/// A command blocks the first replica that runs it, until [`Gate::open`].
#[derive(Clone, Serialize, Deserialize)]
struct Blocker;

struct Gate {
    is_taken: Mutex<bool>,
    is_open: Mutex<bool>,
    opened: Condvar,
}

static GATE: Gate =
    Gate { is_taken: Mutex::new(false), is_open: Mutex::new(false), opened: Condvar::new() };

impl Gate {
    fn pass(&self) {
        let was_taken = std::mem::replace(&mut *self.is_taken.lock().expect("no panic"), true);
        if !was_taken {
            let is_open = self.is_open.lock().expect("no panic");
            drop(self.opened.wait_timeout_while(is_open, PATIENCE * 3, |is_open| !*is_open));
        }
    }

    fn open(&self) {
        *self.is_open.lock().expect("no panic") = true;
        self.opened.notify_all();
    }
}

impl StateMachine for Blocker {
    type Command = ();
    type Reply = ();
    fn apply(&mut self, _: Applied, (): ()) {
        GATE.pass();
    }
}

/// The first replica is nearly always the leader. The claims hold for a follower too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cluster_reports_a_stuck_node_and_works_without_it() {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes: Vec<Node<Blocker>> = Vec::new();
    for id in ["a", "b", "c"] {
        let config = member(directory.path(), id, nodes.first().map(Node::address));
        let builder = Node::builder(with_lasting_leader(config).build().unwrap());
        nodes.push(builder.state_machine("blocker", Blocker).start().await.unwrap());
    }
    until("three voters", || nodes[0].cluster().info().voters == 3).await;
    let machine = nodes[0].machine().within(PATIENCE);
    machine.apply(()).await.expect("it is sent again to the next leader");

    let advice = until_advised(&nodes[1].untyped(), "`apply` has not returned on ").await;
    let stuck = nodes.iter().find(|node| advice.contains(&format!("on {} ", node.id()))).unwrap();
    until_advised(&stuck.untyped(), &advice).await;
    assert_ne!(stuck.cluster().verdict().await.level, Level::Good);
    assert_ne!(stuck.status().leader.as_ref(), Some(stuck.id()));
    for node in &nodes {
        node.state().within(PATIENCE).set("k", "v").await.unwrap();
    }
    let working = nodes.iter().find(|node| node.id() != stuck.id()).unwrap();
    let guards = stop_guards(&stuck.cluster(), working.id(), PATIENCE).await;

    GATE.open();
    assert!(
        !guards.is_ok_and(|guards| guards.is_empty()),
        "a stuck node does not count for the quorum"
    );
    stuck.machine().within(PATIENCE).read(|_| ()).await.unwrap();
}

/// Each command waits until the test has committed the next one, so the node never reaches its commit index.
#[derive(Clone, Serialize, Deserialize)]
struct Relay;

static RELEASED: (Mutex<u64>, Condvar) = (Mutex::new(0), Condvar::new());

impl StateMachine for Relay {
    type Command = u64;
    type Reply = ();
    fn apply(&mut self, _: Applied, number: u64) {
        let released = RELEASED.0.lock().expect("no panic");
        drop(RELEASED.1.wait_timeout_while(released, PATIENCE, |released| *released < number));
    }
}

fn release_up_to(number: u64) {
    *RELEASED.0.lock().expect("no panic") = number;
    RELEASED.1.notify_all();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_state_machine_is_always_busy_is_ready() {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(member(directory.path(), "a", None).build().unwrap());
    let node = builder.state_machine("relay", Relay).start().await.unwrap();
    node.machine().within(PATIENCE).apply(0).await.unwrap();
    let began = tokio::time::Instant::now();
    let mut running: Option<tokio::task::JoinHandle<_>> = None;
    for number in 1.. {
        let commit = node.status().commit;
        let machine = node.machine().within(PATIENCE);
        let next = tokio::spawn(async move { machine.apply(number).await });
        // After a stall, the command may be refused.
        until("it is committed", || node.status().commit > commit || next.is_finished()).await;
        release_up_to(number - 1);
        if let Some(previous) = running.replace(next) {
            let _ = previous.await.unwrap();
        }
        // A node stays ready for 500 ms in any case.
        if began.elapsed().as_secs() >= 1 && node.readiness().is_ok() {
            break;
        }
        assert!(began.elapsed() < PATIENCE, "{:?}", node.readiness());
    }
    release_up_to(u64::MAX);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn callers_that_time_out_in_a_queue_do_not_open_a_session_each() {
    const TIMEOUT: Duration = Duration::from_millis(200);
    static RESUMED: OnceLock<()> = OnceLock::new();

    #[derive(Clone, Serialize, Deserialize)]
    struct Stalled;

    impl StateMachine for Stalled {
        type Command = ();
        type Reply = ();
        fn apply(&mut self, _: Applied, (): ()) {
            RESUMED.wait();
        }
    }

    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(member(directory.path(), "a", None).build().unwrap());
    let node = builder.state_machine("stalled", Stalled).start().await.unwrap();
    node.machine().within(PATIENCE).read(|_| ()).await.unwrap();
    // This command needs no session, and holds up all later ones.
    let command = quorate_raft::encode(&()).unwrap();
    let op = Op::StateMachine(StateMachineOp::Apply { name: "stalled".to_owned(), command });
    let _ = node.state().within(TIMEOUT).write(Command { tag: None, op }).await;

    let began = tokio::time::Instant::now();
    let mut arrivals = tokio::time::interval(TIMEOUT / 40);
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..40 {
        arrivals.tick().await;
        let machine = node.machine().within(TIMEOUT);
        calls.spawn(async move { machine.apply(()).await });
    }
    calls.join_all().await;
    let allowed = 2 + began.elapsed().as_millis() / (TIMEOUT / 2).as_millis();
    RESUMED.set(()).unwrap();

    let state = node.state().within(PATIENCE);
    let mut sessions = 0;
    for id in 1..100 {
        let op = Op::CloseSession { session: SessionId(id) };
        let closed = state.write(Command { tag: None, op }).await.unwrap();
        sessions += u128::from(closed.reply == Reply::Closed { closed: true });
    }
    assert!(sessions <= allowed, "{sessions}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_of_the_last_command_is_not_a_clean_stop() {
    static BEGAN: OnceLock<()> = OnceLock::new();
    static STOPPING: OnceLock<()> = OnceLock::new();

    #[derive(Clone, Serialize, Deserialize)]
    struct Doomed;

    impl StateMachine for Doomed {
        type Command = ();
        type Reply = ();
        fn apply(&mut self, _: Applied, (): ()) {
            BEGAN.get_or_init(|| ());
            STOPPING.wait();
            // This skips the panic hook. On a busy machine, its backtrace can take longer than a stopping node waits.
            std::panic::resume_unwind(Box::new("too late"));
        }
    }

    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(member(directory.path(), "a", None).build().unwrap());
    let node = builder.state_machine("doomed", Doomed).start().await.unwrap();
    let machine = node.machine().within(PATIENCE);
    tokio::spawn(async move { machine.apply(()).await });
    until("the command runs", || BEGAN.get().is_some()).await;
    node.stop();
    // Writes are refused once the loop only waits for the command.
    let state = node.state().within(Duration::from_millis(20));
    let refused = async {
        while !state
            .set("k", "v")
            .await
            .is_err_and(|error| error.failure() == Some(&Failure::Stopping))
        {}
    };
    tokio::time::timeout(PATIENCE, refused).await.unwrap();
    STOPPING.set(()).unwrap();
    let reason = node.stopped().await;
    assert!(matches!(reason, StopReason::StateMachinePanicked(_)), "{reason:?}");
}
