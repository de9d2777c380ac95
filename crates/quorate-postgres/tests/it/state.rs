//! The shared state in a healthy database.

use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_core::{ConsistencyLevel, NodeId};
use quorate_dist_state::check_link;
use quorate_failover::Failover;
use quorate_kv::{Op, Rejection, Revision, Seen};
use quorate_lock::Jobs;
use quorate_postgres::{Failure, LockError, PostgresLocks, State, Watched, connect};
use quorate_tests::{PATIENCE, pgbouncer};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::database::{Database, block, lasting_primary, next_change, until};

#[tokio::test(flavor = "multi_thread")]
async fn b4_the_link_passes_the_suite_directly_through_pgbouncer_and_with_a_serializable_default() {
    let Some(database) = Database::start() else { return };
    database.run("CREATE DATABASE pooled").await;
    database.run("CREATE DATABASE strict").await;
    database.run("ALTER DATABASE strict SET default_transaction_isolation = serializable").await;
    let pooler = pgbouncer(database.0.port);
    let ports = [
        ("postgres", Some(database.0.port)),
        ("strict", Some(database.0.port)),
        ("pooled", pooler.as_ref().map(|it| it.port)),
    ];
    let mut suites = JoinSet::new();
    for (name, port) in ports.into_iter().filter_map(|(name, port)| Some((name, port?))) {
        suites.spawn(async move {
            let url = format!("postgresql://postgres@127.0.0.1:{port}/{name}");
            let (one, other) =
                tokio::try_join!(connect(&url), connect(&url)).expect("the server runs");
            assert_eq!(check_link(&one, &other, "suite").await, Ok(()), "{name}");
        });
    }
    suites.join_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_misses_nothing_and_no_process_starves_on_a_hot_key() {
    const EACH: u64 = 40;
    let Some(database) = Database::start() else { return };
    let reader = database.state().await;
    let mut changes = reader.changes("", reader.list("").await.unwrap().revision);
    let mut callers = JoinSet::new();
    for process in 0..4 {
        let state = database.state().await;
        for caller in 0..16 {
            let state = state.clone();
            callers.spawn(async move {
                for _ in 0..EACH {
                    let key =
                        if caller == 0 { "hot".to_owned() } else { format!("{process}/{caller}") };
                    state.set(key, vec![0; 2_000]).await.unwrap();
                }
            });
        }
    }
    callers.join_all().await;
    assert_eq!(reader.get("hot").await.unwrap().unwrap().version, 4 * EACH);
    for revision in 1..=4 * 16 * EACH {
        let next = changes.next().await.unwrap().unwrap();
        assert!(
            matches!(&next, Watched::Changed(change) if change.revision.0 == revision),
            "{revision}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_values_are_listed_and_watched_in_pages() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    for key in [&b"a\xff"[..], b"a\xff\0", b"a\xff\xff", b"a\xff\xff\xff", b"b"] {
        state.set(key, vec![7; 900_000]).await.unwrap();
    }
    let page = state.range(&b"a\xff"[..], None, 100).await.unwrap();
    assert_eq!((page.items.len(), page.more), (2, true));
    assert_eq!(state.list(&b"a\xff"[..]).await.unwrap().items.len(), 4);
    let mut changes = state.changes("", Revision::ZERO);
    for revision in 1..=5 {
        assert!(
            matches!(changes.next().await, Some(Ok(Watched::Changed(it))) if it.revision.0 == revision)
        );
    }
    let longest: Vec<u8> = (0..256).flat_map(|_| quorate_core::entropy().to_le_bytes()).collect();
    state.set(longest.clone(), "").await.unwrap();
    let refused = state.set([longest, vec![0]].concat(), "").await;
    assert!(refused.as_ref().is_err_and(|error| matches!(
        error.failure(),
        Some(Failure::Rejected(Rejection::TooLarge { limit: 2_048, .. }))
    )));
}

/// Each transaction has seven keys, so the shared pages of 1,000 changes end in the middle of one.
#[tokio::test(flavor = "multi_thread")]
async fn watches_at_different_positions_share_scans_and_get_exactly_their_changes() {
    const KEYS: [&str; 7] = ["a", "a/1", "a/2", "ab", "b", "b/1", "c"];
    const LAST: u64 = 500;
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    let write = async |count| {
        for _ in 0..count {
            let all = KEYS.into_iter().fold(state.transaction(), |all, key| all.set(key, ""));
            assert!(all.commit().await.unwrap().succeeded);
        }
    };
    write(LAST - 100).await;
    let mut watches = JoinSet::new();
    for prefix in ["", "a", "a/", "b/1"] {
        for (revision, part) in [(0, 0), (142, 6), (143, 2), (300, 0), (399, 3)] {
            let mut changes = state.changes(prefix, Seen { revision: Revision(revision), part });
            let all = (revision + 1..=LAST).flat_map(|revision| KEYS.map(|key| (revision, key)));
            let expected = all.skip(part as usize).filter(move |(_, key)| key.starts_with(prefix));
            watches.spawn(async move {
                for (revision, key) in expected {
                    let change = next_change(&mut changes).await;
                    assert_eq!((change.revision.0, change.key), (revision, key.into()), "{prefix}");
                }
            });
        }
    }
    write(100).await;
    watches.join_all().await;
}

/// The accounts span two pages of a listing, and a poll's page ends in the middle of a transfer.
#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_shows_whole_transactions() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await.within(PATIENCE);
    let transfer = async |first: u32, amount: i32| {
        let mut transfer = state.transaction();
        for pair in first..first + 60 {
            transfer = transfer.set(format!("account/a{pair}"), amount.to_string());
            transfer = transfer.set(format!("account/b{pair}"), (-amount).to_string());
        }
        assert!(transfer.commit().await.unwrap().succeeded);
    };
    for first in (0..900).step_by(60) {
        transfer(first, 0).await;
    }
    let transfers = async {
        for amount in 1..=60 {
            transfer(0, amount).await;
        }
    };
    let reads = async {
        let mut mirror = state.collection::<i32>("account/").mirror();
        loop {
            mirror.changed().await.unwrap();
            let accounts = mirror.list().await.unwrap();
            assert_eq!(accounts.values().sum::<i32>(), 0);
            if accounts["a0"] == 60 {
                break;
            }
        }
    };
    timeout(PATIENCE, async { tokio::join!(transfers, reads) }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_keys_of_a_dead_process_expire_and_their_last_owner_learns_it() {
    // The living session tolerates a stall of almost half of this time.
    const TTL: Duration = Duration::from_secs(6);
    let Some(database) = Database::start() else { return };
    let living = database.state().await;
    let dying = database.state().await;
    let mut changes = living.changes("service/", living.list("").await.unwrap().revision);
    let session = living.session(TTL).await.unwrap();
    let stays = session.keep("stays", "").await.unwrap();
    let taken = session.keep("service/1", "old").await.unwrap();
    // Nothing renews this session.
    let dead = dying.session(TTL).await.unwrap();
    dead.run(1, 0, Op::Keep { session: dead.id(), key: "service/1".into(), value: "new".into() })
        .await
        .unwrap();
    for value in [Some("old"), Some("new"), None] {
        let next = timeout(PATIENCE, changes.next()).await.unwrap();
        assert!(
            matches!(next, Some(Ok(Watched::Changed(it))) if it.value == value.map(Into::into))
        );
    }
    timeout(PATIENCE, taken.lost()).await.expect("its key is gone");
    assert!(
        timeout(Duration::ZERO, stays.lost()).await.is_err()
            && dying.get("stays").await.unwrap().is_some()
    );
    session.close().await.unwrap();
    assert_eq!(database.count("quorate_keys").await, 0);
}

/// The write has loaded its rows, and waits for the commit lock.
#[tokio::test(flavor = "multi_thread")]
async fn a_takeover_is_ordered_with_a_fenced_write() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    let lock = state.lock("x", Duration::from_secs(3_600)).await.unwrap();
    let blocker = database.connect().await;
    block(&blocker, "quorate_commits").await;
    let fenced = lock.state().within(PATIENCE);
    let write = tokio::spawn(async move { fenced.set("key", "late").await });
    let waiting = async |count| {
        database.count("pg_locks WHERE locktype = 'advisory' AND NOT granted").await == count
    };
    until("the write waits", async || waiting(1).await).await;
    lock.release().await.unwrap();
    let next = tokio::spawn(async move { state.within(PATIENCE).lock("x", PATIENCE).await });
    until("the next holder waits for the write", async || waiting(2).await).await;
    blocker.batch_execute("COMMIT").await.unwrap();
    assert_eq!(
        write.await.unwrap().unwrap_err().failure(),
        Some(&Failure::Rejected(Rejection::LockLost))
    );
    drop(next.await.unwrap().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_call_leaves_no_lock_behind() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    for micros in (0..40).map(|step| step * 100) {
        drop(
            timeout(Duration::from_micros(micros), state.lock("x", Duration::from_secs(3_600)))
                .await,
        );
        state.within(PATIENCE).lock("x", PATIENCE).await.unwrap().release().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_database_cannot_offer_is_unsupported() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await.owner("me");
    let strong = state.at_level(ConsistencyLevel::Strong).set("a", "").await;
    assert!(
        strong
            .as_ref()
            .is_err_and(|error| matches!(error.failure(), Some(Failure::Unsupported(_))))
    );
    let _held = state.lock("x", PATIENCE).await.unwrap();
    let impatient = state.within(Duration::ZERO);
    assert!(
        impatient
            .lock("x", PATIENCE)
            .await
            .is_err_and(|error| matches!(error.failure(), Some(Failure::Unsupported(_))))
    );
    assert!(impatient.owner("you").lock("x", PATIENCE).await.is_err_and(
        |error| matches!(error.lock_error(), Some(LockError::Held { owner, .. }) if owner == "me")
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_registrations_and_the_primary_move_on_when_a_process_stops() {
    let Some(database) = Database::start() else { return };
    let (began, mut beginnings) = mpsc::channel(8);
    let start = |state: &State, name: &'static str| {
        let began = began.clone();
        let job = state.job("import").try_run(move |lock| {
            let began = began.clone();
            async move {
                lock.state().set("importer", name).await.unwrap();
                began.send(name).await.unwrap();
                lock.ends().await;
                Ok(())
            }
        });
        let failover =
            Failover::start(state.clone(), NodeId::new(name).unwrap(), lasting_primary()).unwrap();
        let primary = async move {
            let work = |primary: std::sync::Arc<quorate_lock::Lock<State>>| async move {
                primary.state().set("primary", name).await.unwrap();
                primary.ends().await;
                Ok(())
            };
            failover.try_run(work).await
        };
        let registration = state.collection::<u32>("service/").register(name, &1);
        let runner = state
            .runner()
            .task("job", job)
            .task("primary", primary)
            .task("registration", registration);
        tokio::spawn(runner.run_until(std::future::pending::<()>()))
    };
    let first = database.state().await;
    let second = database.state().await;
    let is = async |key, value: &str| {
        second.get(key).await.unwrap().is_some_and(|item| item.value == value)
    };
    let running = start(&first, "first");
    assert_eq!(beginnings.recv().await, Some("first"));
    until("a primary", async || is("primary", "first").await && is("service/first", "1").await)
        .await;
    start(&second, "second");
    first.lifecycle().begin_stop();
    running.await.unwrap().unwrap();
    assert!(second.get("service/first").await.unwrap().is_none());
    assert_eq!(beginnings.recv().await, Some("second"));
    until("the next primary", async || is("primary", "second").await).await;
    assert_eq!(
        database.count("quorate_fences WHERE store IS NOT NULL").await,
        2,
        "both were claimed"
    );
    // A program that uses only the lock store sees the same jobs.
    let jobs = Jobs::new(PostgresLocks::from_url(&database.address("postgres")).unwrap());
    assert_eq!(jobs.list().await.unwrap().len(), 1);
}

/// Both commands have loaded the session, and share no key. In either order, no key may outlive the session.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_races_with_the_end_of_its_session_does_not_stay() {
    let Some(database) = Database::start() else { return };
    let one = database.state().await;
    let config = database.address("postgres").parse().unwrap();
    let other = quorate_postgres::connect_with(config, tokio_postgres::NoTls)
        .await
        .unwrap()
        .within(PATIENCE);
    let session = one.session(PATIENCE).await.unwrap();
    let blocker = database.connect().await;
    block(&blocker, "quorate_commits").await;
    let op = Op::Keep { session: session.id(), key: "key".into(), value: "".into() };
    let unblock = async {
        until("both wait", async || {
            database.count("pg_locks WHERE locktype = 'advisory' AND NOT granted").await == 2
        })
        .await;
        blocker.batch_execute("COMMIT").await.unwrap();
    };
    let (_, closed, ()) =
        tokio::join!(other.write(quorate_kv::Command { tag: None, op }), session.close(), unblock);
    closed.unwrap();
    assert_eq!(
        (database.count("quorate_keys").await, database.count("quorate_sessions").await),
        (0, 0)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn listings_that_are_no_longer_polled_do_not_block_others() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    let mut parked: Vec<_> = (0..100).map(|_| Box::pin(state.list(""))).collect();
    for listing in &mut parked {
        let _ = listing.now_or_never();
    }
    state.list("").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_options_of_a_handle_do_not_break_its_locks_and_jobs() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await.with_retries().at_level(ConsistencyLevel::Strong);
    let lock = state.within(Duration::MAX).lock("l", PATIENCE).await.unwrap();
    assert!(state.extend_lock("l", lock.token()).await.unwrap());

    let (report, mut runs) = mpsc::unbounded_channel();
    let job = state.job("j").every(PATIENCE).try_run(move |_| {
        report.send(()).unwrap();
        async { Ok(()) }
    });
    let job = tokio::spawn(job);
    timeout(PATIENCE, runs.recv()).await.unwrap().unwrap();
    state.jobs().pause("j").await.unwrap();
    job.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listing_of_several_pages_shows_whole_transactions() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    let keys = "INSERT INTO quorate_keys SELECT n::text::bytea, '0', 1, 1, 1 FROM generate_series(1000, 3100) AS n";
    database.run(keys).await;
    let writer = database.state().await;
    let writing = tokio::spawn(async move {
        for moved in 1..i32::MAX {
            let transfer = writer
                .transaction()
                .set("1000", (-moved).to_string())
                .set("3100", moved.to_string());
            assert!(transfer.commit().await.unwrap().succeeded);
        }
    });
    for _ in 0..20 {
        let balances = state.collection::<i32>("").list().await.unwrap();
        assert_eq!((balances.len(), balances.values().sum()), (2_101, 0));
    }
    assert!(!writing.is_finished());
    writing.abort();
}
