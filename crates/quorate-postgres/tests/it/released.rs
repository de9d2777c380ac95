//! Work continues on the tables that release `5b78d025` wrote. `crates/quorate/tests/released`
//! describes what they hold.

use std::time::Duration;

use quorate_core::{DiskId, FencingToken, LockService, NodeId, PeerSource as _};
use quorate_dist_state::{Command, Op, Reply, Revision, SessionId, Tag};
use quorate_lock::{JobStatus, Outcome, Registry};
use quorate_postgres::{Claim as _, FENCE, FenceError, LockError, State, Watched};
use quorate_tests::PATIENCE;

use crate::database::{Database, until};

const DUMP: &str = include_str!("released/5b78d025.sql");

/// Sessions, locks and old changes expire by the server's clock, so the dump has to look new.
const MAKE_RECENT: &str = "\
    UPDATE quorate_sessions SET used_at = now(); \
    UPDATE quorate_locks SET beat_at = now(); \
    UPDATE quorate_commits SET at = now()";

/// A TTL that no test outlasts.
const HOUR: Duration = Duration::from_secs(3_600);

/// Loads the dump, and connects to it.
async fn restore(database: &Database) -> State {
    database.run(DUMP).await;
    database.run(MAKE_RECENT).await;
    database.state().await.within(PATIENCE)
}

/// Waits until the history of the job `name` has a third entry.
async fn after_third_run(state: &State, name: &str) -> JobStatus {
    let status = async || state.jobs().get(name).await.expect("the job exists");
    until("the job runs", async || status().await.history.len() >= 3).await;
    status().await
}

/// The due time, the outcome and the number of attempts of each past run, the newest first.
fn history(job: &JobStatus) -> Vec<(u64, Outcome, u32)> {
    job.history.iter().map(|run| (run.due_ms, run.outcome, run.attempts)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_keep_their_revisions_and_a_watch_continues_into_new_changes() {
    let Some(database) = Database::start() else { return };
    let state = restore(&database).await;
    let greeting = state.get("greeting").await.unwrap().expect("it is stored");
    assert_eq!(greeting.value, "hello again");
    assert_eq!(greeting.create_revision, Revision(1));
    assert_eq!(greeting.mod_revision, Revision(3));
    assert_eq!(greeting.version, 2);
    assert_eq!(state.get("gone").await, Ok(None));
    let visits = state.collection::<u64>("visits/");
    assert_eq!(visits.update("home", |count| *count += 1).await.unwrap(), 8);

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
    let Some(database) = Database::start() else { return };
    let state = restore(&database).await;
    let session = SessionId(1_524_029_913_102_912);
    let op = Op::Keep { session, key: "service/shop".into(), value: "here".into() };
    let tag = Some(Tag { session, seq: 1, acked: 0 });
    let reply = state.write(Command { tag, op }).await.unwrap().reply;
    assert_eq!(reply, Reply::Set { mod_revision: Revision(6), version: 1 });
    assert_eq!(state.get("service/shop").await.unwrap().expect("it is kept").value, "here");
    state.write(Command { tag: None, op: Op::CloseSession { session } }).await.unwrap();
    assert_eq!(state.get("service/shop").await, Ok(None));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_stays_held_and_each_holder_fences_off_the_one_before() {
    const EARLIER: FencingToken = FencingToken(1_798_371_626_593);
    const HOLDER: FencingToken = FencingToken(1_798_371_626_595);
    let Some(database) = Database::start() else { return };
    let state = restore(&database).await;
    let client = database.connect().await;
    let fence = async |token: FencingToken| {
        client.execute(FENCE, &[&"held", &token.0.cast_signed()]).await.map_err(FenceError::from)
    };
    let refused = state.clone().within(Duration::ZERO).lock("held", HOUR).await;
    assert!(
        matches!(&refused, Err(LockError::Held { owner, .. }) if owner == "job-7"),
        "{refused:?}"
    );
    assert!(matches!(fence(EARLIER).await, Err(FenceError::Lost)));
    fence(HOLDER).await.expect("it holds the lock");

    LockService::release(&state, "held", HOLDER).await.unwrap();
    let next = state.lock("held", HOUR).await.expect("it is free");
    assert!(next.token() > HOLDER, "{:?}", next.token());
    next.claim(&client).await.expect("the store has kept its identity");
    assert!(matches!(fence(HOLDER).await, Err(FenceError::Lost)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_job_keeps_its_history_and_adds_to_it() {
    let Some(database) = Database::start() else { return };
    let state = restore(&database).await;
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
    tokio::spawn(state.job("report").takeover(HOUR).every(HOUR).run(|_| async {}));
    let report = after_third_run(&state, "report").await;
    assert_eq!(report.history[0].outcome, Outcome::Succeeded);
    assert_eq!(history(&report)[1..], stored);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_run_continues_after_its_finished_step() {
    const DUE: u64 = 1_798_371_627_887;
    let Some(database) = Database::start() else { return };
    let state = restore(&database).await;
    let job = state.job("payroll").takeover(HOUR).attempts(1).cron("0 6 1 * *", "Europe/Berlin");
    tokio::spawn(job.run(|run| async move {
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
async fn a_registry_remembers_its_nodes_and_which_disk_created_the_cluster() {
    let Some(database) = Database::start() else { return };
    let registry = Registry::new(restore(&database).await, "kept");
    assert_eq!(registry.may_create(DiskId(1)).await, Ok(false));
    assert_eq!(registry.may_create(DiskId(0x9b11_749f_3ac4_d4fe)).await, Ok(true));

    let peers = async |id, address| {
        registry.peers(&NodeId::new(id).expect("an id"), address).await.expect("the server runs")
    };
    let stored = ["127.76.0.3:7946", "127.76.0.2:7946", "127.76.0.1:7946"];
    assert_eq!(peers("pod-d", "127.76.0.4:7946").await, stored);
    let with_newcomer = ["127.76.0.4:7946", "127.76.0.2:7946", "127.76.0.1:7946"];
    assert_eq!(peers("pod-c", "127.76.0.3:7946").await, with_newcomer);
}
