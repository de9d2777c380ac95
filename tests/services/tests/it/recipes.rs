//! Each recipe of `docs/guides/recipes.md` keeps its promise under faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::{Config, ErrorKind, State};
use quorate_sim::service;
use quorate_sim::service::{Me, Simulation};
use quorate_testnet::seeds;
use tokio::time::{Instant, sleep};

use crate::support::scene::{node, note, now, play};

#[path = "../../../../examples/examples/idempotency_key.rs"]
#[allow(dead_code, reason = "the simulation replaces `main`")]
mod idempotency_key;
#[path = "../../../../examples/examples/outbox.rs"]
#[allow(dead_code, reason = "the simulation replaces `main`")]
mod outbox;
#[path = "../../../../examples/examples/rate_limit.rs"]
#[allow(dead_code, reason = "the simulation replaces `main`")]
mod rate_limit;
#[path = "../../../../examples/examples/seat_hold.rs"]
#[allow(dead_code, reason = "the simulation replaces `main`")]
mod seat_hold;
#[path = "../../../../examples/examples/semaphore.rs"]
#[allow(dead_code, reason = "the simulation replaces `main`")]
mod semaphore;
#[path = "../../../../examples/examples/status_index.rs"]
#[allow(dead_code, reason = "the simulation replaces `main`")]
mod status_index;

const PAUSE: Duration = Duration::from_millis(200);

/// Three processes that each embed a node and run `serve`.
fn cluster<S, R>(serve: fn(Me<S>, State) -> R) -> Simulation<S>
where
    S: Default + std::fmt::Debug + Send + 'static,
    R: Future<Output = ()> + Send + 'static,
{
    let process = move |me: Me<S>| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        serve(me, node.state()).await;
        std::future::pending::<anyhow::Result<()>>().await
    };
    service(3, S::default, process)
}

/// For each user: the true time before the first request, and how long after it each admission was reported.
type Admissions = BTreeMap<u64, (Instant, Vec<Duration>)>;

/// New users keep arriving, because only a user's first window has a known beginning.
async fn make_requests(me: Me<Admissions>, state: State) {
    for age in (0..5).cycle() {
        let user = (now() / 3_000).saturating_sub(age);
        let begin = move |all: &mut Admissions| {
            all.entry(user).or_insert_with(|| (Instant::now(), Vec::new()));
        };
        me.outside().call(begin).await;
        if rate_limit::admit(&state, &user.to_string()).await.unwrap_or(false) {
            me.outside().tell(move |all| {
                let (first, admitted) = all.get_mut(&user).expect("the user has begun");
                admitted.push(first.elapsed());
            });
        }
        sleep(PAUSE / 2).await;
    }
}

#[test]
fn the_rate_limit_admits_at_most_its_limit_per_window() {
    // Simulated clocks run up to 5 % fast or slow.
    let window = rate_limit::WINDOW * 9 / 10;
    let limit = rate_limit::LIMIT as usize;
    let is_within_limit = move |admitted: &[Duration]| {
        admitted.iter().step_by(limit).zip(0..).all(|(after, windows)| *after >= window * windows)
    };
    let hunt = cluster(make_requests)
        .with_correct_clocks()
        .all_processes_return()
        .always("no window has too many", move |all| all.values().all(|it| is_within_limit(&it.1)))
        .finally("a window ends", move |all| all.values().any(|it| it.1.len() > limit))
        .seeds(seeds(20));
    assert!(hunt.found.is_none(), "{hunt}");
}

/// All processes send the same deposits of one cent in the same order, and start over after each restart.
async fn repeat_deposits(me: Me<i64>, state: State) {
    for number in 1.. {
        let key = number.to_string();
        let balance = loop {
            sleep(PAUSE).await;
            if let Ok(balance) = idempotency_key::deposit(&state, 7, &key, 1).await {
                break balance;
            }
        };
        assert_eq!(balance, number);
        assert!(idempotency_key::deposit(&state, 7, &key, 2).await.is_err(), "the amount differs");
        me.outside().tell(move |highest| *highest = balance.max(*highest));
    }
}

#[test]
fn a_repeated_deposit_takes_effect_once_and_gets_the_same_response() {
    let hunt = cluster(repeat_deposits)
        .all_processes_return()
        .finally("deposits are made", |balance| *balance > 10)
        .seeds(seeds(20));
    assert!(hunt.found.is_none(), "{hunt}");
}

#[derive(Debug, Default)]
struct Warehouse {
    calls: u32,
    announced: BTreeSet<String>,
    has_skipped: bool,
}

const ORDERS: usize = 20;

async fn order_and_relay(me: Me<Warehouse>, state: State) {
    let reader = state.clone();
    let outside = me.outside();
    let deliver = async move |number: String, message: String| {
        let id = message.trim_start_matches("ship order ").to_owned();
        assert!(reader.get(format!("order/{id}")).await?.is_some(), "{id} was never stored");
        let number: usize = number.parse()?;
        let receive = move |warehouse: &mut Warehouse| {
            warehouse.has_skipped |= number > warehouse.announced.len() + 1;
            warehouse.calls += 1;
            if warehouse.calls.is_multiple_of(7) {
                return Err("the warehouse is busy");
            }
            warehouse.announced.insert(id);
            Ok(())
        };
        Ok(outside.call(receive).await?)
    };
    let send = move |number, message| {
        let deliver = deliver.clone();
        async move { deliver(number, message).await }
    };
    let relay = outbox::relay(&state, send).run_until(std::future::pending::<()>());
    let order = async {
        for id in 0..ORDERS {
            while let Err(error) =
                outbox::place_order(&state, &id.to_string(), "tea".to_owned()).await
                && error.kind() != ErrorKind::AlreadyExists
            {
                sleep(PAUSE).await;
            }
            sleep(PAUSE * 4).await;
        }
    };
    let (relayed, ()) = tokio::join!(biased; relay, order);
    relayed.expect("the job is valid");
}

#[test]
fn the_outbox_announces_exactly_the_stored_orders() {
    let hunt = cluster(order_and_relay)
        .settle_within(Duration::from_secs(90))
        .always("the messages arrive in order", |warehouse| !warehouse.has_skipped)
        .finally("every order is announced", |warehouse| warehouse.announced.len() == ORDERS)
        .seeds(seeds(20));
    assert!(hunt.found.is_none(), "{hunt}");
}

#[test]
fn an_index_entry_follows_the_status_of_its_row_and_expires_with_it() {
    use status_index::{KEPT_FOR, newest, set_status};
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let check = async {
        let state = &quorate::connect("memory://").await?;
        for id in ["1", "2", "3"] {
            set_status(state, id, "pending").await?;
        }
        sleep(KEPT_FOR / 2).await;
        set_status(state, "2", "failed").await?;
        assert_eq!(newest(state, "pending", None).await?.0, ["3", "1"]);
        assert_eq!(newest(state, "failed", None).await?.0, ["2"]);
        assert_eq!(state.list("delivery-status/").await?.items.len(), 3);
        sleep(KEPT_FOR / 2 + PAUSE).await;
        assert_eq!(state.list("delivery").await?.items, []);

        state.set("delivery/4", r#"{"status":""}"#).await?;
        set_status(state, "4", "archived").await?;
        sleep(KEPT_FOR + PAUSE).await;
        assert_eq!(newest(state, "archived", None).await?.0, ["4"]);
        anyhow::Ok(())
    };
    runtime.expect("a runtime").block_on(check).expect("no call fails");
}

/// When each export was seen running. The processes share its memory, so that the order of their steps is exact.
#[derive(Debug, Clone, Default)]
struct Exports(Arc<Mutex<Steps>>);

#[derive(Debug, Default)]
struct Steps {
    /// For each step, how many exports are known to have been running.
    running: Vec<usize>,
    most: usize,
}

impl Exports {
    /// An export has been running since its `previous` step. Returns the number of this one.
    fn step(&self, previous: Option<usize>) -> usize {
        let Steps { running, most } = &mut *self.0.lock().expect("no panic");
        let number = running.len();
        running.push(0);
        for count in &mut running[previous.map_or(number, |previous| previous + 1)..] {
            *count += 1;
            *most = (*count).max(*most);
        }
        number
    }

    fn most_at_once(&self) -> usize {
        self.0.lock().expect("no panic").most
    }
}

/// Some exports outlast the TTL of their permit.
async fn export(me: Me<Exports>, state: State) {
    let exports = me.outside().call(|exports| exports.clone()).await;
    for steps in [3, 3, 80].into_iter().cycle() {
        let work = async {
            let mut previous = None;
            for _ in 0..steps {
                previous = Some(exports.step(previous));
                sleep(PAUSE).await;
            }
        };
        if semaphore::with_permit(&state, work).await.is_err() {
            sleep(PAUSE).await;
        }
    }
}

#[test]
fn the_semaphore_lets_as_many_exports_run_as_it_has_permits() {
    let hunt = cluster(export)
        .settle_within(Duration::from_secs(60))
        .always("no export lacks a permit", |exports| exports.most_at_once() <= semaphore::PERMITS)
        .finally("all permits are used", |exports| exports.most_at_once() == semaphore::PERMITS)
        .seeds(seeds(20));
    assert!(hunt.found.is_none(), "{hunt}");
}

#[test]
fn an_expired_hold_frees_its_seat_and_leaves_the_index_but_a_sold_seat_stays() {
    use seat_hold::{HOLD, buy, hold};
    let notes = play((1, HOLD.as_secs() + 20), &[], |me| async move {
        let state = &node(&me).await?.state();
        if me.index() != 1 {
            return Ok(());
        }
        for seat in ["1", "2", "3", "4"] {
            hold(state, "ada", seat).await?;
        }
        let refusal = async |buyer, seat| hold(state, buyer, seat).await.err().map(|it| it.kind());
        assert_eq!(refusal("ada", "5").await, Some(ErrorKind::Rejected));
        assert_eq!(refusal("bob", "2").await, Some(ErrorKind::AlreadyExists));
        buy(state, "ada", "1").await?;

        sleep(HOLD + PAUSE).await;
        assert_eq!(hold(state, "bob", "2").await?, ["2"]);
        assert_eq!(buy(state, "ada", "2").await.map_err(|it| it.kind()), Err(ErrorKind::NotFound));
        assert_eq!(hold(state, "ada", "5").await?, ["5", "1"]);
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}
