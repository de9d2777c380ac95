//! The table of calls. Each row sets the scene, makes its call, and checks the result.
#![allow(clippy::unwrap_used, reason = "a failed trial reports its row and its mishap")]

use std::time::Duration;

use quorate::NodeId;
use quorate::config::FailoverRole;
use quorate::parts::{Command, Found, LockService, Query, ReadLevel};
use quorate::state::{ConsistencyLevel, Expected, Op, Reply, Watched};
use quorate::status::FailoverKind;
use quorate_client::Client;
use quorate_core::{BoxFuture, WriteState};
use quorate_dist_state::State;
use quorate_dist_state::internal::{acquire_lock_up_to, read_with_revision};
use quorate_failover::internal::stop_for_restart;
use quorate_failover::{Failover, FailoverOptions};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::Trial;
use crate::support::backends::{NoHooks, other_process};

pub(super) type Row = (&'static str, fn(Trial) -> BoxFuture<'static, ()>);

/// Nothing may be left to expire, so this is longer than any trial.
pub(super) const TTL: Duration = Duration::from_secs(3_600);
const WAIT: Duration = Duration::from_secs(5);
/// When the other party acts.
pub(super) const SOON: Duration = Duration::from_millis(30);

/// Makes a call with the mishap of the trial. Repeats it if it was dropped or has failed.
macro_rules! call {
    ($trial:ident, $call:expr) => {
        match $trial.attempt($call).await {
            Some(Ok(result)) => result,
            _ => $call.await.expect("the second attempt succeeds"),
        }
    };
}

macro_rules! rows {
    ($trial:ident: $($name:literal => $body:expr,)*) => {
        vec![$(($name, |$trial| Box::pin(async move { $body })),)*]
    };
}

pub(super) use {call, rows};

pub(super) fn table() -> Vec<Row> {
    [
        reads(),
        writes(),
        locks(),
        guards(),
        watches(),
        sessions(),
        failover(),
        super::collections::table(),
        super::scans::table(),
        super::transactions::table(),
    ]
    .concat()
}

fn reads() -> Vec<Row> {
    macro_rules! finds {
        ($t:ident, $call:expr) => {{
            $t.put().await;
            assert_eq!(call!($t, $call).expect("the key exists").value, "v");
        }};
    }
    rows! { t:
        "State::get" => finds!(t, t.state.get(t.key())),
        "State::get_by_lease" => finds!(t, t.state.get_by_lease(t.key())),
        "State::get_bounded" => finds!(t, t.state.get_bounded(t.key(), Duration::ZERO)),
        "State::get_dirty" => finds!(t, t.state.get_dirty(t.key())),
        "State::get_since" => finds!(t, t.state.get_since(t.key(), t.node.state().seen())),
        "State::range" => {
            t.put().await;
            assert_eq!(call!(t, t.state.range(t.key(), None, 9)).items.len(), 1);
        },
        "State::list" => {
            t.put().await;
            assert_eq!(call!(t, t.state.list(t.key())).items.len(), 1);
        },
        "State::read" => {
            assert_eq!(call!(t, t.state.read(Query::Revision, ReadLevel::Linearizable)), Found::Revision);
        },
        "State::read_at" => {
            t.put().await;
            let (_, revision) = call!(t, read_with_revision(&t.state, Query::Revision, ReadLevel::Linearizable));
            assert_eq!(revision, t.node.state().seen());
        },
        "Node::backup" => drop(call!(t, t.node.backup(WAIT))),
        "Client::connect" => {
            let client = call!(t, Client::connect([&t.address]));
            assert_eq!(client.node(), Some(id("n2")));
        },
        "Client::write_status" => {
            let written = t.client.set(t.key(), "v").await.unwrap();
            assert_eq!(call!(t, t.client.write_status(written.log_id)).state, WriteState::Committed);
        },
        "Client::await_level" => {
            let written = t.client.set(t.key(), "v").await.unwrap();
            let all = ConsistencyLevel::Strong;
            assert_eq!(call!(t, t.client.await_level(written.log_id, all, WAIT)).reached, Some(all));
        },
    }
}

fn writes() -> Vec<Row> {
    rows! { t:
        "State::set" => {
            call!(t, t.state.set(t.key(), "v"));
            assert!(matches!(t.writes().await, 1 | 2));
        },
        "State::write" => {
            let op = Op::Set { key: t.key().into(), value: "v".into() };
            call!(t, t.state.write(Command { tag: None, op: op.clone() }));
            assert!(matches!(t.writes().await, 1 | 2));
        },
        "State::delete" => {
            t.put().await;
            call!(t, t.state.delete(t.key()));
            assert_eq!(t.writes().await, 0);
        },
        "State::compare_and_swap" => {
            let swap = call!(t, t.state.compare_and_swap(t.key(), None, Some("v".into())));
            assert_eq!((swap.current.unwrap().value, t.writes().await), ("v".into(), 1));
        },
        "Transaction::commit" => {
            let _ = call!(t, t.state.transaction().expect_absent(t.key()).set(t.key(), "v").commit());
            assert_eq!(t.writes().await, 1);
        },
    }
}

fn locks() -> Vec<Row> {
    rows! { t:
        "State::lock" => drop(call!(t, t.state.lock(t.key(), TTL))),
        "State::lock after a wait" => {
            t.hold_briefly().await;
            call!(t, t.state.lock(t.key(), TTL)).state().set(t.key(), "v").await.unwrap();
        },
        "State::lock after a wait, with a short TTL" => {
            t.hold_briefly().await;
            call!(t, t.state.lock(t.key(), WAIT)).state().set(t.key(), "v").await.unwrap();
        },
        "State::lock in vain" => {
            let _held = t.node.state().lock(t.key(), TTL).await.unwrap();
            let state = t.state.within(SOON);
            assert!(!matches!(t.attempt(state.lock(t.key(), TTL)).await, Some(Ok(_))));
            sleep(SOON * 3).await;
            assert_eq!(t.node.stats().locks.waiters, 0);
        },
        "State::lock twice by one owner" => {
            let owner = t.state.owner("job-7");
            let first = owner.lock(t.key(), TTL).await.unwrap();
            call!(t, owner.lock(t.key(), TTL)).release().await.unwrap();
            sleep(SOON * 3).await;
            first.state().set(t.key(), "v").await.unwrap();
        },
        "State::exclusively" => {
            t.hold_briefly().await;
            let work = |lock: std::sync::Arc<quorate_lock::Lock<_>>| async move {
                sleep(SOON / 5).await;
                lock.token()
            };
            call!(t, t.state.exclusively(t.key(), work));
        },
        "State::acquire_lock" => {
            t.hold_briefly().await;
            let id = call!(t, t.state.acquire_lock(t.key(), TTL, WAIT)).unwrap();
            assert!(t.state.release_lock(t.key(), id).await.unwrap());
        },
        "State::acquire_lock by an owner" => {
            t.hold_briefly().await;
            let owner = t.state.owner("job-7");
            let id = call!(t, owner.acquire_lock(t.key(), TTL, WAIT)).unwrap();
            // The calls of an owner count as one, so a dropped one must have ended before the release.
            sleep(SOON * 3).await;
            assert!(owner.release_lock(t.key(), id).await.unwrap());
        },
        "State::acquire_lock_up_to" => {
            let (id, lasts) = call!(t, acquire_lock_up_to(&t.state, t.key(), TTL, WAIT)).unwrap();
            assert!(lasts > TTL - WAIT && t.state.release_lock(t.key(), id).await.unwrap());
        },
        "State::extend_lock" => {
            let held = t.node.state().lock(t.key(), TTL).await.unwrap();
            assert!(call!(t, t.state.extend_lock(t.key(), held.token())));
        },
        "State::release_lock" => {
            let id = t.state.acquire_lock(t.key(), TTL, WAIT).await.unwrap().unwrap();
            call!(t, t.state.release_lock(t.key(), id));
        },

        "LockService::changed" => {
            let seen = t.state.changed(&t.name, 0, WAIT).await.unwrap();
            t.attempt(timeout(SOON, t.state.changed(&t.name, seen, TTL))).await;
        },
        "Job::run" => {
            let job = t.state.job(t.key()).takeover(TTL).try_run(|_| std::future::pending());
            t.attempt(timeout(SOON, job)).await;
        },
    }
}

fn guards() -> Vec<Row> {
    macro_rules! reports_loss {
        ($t:ident, $method:ident) => {{
            let lock = $t.state.lock($t.key(), Duration::from_millis(300)).await.unwrap();
            $t.node.state().release_lock($t.key(), lock.token()).await.unwrap();
            $t.attempt(lock.$method()).await;
            lock.$method().await;
        }};
    }
    rows! { t:
        "Lock::lost" => reports_loss!(t, lost),
        "Lock::ends" => reports_loss!(t, ends),
        "Lock::release" => {
            let lock = t.state.lock(t.key(), TTL).await.unwrap();
            assert!(matches!(t.attempt(lock.release()).await, None | Some(Ok(()))));
        },
        "Lock::store_id" => {
            let lock = t.state.lock(t.key(), TTL).await.unwrap();
            let first = t.attempt(lock.store_id()).await;
            let id = lock.store_id().await;
            // A lost response may fail the first call, but never yields another ID.
            assert!(id.is_ok() && first.and_then(Result::ok).is_none_or(|first| Ok(first) == id));
            lock.release().await.unwrap();
        },
        "Lock::run" => {
            let lock = t.state.lock(t.key(), TTL).await.unwrap();
            assert_ne!(t.attempt(lock.run(|_| sleep(SOON / 5))).await, Some(None));
        },
    }
}

fn watches() -> Vec<Row> {
    rows! { t:
        "Changes::next" => {
            let mut watch = t.watch().await;
            let keys = t.write_soon();
            for key in keys {
                let change = match t.attempt(watch.next()).await {
                    Some(change) => change,
                    None => watch.next().await,
                };
                assert_eq!(key_of(change), key);
            }
        },
        "Changes::next of a watch that is replaced after each change" => {
            let mut watch = t.watch().await;
            let keys = t.write_soon();
            let first = t.attempt(watch.next()).await;
            let mut found: Vec<String> = first.map(key_of).into_iter().collect();
            sleep(SOON * 3).await;
            while found.len() < keys.len() {
                watch = t.state.changes(t.key(), watch.seen());
                found.push(key_of(watch.next().await));
            }
            assert_eq!(found, keys);
        },
        "Changes::next of a quiet watch that is dropped" => {
            let mut watch = t.watch().await;
            t.attempt(timeout(SOON, watch.next())).await;
        },
    }
}

fn sessions() -> Vec<Row> {
    rows! { t:
        "Session::session" => call!(t, t.state.session(WAIT)).close().await.unwrap(),
        "Session::run" => {
            let session = t.state.session(WAIT).await.unwrap();
            let key = t.key().into();
            let new = Some("v".into());
            let create = Op::CompareAndSwap { key, expected: Expected::Absent, new };
            let reply = call!(t, session.run(1, 0, create.clone()));
            assert!(matches!(reply, Reply::Swapped { swapped: true, .. }) && t.writes().await == 1);
        },
        "Session::keep_alive" => {
            let session = t.state.session(WAIT).await.unwrap();
            assert_eq!(call!(t, session.keep_alive()), WAIT);
        },
        "Session::keep" => {
            let session = t.state.session(TTL).await.unwrap();
            let entry = call!(t, session.keep(t.key(), "v"));
            assert!(timeout(SOON, entry.lost()).await.is_err() && t.writes().await > 0);
            session.close().await.unwrap();
            assert_eq!(t.writes().await, 0);
        },
        "Session::close" => {
            let session = t.state.session(TTL).await.unwrap();
            let entry = session.keep(t.key(), "v").await.unwrap();
            t.attempt(session.close()).await;
            sleep(SOON).await;
            // The entry never outlives its key.
            assert!(t.writes().await > 0 || timeout(Duration::ZERO, entry.lost()).await.is_ok());
            session.close().await.unwrap();
            assert_eq!(t.writes().await, 0);
        },
        "Session::lost of an entry" => {
            let session = t.state.session(TTL).await.unwrap();
            let entry = session.keep(t.key(), "v").await.unwrap();
            let closing = tokio::spawn(async move {
                sleep(SOON).await;
                session.close().await
            });
            t.attempt(entry.lost()).await;
            entry.lost().await;
            // The trial may have lost its response.
            let _ = closing.await.unwrap();
        },
    }
}

fn failover() -> Vec<Row> {
    macro_rules! moves_to_b {
        ($t:ident, $a:ident, $call:expr) => {{
            let pair = $t.pair().await;
            let $a = &pair.a;
            assert_eq!(call!($t, $call).to, id("b"));
            pair.ends_with("b", 2).await;
        }};
    }
    rows! { t:
        "Failover::primary" => {
            let a = t.failover("a", FailoverRole::Primary);
            // A dropped call must not keep the role.
            drop(call!(t, a.primary()));
            a.primary().await.unwrap().release().await.unwrap();
            a.stop().await;
        },
        "Failover::try_run" => {
            let a = t.failover("a", FailoverRole::Primary);
            t.attempt(timeout(SOON * 5, a.try_run(|role| async move { role.ends().await; Ok(()) }))).await;
            a.primary().await.unwrap().release().await.unwrap();
            a.stop().await;
        },
        "Failover::stop" => {
            let pair = t.pair().await;
            t.attempt(pair.a.stop()).await;
            pair.a.stop().await;
            pair.ends_with("b", 2).await;
        },
        "Failover::stop_for_restart" => {
            let pair = t.pair().await;
            t.attempt(stop_for_restart(&pair.a)).await;
            stop_for_restart(&pair.a).await;
            // No agent follows, so the reservation must end.
            pair.ends_with("b", 2).await;
        },
        "Failover::set_healthy" => {
            let pair = t.pair().await;
            t.attempt(pair.a.set_healthy(false)).await;
            pair.a.set_healthy(false).await;
            pair.ends_with("b", 2).await;
        },
        "Failover::pause_with_recoveries" => {
            let pair = t.pair().await;
            call!(t, pair.a.pause_with_recoveries());
            assert!(pair.b.status().await.unwrap().are_recoveries_paused);
            pair.ends_with("a", 1).await;
        },
        "Failover::status" => {
            let pair = t.pair().await;
            assert!(call!(t, pair.a.status()).is_primary);
            pair.ends_with("a", 1).await;
        },
        "Failover::last_status" => {
            let pair = t.pair().await;
            assert!(call!(t, pair.a.last_status()).is_primary);
            pair.ends_with("a", 1).await;
        },
        "Failover::problem" => {
            let pair = t.pair().await;
            t.attempt(pair.a.problem()).await;
            pair.ends_with("a", 1).await;
        },
        "Failover::pause" => {
            let pair = t.pair().await;
            call!(t, pair.a.pause());
            assert!(pair.b.status().await.unwrap().is_paused);
            pair.ends_with("a", 1).await;
        },
        "Failover::resume" => {
            let pair = t.pair().await;
            pair.a.pause().await.unwrap();
            call!(t, pair.a.resume());
            assert!(!pair.b.status().await.unwrap().is_paused);
            pair.ends_with("a", 1).await;
        },
        "Failover::switch_over" => moves_to_b!(t, a, a.switch_over(Some(id("b")))),
        "Failover::fail_over" => moves_to_b!(t, a, a.fail_over(Some(id("b")))),
        "Failover::move_role" => moves_to_b!(t, a, a.move_role(Some(id("b")), FailoverKind::Failover, "test")),
        "Failover::attempt_failback" => {
            let pair = t.pair().await;
            pair.a.fail_over(Some(id("b"))).await.unwrap();
            pair.until("b", "a").await;
            assert_eq!(call!(t, pair.a.attempt_failback()).to, id("a"));
            pair.ends_with("a", 3).await;
        },
    }
}

impl Trial {
    pub(super) fn key(&self) -> String {
        self.name.clone()
    }

    async fn put(&self) {
        self.node.state().set(self.key(), "v").await.unwrap();
    }

    /// How often the key was written since it was created.
    pub(super) async fn writes(&self) -> u64 {
        self.node.state().get(self.key()).await.unwrap().map_or(0, |item| item.version)
    }

    /// Another owner holds the lock for a moment.
    async fn hold_briefly(&self) {
        let lock = self.node.state().lock(self.key(), TTL).await.unwrap();
        tokio::spawn(lock.run(|_| sleep(SOON)));
    }

    /// Changes four keys in a moment, the first three in one transaction. Returns them in that order.
    pub(super) fn write_soon(&self) -> Vec<String> {
        let keys: Vec<String> = (0..4).map(|number| format!("{}/{number}", self.name)).collect();
        let state = self.node.state();
        let all = keys.clone();
        tokio::spawn(async move {
            sleep(SOON / 3).await;
            let three =
                all[..3].iter().fold(state.transaction(), |txn, key| txn.set(key.clone(), "0"));
            assert!(three.commit().await.unwrap().succeeded);
            state.set(all[3].clone(), "0").await.unwrap();
        });
        keys
    }

    fn failover(&self, node: &str, role: FailoverRole) -> Failover<State> {
        let options = FailoverOptions { role, group: self.key(), ..FailoverOptions::default() };
        // A client's own handle would lengthen the lease, and with it every trial, by the time to leave a node that hangs.
        Failover::start(other_process(&self.state, NoHooks), id(node), options).unwrap()
    }

    /// `a` is the primary, and `b` is ready.
    async fn pair(&self) -> Pair {
        let a = self.failover("a", FailoverRole::Primary);
        let b = self.failover("b", FailoverRole::Secondary);
        let programs = [a.clone(), b.clone()].map(|failover| {
            tokio::spawn(async move {
                while let Ok(role) = failover.primary().await {
                    role.ends().await;
                }
            })
        });
        let pair = Pair { a, b, programs };
        pair.until("a", "b").await;
        pair
    }
}

struct Pair {
    a: Failover<State>,
    b: Failover<State>,
    programs: [JoinHandle<()>; 2],
}

impl Pair {
    async fn until(&self, primary: &str, ready: &str) {
        loop {
            let status = self.b.status().await.unwrap();
            if status.primary_node == Some(id(primary)) && status.secondary_nodes == [id(ready)] {
                return;
            }
        }
    }

    /// Checks that `primary` has the role, and that the group has had so many primaries. Then stops both.
    async fn ends_with(self, primary: &str, primaries: usize) {
        while self.b.status().await.unwrap().primary_node != Some(id(primary)) {}
        sleep(SOON * 3).await;
        let status = self.b.status().await.unwrap();
        assert_eq!((status.primary_node, status.changes.len()), (Some(id(primary)), primaries));
        tokio::join!(self.a.stop(), self.b.stop());
        for program in self.programs {
            program.await.unwrap();
        }
    }
}

fn id(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

pub(super) fn key_of(change: Option<Result<Watched, quorate::Error>>) -> String {
    let Some(Ok(Watched::Changed(change))) = change else { panic!("{change:?}") };
    String::from_utf8_lossy(&change.key).into_owned()
}
