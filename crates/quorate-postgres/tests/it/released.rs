//! Work continues on the tables that releases `5b78d025`, `4ef273a5`, `6bb20eb6` and `a754b90f` wrote.
//! `crates/quorate/tests/released` describes what they hold.

use std::time::Duration;

use quorate_core::{
    ClusterId, ClusterRecord, DiskId, FencingToken, LockService, NodeId, PeerSource as _,
};
use quorate_kv::{Command, Op, Reply, Revision, SessionId, Tag};
use quorate_lock::{Outcome, Registry};
use quorate_postgres::{Claim as _, FENCE, FenceError, LockError, State, Watched};
use quorate_tests::PATIENCE;

use crate::database::{Database, until};
use crate::released_4ef273a5_jobs::{DueTimes, check_jobs};
use crate::released_6bb20eb6_state::{check_retry, check_ttls};
use crate::released_a754b90f_spread::check_spread;
use crate::released_job_status::{HOUR, after_third_run, history};

const DUMP_5B78D025: &str = include_str!("released/5b78d025.sql");
const DUMP_4EF273A5: &str = include_str!("released/4ef273a5.sql");
const DUMP_6BB20EB6: &str = include_str!("released/6bb20eb6.sql");
const DUMP_A754B90F: &str = include_str!("released/a754b90f.sql");

/// Sessions, locks and old changes expire by the server's clock, so the dump has to look new.
const MAKE_RECENT: &str = "\
    UPDATE quorate_sessions SET used_at = now(); \
    UPDATE quorate_locks SET beat_at = now(); \
    UPDATE quorate_commits SET at = now()";

/// Loads the dump, and connects to it.
async fn restore(database: &Database, dump: &str) -> State {
    database.run(dump).await;
    database.run(MAKE_RECENT).await;
    database.state().await.within(PATIENCE)
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_keep_their_revisions_and_a_watch_continues_into_new_changes() {
    check_keys(DUMP_5B78D025).await;
    check_keys(DUMP_4EF273A5).await;
}

async fn check_keys(dump: &str) {
    let Some(database) = Database::start() else { return };
    let state = restore(&database, dump).await;
    let greeting = state.get("greeting").await.expect("the server runs").expect("it is stored");
    assert_eq!(greeting.value, "hello again");
    assert_eq!(greeting.create_revision, Revision(1));
    assert_eq!(greeting.mod_revision, Revision(3));
    assert_eq!(greeting.version, 2);
    assert_eq!(state.get("gone").await.expect("the server runs"), None);
    let visits = state.collection::<u64>("visits/");
    assert_eq!(visits.update("home", |count| *count += 1).await.expect("the server runs"), 8);

    let mut changes = state.changes("", Revision(2));
    for (revision, key, value) in [
        (3, "greeting", Some("hello again")),
        (4, "gone", None),
        (5, "visits/home", Some("7")),
        (6, "service/shop", Some("here")),
        (7, "visits/home", Some("8")),
    ] {
        let next = tokio::time::timeout(PATIENCE, changes.next()).await.expect("a change");
        let Some(Ok(Watched::Changed(change))) = next else { panic!("{next:?}") };
        assert_eq!(change.revision, Revision(revision));
        assert_eq!(change.key, key);
        assert_eq!(change.value, value.map(Into::into));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_answers_a_retry_and_takes_its_key_with_it() {
    check_session(DUMP_5B78D025, SessionId(1_524_029_913_102_912)).await;
    check_session(DUMP_4EF273A5, SessionId(3_941_935_589_157_877)).await;
    check_session(DUMP_6BB20EB6, SessionId(1_375_175_040_015_456)).await;
    check_session(DUMP_A754B90F, SessionId(4_238_346_062_983_538)).await;
}

async fn check_session(dump: &str, session: SessionId) {
    let Some(database) = Database::start() else { return };
    let state = restore(&database, dump).await;
    let op = Op::Keep { session, key: "service/shop".into(), value: "here".into() };
    let tag = Some(Tag { session, seq: 1, acked: 0 });
    let reply = state.write(Command { tag, op }).await.expect("the server runs").reply;
    assert_eq!(reply, Reply::Set { mod_revision: Revision(6), version: 1 });
    assert_eq!(
        state.get("service/shop").await.expect("the server runs").expect("it is kept").value,
        "here"
    );
    state
        .write(Command { tag: None, op: Op::CloseSession { session } })
        .await
        .expect("the server runs");
    assert_eq!(state.get("service/shop").await.expect("the server runs"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_stays_held_and_each_holder_fences_off_the_one_before() {
    check_lock(DUMP_5B78D025, FencingToken(1_798_371_626_593), FencingToken(1_798_371_626_595))
        .await;
    check_lock(DUMP_4EF273A5, FencingToken(1_798_755_576_239), FencingToken(1_798_755_576_241))
        .await;
    check_lock(DUMP_6BB20EB6, FencingToken(1_799_042_365_110), FencingToken(1_799_042_365_112))
        .await;
}

async fn check_lock(dump: &str, earlier: FencingToken, holder: FencingToken) {
    let Some(database) = Database::start() else { return };
    let state = restore(&database, dump).await;
    let client = database.connect().await;
    let fence = async |token: FencingToken| {
        client.execute(FENCE, &[&"held", &token.0.cast_signed()]).await.map_err(FenceError::from)
    };
    let refused = state.within(Duration::ZERO).lock("held", HOUR).await;
    assert!(
        refused.as_ref().is_err_and(|error| matches!(error.lock_error(), Some(LockError::Held { owner, .. }) if owner == "job-7")),
        "{refused:?}"
    );
    assert!(matches!(fence(earlier).await, Err(FenceError::Lost)));
    fence(holder).await.expect("it holds the lock");

    LockService::release(&state, "held", holder).await.expect("the server runs");
    let next = state.lock("held", HOUR).await.expect("it is free");
    assert!(next.token() > holder, "{:?}", next.token());
    next.claim(&client).await.expect("the store has kept its identity");
    assert!(matches!(fence(holder).await, Err(FenceError::Lost)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_job_keeps_its_history_and_adds_to_it() {
    let Some(database) = Database::start() else { return };
    let state = restore(&database, DUMP_5B78D025).await;
    let jobs = state.jobs().list().await.unwrap();
    let [payroll, report] = &jobs[..] else { panic!("{jobs:?}") };
    assert_eq!([&payroll.name, &report.name], ["payroll", "report"]);
    assert!(report.is_paused);
    assert_eq!(report.next_ms, Some(1_798_375_227_538));
    let stored =
        [(1_798_371_626_535, Outcome::GaveUp, 2), (1_798_371_626_513, Outcome::Succeeded, 1)];
    assert_eq!(history(report), stored);
    assert_eq!(report.history[0].error.as_deref(), Some("the printer is offline"));

    state.jobs().run_now("report").await.unwrap();
    tokio::spawn(state.job("report").takeover(HOUR).every(HOUR).try_run(|_| async { Ok(()) }));
    let report = after_third_run(&state, "report").await;
    assert_eq!(report.history[0].outcome, Outcome::Succeeded);
    assert_eq!(history(&report)[1..], stored);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_run_continues_after_its_finished_step() {
    const DUE: u64 = 1_798_371_627_887;
    let Some(database) = Database::start() else { return };
    let state = restore(&database, DUMP_5B78D025).await;
    let job = state.job("payroll").takeover(HOUR).attempts(1).cron("0 6 1 * *", "Europe/Berlin");
    tokio::spawn(job.try_run(|run| async move {
        if run.key("pay") != format!("payroll/{DUE}/pay") {
            // Depending on today's date, another run is due. It must not add to the history.
            std::future::pending::<()>().await;
        }
        let file: u32 = run.step("export", || async { Err("the step ran again") }).await?;
        assert_eq!(file, 42);
        Ok(())
    }));
    let payroll = after_third_run(&state, "payroll").await;
    let expected = [
        (DUE, Outcome::Succeeded, 2),
        (DUE, Outcome::Interrupted, 1),
        (1_798_371_627_855, Outcome::Cancelled, 1),
    ];
    assert_eq!(history(&payroll), expected, "{payroll:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_jobs_of_4ef273a5_continue_where_they_stopped() {
    let Some(database) = Database::start() else { return };
    let due = DueTimes {
        invoice: 1_798_755_562_947,
        payroll: 1_798_755_556_809,
        report: [1_798_755_550_715, 1_798_755_548_765],
        sweep: [1_798_755_570_000, 1_798_755_569_000],
    };
    check_jobs(&restore(&database, DUMP_4EF273A5).await, due).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_deadlines_and_the_given_up_run_of_6bb20eb6_are_kept() {
    let Some(database) = Database::start() else { return };
    let state = restore(&database, DUMP_6BB20EB6).await;
    check_ttls(&state, 2_114_402_365).await;
    check_retry(&state).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_migrated_schema_waits_for_its_standby_although_commits_are_local() {
    let Some(database) = Database::start() else { return };
    database.configure("synchronous_commit", "local").await;
    let state = restore(&database, DUMP_6BB20EB6).await.within(Duration::from_secs(2));
    database.configure("synchronous_standby_names", "absent").await;
    // The checkpointer announces the setting to the other processes.
    let waits = async || {
        let is_acknowledged = state.set("order", "paid").await.is_ok();
        !is_acknowledged
            && database.count("pg_stat_activity WHERE wait_event = 'SyncRep'").await > 0
    };
    until("a commit waits for the standby", waits).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_deadlines_and_the_spread_of_a754b90f_are_kept() {
    let Some(database) = Database::start() else { return };
    let state = restore(&database, DUMP_A754B90F).await;
    let greeting = state.get("greeting").await.expect("the server runs").expect("it is stored");
    assert_eq!((greeting.value, greeting.mod_revision), ("hello again".into(), Revision(3)));
    let holder = ("job-7".to_owned(), FencingToken(1_799_182_424_501));
    assert_eq!(state.holder("held").await, Ok(Some(holder)));
    check_ttls(&state, 2_114_542_424).await;
    check_spread(&state, [(1_799_182_424_502, "web-2"), (1_799_182_424_503, "web-1")]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registry_remembers_its_nodes_and_which_disk_created_the_cluster() {
    let Some(database) = Database::start() else { return };
    let registry = Registry::new(restore(&database, DUMP_5B78D025).await, "kept");
    assert_eq!(registry.may_create(DiskId(1)).await, Ok(false));
    assert_eq!(registry.may_create(DiskId(0x9b11_749f_3ac4_d4fe)).await, Ok(true));
    check_peers(&registry).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registry_remembers_its_nodes_and_the_id_of_its_cluster() {
    let Some(database) = Database::start() else { return };
    let registry = Registry::new(restore(&database, DUMP_4EF273A5).await, "kept");
    let cluster = ClusterId(0x0123_4567_89ab_cdef_fedc_ba98_7654_3210);
    assert_eq!(registry.recorded_cluster().await, Ok(ClusterRecord::Cluster(cluster)));
    assert_eq!(registry.may_create(DiskId(1)).await, Ok(false));
    check_peers(&registry).await;
}

async fn check_peers(registry: &Registry<State>) {
    let peers = async |id, address| {
        registry.peers(&NodeId::new(id).expect("an id"), address).await.expect("the server runs")
    };
    let stored = ["127.76.0.3:7946", "127.76.0.2:7946", "127.76.0.1:7946"];
    assert_eq!(peers("pod-d", "127.76.0.4:7946").await, stored);
    let with_newcomer = ["127.76.0.4:7946", "127.76.0.2:7946", "127.76.0.1:7946"];
    assert_eq!(peers("pod-c", "127.76.0.3:7946").await, with_newcomer);
}
