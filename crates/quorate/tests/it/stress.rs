//! Writers and readers on real threads, while leadership moves and nodes restart.
//!
//! The check needs no clock. Each writer owns one register and writes 1, 2, 3 and so on to it. Whoever learns a value,
//! from an acknowledgement or from a read, raises the register's floor in shared memory. A strong read that begins
//! afterwards must return at least that value.

use std::path::Path;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::errors::ApplyError;
use quorate::parts::{Found, Query, ReadLevel};
use quorate::state::Applied;
use quorate::{Config, Node, StateMachine};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use crate::common::{PATIENCE, local, member, started_in_memory, until};
use crate::loopback::own_address;

const WRITERS: usize = 4;
const ROUNDS: usize = 6;

/// Between two faults, each writer and each kind of reader completes this many operations.
const OPERATIONS_PER_FAULT: u64 = 15;

/// The commands of each writer, in the order in which they were applied.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Ledger([Vec<u64>; WRITERS]);

impl StateMachine for Ledger {
    type Command = (usize, u64);
    type Reply = ();
    fn apply(&mut self, _: Applied, (writer, value): (usize, u64)) {
        self.0[writer].push(value);
    }
}

#[derive(Debug, Clone, Copy)]
enum Reader {
    Key(ReadLevel),
    Ledger,
}

const STRONG_READERS: [Reader; 3] =
    [Reader::Key(ReadLevel::Linearizable), Reader::Key(ReadLevel::Lease), Reader::Ledger];

/// What the test knows of one writer.
#[derive(Default)]
struct Register {
    key_floor: AtomicU64,
    ledger_floor: AtomicU64,
    acknowledged: Mutex<Vec<u64>>,
    failed: Mutex<Vec<u64>>,
}

struct Stress {
    nodes: Mutex<Vec<Node<Ledger>>>,
    registers: [Register; WRITERS],
    violations: Mutex<Vec<String>>,
    is_over: AtomicBool,
}

async fn start(config: Config) -> Node<Ledger> {
    let builder = Node::builder(config).state_machine("ledger", Ledger::default());
    builder.start().await.expect("it starts")
}

fn locked<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

/// Keeps a caller from spinning while its node is down.
async fn back_off() {
    tokio::time::sleep(Duration::from_millis(2)).await;
}

impl Stress {
    async fn start(directory: &Path) -> Arc<Self> {
        let mut nodes: Vec<Node<Ledger>> = Vec::new();
        for id in ["a", "b", "c"] {
            let config = member(directory, id, nodes.first().map(Node::address));
            nodes.push(start(config.bind(own_address()).build().expect("it is complete")).await);
        }
        until("three voters", || nodes.iter().all(|node| node.cluster().info().voters == 3)).await;
        Arc::new(Self {
            nodes: Mutex::new(nodes),
            registers: Default::default(),
            violations: Mutex::default(),
            is_over: AtomicBool::new(false),
        })
    }

    fn node(&self, turn: usize) -> Node<Ledger> {
        locked(&self.nodes)[turn % 3].clone()
    }

    /// Writes `value` to the writer's key and to its ledger. Returns whether both were acknowledged.
    async fn write(&self, node: &Node<Ledger>, writer: usize, value: u64) -> bool {
        let register = &self.registers[writer];
        // A write with an unknown outcome may arrive late. Unlike a `set`, this one cannot overwrite a newer value then.
        let key = format!("key {writer}");
        let mut is_set = false;
        if let Ok(before) = node.state().get(key.clone()).await {
            let before = before.map(|item| item.value);
            let swap =
                node.state().compare_and_swap(key, before, Some(value.to_string().into())).await;
            is_set = swap.is_ok_and(|swap| swap.swapped);
        }
        if is_set {
            register.key_floor.fetch_max(value, SeqCst);
        }
        let applied = node.machine().apply((writer, value)).await;
        match &applied {
            Ok(()) => {
                register.ledger_floor.fetch_max(value, SeqCst);
                locked(&register.acknowledged).push(value);
            }
            Err(ApplyError::Failed(_)) => locked(&register.failed).push(value),
            Err(_) => {}
        }
        is_set && applied.is_ok()
    }

    /// Reads the writer's register and checks the result. Returns whether there was one.
    async fn read(&self, node: &Node<Ledger>, writer: usize, reader: Reader) -> bool {
        let floor = match reader {
            Reader::Key(_) => &self.registers[writer].key_floor,
            Reader::Ledger => &self.registers[writer].ledger_floor,
        };
        let at_least = floor.load(SeqCst);
        let value = match reader {
            Reader::Key(level) => read_key(node, writer, level).await,
            Reader::Ledger => {
                let highest = move |ledger: &Ledger| ledger.0[writer].iter().copied().max();
                node.machine().read(highest).await.ok().map(Option::unwrap_or_default)
            }
        };
        let Some(value) = value else { return false };
        if value < at_least {
            let text = format!("{reader:?} on {} returned {value} after {at_least}", node.id());
            locked(&self.violations).push(text);
        }
        floor.fetch_max(value, SeqCst);
        true
    }

    async fn keep_writing(self: Arc<Self>, writer: usize, done: Arc<AtomicU64>) {
        let mut value = 0;
        while !self.is_over.load(SeqCst) {
            value += 1;
            if self.write(&self.node(writer + value as usize), writer, value).await {
                done.fetch_add(1, SeqCst);
            } else {
                back_off().await;
            }
        }
    }

    async fn keep_reading(self: Arc<Self>, reader: Reader, done: Arc<AtomicU64>) {
        let mut turn = 0;
        while !self.is_over.load(SeqCst) {
            turn += 1;
            if self.read(&self.node(turn), turn % WRITERS, reader).await {
                done.fetch_add(1, SeqCst);
            } else {
                back_off().await;
            }
        }
    }

    async fn transfer(&self, to: usize) {
        let node = self.node(to);
        let leads = async {
            while node
                .cluster()
                .transfer_leadership(Some(node.id().clone()), PATIENCE)
                .await
                .is_err()
            {
                back_off().await;
            }
        };
        tokio::time::timeout(PATIENCE, leads).await.expect("a transfer succeeds");
    }

    async fn restart(&self, place: usize) {
        let node = self.node(place);
        let config = node.config().clone();
        node.shutdown().await;
        let node = start(config).await;
        until("the node is back", || node.readiness().is_ok()).await;
        locked(&self.nodes)[place % 3] = node;
    }

    /// Checks that each acknowledged command was applied once and in order, and no failed one at all.
    fn check_ledger(&self, ledger: &Ledger) {
        for (register, applied) in self.registers.iter().zip(&ledger.0) {
            let acknowledged = locked(&register.acknowledged);
            let found = applied.iter().filter(|value| acknowledged.contains(value));
            assert!(found.eq(acknowledged.iter()), "{applied:?} against {acknowledged:?}");
            let failed = locked(&register.failed);
            assert!(
                !applied.iter().any(|value| failed.contains(value)),
                "{applied:?} has one of {failed:?}"
            );
        }
    }
}

async fn read_key(node: &Node<Ledger>, writer: usize, level: ReadLevel) -> Option<u64> {
    let query = Query::Get { key: format!("key {writer}").into() };
    let Found::Item(item) = node.state().read(query, level).await.ok()? else {
        panic!("the response to another query")
    };
    let number = |value: &[u8]| String::from_utf8_lossy(value).parse().expect("a number");
    Some(item.map_or(0, |item| number(&item.value)))
}

/// Waits until every caller has completed its share of operations.
async fn let_all_work(counters: &[Arc<AtomicU64>]) {
    let goals: Vec<u64> =
        counters.iter().map(|done| done.load(SeqCst) + OPERATIONS_PER_FAULT).collect();
    let reached = || counters.iter().zip(&goals).all(|(done, goal)| done.load(SeqCst) >= *goal);
    until("all callers make progress", reached).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn strong_reads_and_writes_hold_through_transfers_and_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let stress = Stress::start(directory.path()).await;
    let counters: [Arc<AtomicU64>; WRITERS + STRONG_READERS.len()] = Default::default();
    let mut callers = JoinSet::new();
    for (writer, done) in counters[..WRITERS].iter().enumerate() {
        callers.spawn(stress.clone().keep_writing(writer, done.clone()));
    }
    for (reader, done) in STRONG_READERS.into_iter().zip(&counters[WRITERS..]) {
        callers.spawn(stress.clone().keep_reading(reader, done.clone()));
    }
    for round in 0..ROUNDS {
        let_all_work(&counters).await;
        stress.transfer(round + 1).await;
        let_all_work(&counters).await;
        // The leader and a follower take turns.
        stress.restart(round + 1 + round % 2).await;
    }
    let_all_work(&counters).await;
    stress.is_over.store(true, SeqCst);
    callers.join_all().await;

    assert_eq!(*locked(&stress.violations), Vec::<String>::new());
    for place in 0..3 {
        let machine = stress.node(place).machine().within(PATIENCE);
        stress.check_ledger(&machine.read(Ledger::clone).await.unwrap());
    }
}

/// The control. A node misses a write while it is down, and returns when the others have stopped, so it cannot catch
/// up. The same check must then object to a local read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_check_finds_the_stale_result_of_a_local_read() {
    let directory = tempfile::tempdir().unwrap();
    let stress = Stress::start(directory.path()).await;
    let config = stress.node(2).config().clone();
    stress.node(2).shutdown().await;
    let written = async {
        while !stress.write(&stress.node(0), 0, 1).await {
            back_off().await;
        }
    };
    tokio::time::timeout(PATIENCE, written).await.expect("two nodes are a majority");
    stress.node(0).shutdown().await;
    stress.node(1).shutdown().await;

    let behind = start(config).await;
    let read = async {
        while !stress.read(&behind, 0, Reader::Key(ReadLevel::Local)).await {
            back_off().await;
        }
    };
    tokio::time::timeout(PATIENCE, read).await.expect("a local read needs no leader");
    assert_eq!(*locked(&stress.violations), ["Key(Local) on c returned 0 after 1"]);
}

/// The node never has a cluster, so no write can take effect. Some arrive after the last turn of its loop.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_that_a_stopping_node_never_takes_fail() {
    for _ in 0..10 {
        let config = local("a").flag("storage.segment_bytes", "65536").enable_state();
        let config = config.seeds([own_address().to_string()]).join();
        let node = started_in_memory(config.build().unwrap()).await;
        let is_over = Arc::new(AtomicBool::new(false));
        let mut writers = JoinSet::new();
        for _ in 0..200 {
            let state = node.state().within(PATIENCE);
            let is_over = is_over.clone();
            writers.spawn(async move {
                while !is_over.load(SeqCst) {
                    let result = state.set("k", "v").await;
                    assert!(
                        result.as_ref().is_err_and(|error| error.failure().is_some()),
                        "{result:?}"
                    );
                    tokio::task::yield_now().await;
                }
            });
        }
        node.shutdown().await;
        is_over.store(true, SeqCst);
        writers.join_all().await;
    }
}
