//! Every public `async fn` of the state, its collections, locks, watches, sessions and failover, over both links:
//! dropped at each await point and at each moment in between, repeated after each lost response, and always in a
//! spawned task. Afterwards nothing may be left waiting, held or skipped.

mod collections;
mod lossy;
mod rows;
mod scans;
mod transactions;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::Poll;
use std::time::Duration;

use quorate::state::Changes;
use quorate::{FencingToken, Node, State};
use quorate_client::Client;
use quorate_dist_state::internal::QueuePlace;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use self::lossy::Lossy;
use crate::support::backends::{intercepted, lock_queue};
use crate::support::scene::{self, client_of, note, play};

/// What happens to the first attempt of a call.
#[derive(Debug, Clone, Copy)]
enum Mishap {
    /// The future is dropped right after so many polls.
    DroppedAfterPoll(u32),
    /// The future is dropped when it is woken after so many polls, so that its response is there but unread.
    DroppedWhenWoken(u32),
    /// The future is dropped after so many times 2 ms, which also interrupts the tasks that work for it.
    DroppedLater(u32),
    /// A response is lost after so many others.
    ResponseLost(u32),
}

/// One row of the table, with one mishap.
struct Trial {
    state: State,
    lossy: Lossy,
    /// The node of this process, for the other party and for checks.
    node: Node,
    client: Client,
    address: String,
    /// A name that no other trial uses.
    name: String,
    mishap: Mishap,
    /// Whether the call lasted long enough for the mishap.
    has_struck: Arc<AtomicBool>,
}

impl Trial {
    /// Runs `call` with the mishap. Returns `None` if the call was dropped.
    async fn attempt<T>(&self, call: impl Future<Output = T>) -> Option<T> {
        let mut call = pin!(call);
        let mut polls = 0;
        let result = match self.mishap {
            Mishap::DroppedAfterPoll(limit) | Mishap::DroppedWhenWoken(limit) => {
                let waits = matches!(self.mishap, Mishap::DroppedWhenWoken(_));
                poll_fn(|context| {
                    if polls == limit {
                        return Poll::Ready(None);
                    }
                    polls += 1;
                    match call.as_mut().poll(context) {
                        Poll::Pending if polls == limit && !waits => Poll::Ready(None),
                        polled => polled.map(Some),
                    }
                })
                .await
            }
            Mishap::DroppedLater(steps) => {
                timeout(Duration::from_millis(2) * steps, call).await.ok()
            }
            Mishap::ResponseLost(others) => {
                self.lossy.lose_after(others.into());
                let result = call.await;
                self.has_struck.store(self.lossy.repair(), Relaxed);
                return Some(result);
            }
        };
        self.has_struck.store(result.is_none(), Relaxed);
        result
    }

    async fn watch(&self) -> Changes {
        let listing = self.state.list(self.key()).await.unwrap();
        self.state.changes(self.key(), listing.revision)
    }
}

/// Runs each row with each kind of mishap, later and later until the call ends before it.
async fn run_table(is_remote: bool, node: &Node, client: &Client, address: &str) {
    let state = if is_remote { client.state() } else { node.state() };
    let kinds = [
        Mishap::DroppedAfterPoll,
        Mishap::DroppedWhenWoken,
        Mishap::DroppedLater,
        Mishap::ResponseLost,
    ];
    for (row, run) in rows::table() {
        for kind in kinds {
            for mishap in (0..).map(kind) {
                let name = format!("{row}/{mishap:?}");
                let has_struck = Arc::default();
                let lossy = Lossy::new(&state);
                let trial = Trial {
                    state: intercepted(&state, lossy.clone()),
                    lossy,
                    node: node.clone(),
                    client: client.clone(),
                    address: address.to_owned(),
                    name: name.clone(),
                    mishap,
                    has_struck: Arc::clone(&has_struck),
                };
                let ended = timeout(Duration::from_secs(8), tokio::spawn(run(trial))).await;
                assert!(matches!(ended, Ok(Ok(()))), "{name}: {ended:?}");
                sleep(Duration::from_millis(150)).await;
                let locks = node.stats().locks;
                assert_eq!((locks.held, locks.waiters), (0, 0), "{name} left holders or waiters");
                if !has_struck.load(Relaxed) {
                    break;
                }
            }
        }
        // The rows that use the client directly also run with the remote link.
        assert!(!is_remote || has_no_open_wait(client).await, "{row} left a wait at the node");
    }
}

/// A node accepts 768 waits of one client, so it refuses one of these if another is still open.
async fn has_no_open_wait(client: &Client) -> bool {
    let mut waits = JoinSet::new();
    for _ in 0..768 {
        let queue = lock_queue(client);
        let place = QueuePlace { name: "quiet".into(), ticket: FencingToken(u64::MAX), call: 0 };
        waits.spawn(async move {
            timeout(Duration::from_millis(100), queue.turn(&place, rows::TTL)).await
        });
    }
    waits.join_all().await.iter().all(Result::is_err)
}

fn check(is_remote: bool) {
    let notes = play((1, if is_remote { 1_900 } else { 1_300 }), &[], move |me| async move {
        let node = scene::node(&me).await?;
        if me.index() == 1 {
            let client = client_of(&me, 2).await?;
            let address = &me.seeds()[2];
            run_table(is_remote, &node, &client, address).await;
            note(&me, "done");
        }
        Ok(())
    });
    println!("the table took {} simulated seconds", notes.time("done") / 1_000);
}

#[test]
#[ignore = "slow"]
fn every_call_survives_cancellation_and_lost_responses_in_a_node() {
    check(false);
}

#[test]
#[ignore = "slow"]
fn every_call_survives_cancellation_and_lost_responses_in_a_client() {
    check(true);
}

#[test]
fn the_table_has_a_row_for_every_public_async_fn() {
    let sources = [
        ("State", "quorate-dist-state/src/locks/lock_tokens.rs"),
        ("State", "quorate-dist-state/src/keys/reads.rs"),
        ("State", "quorate-dist-state/src/keys/writes.rs"),
        ("State", "quorate-dist-state/src/keys/prefix_delete.rs"),
        ("Collection", "quorate-dist-state/src/collections/prefixes.rs"),
        ("RowChanges", "quorate-dist-state/src/collections/row_changes.rs"),
        ("State", "quorate-dist-state/src/keys/compare_and_swap.rs"),
        ("Client", "quorate-client/src/client.rs"),
        ("State", "quorate-dist-state/src/locks/mod.rs"),
        ("Transaction", "quorate-dist-state/src/keys/transaction.rs"),
        ("Session", "quorate-dist-state/src/keys/sessions/mod.rs"),
        ("Session", "quorate-dist-state/src/keys/sessions/ephemeral_keys.rs"),
        ("Collection", "quorate-dist-state/src/collections/mod.rs"),
        ("Collection", "quorate-dist-state/src/collections/update.rs"),
        ("Collection", "quorate-dist-state/src/collections/ttl.rs"),
        ("State", "quorate-dist-state/src/collections/transact/mod.rs"),
        ("Tx", "quorate-dist-state/src/collections/transact/tx.rs"),
        ("Events", "quorate-dist-state/src/collections/events.rs"),
        ("Mirror", "quorate-dist-state/src/collections/mirror.rs"),
        ("Changes", "quorate-dist-state/src/link/changes.rs"),
        ("Lock", "quorate-lock/src/guard.rs"),
        ("Failover", "quorate-failover/src/running/mod.rs"),
        ("Failover", "quorate-failover/src/running/switchover.rs"),
    ];
    let rows: Vec<&str> = rows::table().into_iter().map(|(row, _)| row).collect();
    for (owner, file) in sources {
        let path = format!("{}/../../crates/{file}", env!("CARGO_MANIFEST_DIR"));
        let source = std::fs::read_to_string(path).expect("the source file exists");
        // A `Keeper` is the other end of a guard, for implementers.
        let source = source.split("\nimpl Keeper").next().unwrap_or_default();
        let methods = source.lines().filter_map(|line| line.strip_prefix("    pub async fn "));
        let names: Vec<_> = methods.filter_map(|rest| rest.split(['(', '<']).next()).collect();
        assert!(!names.is_empty(), "{file}");
        for name in names {
            let row = format!("{owner}::{name}");
            assert!(rows.iter().any(|it| it.split(' ').next() == Some(&row)), "no row for {row}");
        }
    }
}
