//! What calls and watches cost the database, counted in statements, bytes and rows.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_core::LockService;
use quorate_core::internal::reserved_names::{JOB_INDEX, job_lock, job_record};
use quorate_kv::{Op, Revision};
use quorate_postgres::{State, connect};
use quorate_tests::PATIENCE;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::database::{Database, next_change, until};

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn concurrent_gets_share_statements() {
    let Some(database) = Database::start() else { return };
    let direct = database.state().await;
    for key in 0..10 {
        direct.set(key.to_string(), key.to_string()).await.unwrap();
    }
    let proxy = database.proxy().await;
    let state = connect(&proxy.postgres_url()).await.unwrap().within(PATIENCE);
    let mut gets = JoinSet::new();
    for key in (0..20).cycle().take(640) {
        let state = state.clone();
        gets.spawn(async move {
            let value = state.get(key.to_string()).await.unwrap().map(|item| item.value);
            assert_eq!(value, (key < 10).then(|| key.to_string().into()));
        });
    }
    gets.join_all().await;
    let statements = proxy.calls("quorate_get_keys");
    assert!(statements < 5, "{statements}");
}

#[tokio::test]
async fn concurrent_gets_of_large_values_take_a_statement_for_each_8_mib() {
    let Some(database) = Database::start() else { return };
    let direct = database.state().await;
    let value = |key: u8| key.is_multiple_of(2).then(|| vec![key; 1_000_000]);
    for key in (0..40).step_by(2) {
        direct.set(key.to_string(), value(key).unwrap()).await.unwrap();
    }
    let proxy = database.proxy().await;
    let state = connect(&proxy.postgres_url()).await.unwrap().within(PATIENCE);
    let before = proxy.calls("quorate_get_keys");
    let gets = (0..40).map(async |key: u8| {
        let item = state.get(key.to_string()).await.unwrap();
        assert!(item.map(|item| item.value.to_vec()) == value(key), "{key}");
    });
    join_all(gets).await;
    assert!(proxy.calls("quorate_get_keys") - before >= 3);
}

#[tokio::test]
async fn jobs_share_their_reads_and_send_one_swap_of_the_index_at_a_time() {
    let Some(database) = Database::start() else { return };
    let direct = database.state().await;
    for job in (0..10).map(|job| job.to_string()) {
        LockService::try_lock(&direct, &job_lock(&job), &job, HOUR).await.unwrap();
        LockService::compare_and_swap(&direct, &job_record(&job), 0, job.into()).await.unwrap();
    }
    let proxy = database.proxy().await;
    let state = connect(&proxy.postgres_url()).await.unwrap().within(PATIENCE);
    let locks: &dyn LockService = &state;
    let reads = (0..100).map(async |number| {
        let job = number.to_string();
        let expected = (number < 10).then_some(job.clone());
        let holder = locks.holder(&job_lock(&job)).await.unwrap();
        assert_eq!(holder.map(|(owner, _)| owner), expected);
        assert_eq!(locks.holder(&format!("ready/{job}")).await, Ok(None));
        let record = locks.get(&job_record(&job)).await.unwrap();
        assert_eq!(record.map(|(value, _)| value), expected.map(Vec::from));
    });
    join_all(reads).await;
    let statements = proxy.calls("quorate_in_schema");
    assert!(statements < 40, "{statements}");

    for _ in 0..2 {
        let version = locks.get(JOB_INDEX).await.unwrap().map_or(0, |(_, version)| version);
        let swaps = (0..20).map(|_| locks.compare_and_swap(JOB_INDEX, version, b"[]".to_vec()));
        assert_eq!(join_all(swaps).await.iter().filter(|it| **it == Ok(true)).count(), 1);
    }
    assert_eq!(proxy.calls("quorate_write_locks"), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_reads_each_change_once_and_only_if_it_watches_it() {
    const VALUE_BYTES: usize = 100_000;
    let Some(database) = Database::start() else { return };
    let direct = database.state().await;
    let proxy = database.proxy().await;
    let state = connect(&proxy.postgres_url()).await.unwrap();
    let mut watches = Vec::new();
    for prefix in ["w", "watched/", "watched/key"].into_iter().cycle().take(300) {
        let mut changes = state.changes(prefix, Revision::ZERO);
        assert!(timeout(Duration::ZERO, changes.next()).await.is_err());
        watches.push(changes);
    }
    for _ in 0..5 {
        direct.set("other/key", vec![0; VALUE_BYTES]).await.unwrap();
        direct.set("watched/key", vec![0; VALUE_BYTES]).await.unwrap();
    }
    for changes in &mut watches {
        for revision in [2, 4, 6, 8, 10] {
            assert_eq!(next_change(changes).await.revision.0, revision);
        }
    }
    assert_eq!(proxy.traffic().response_bytes / VALUE_BYTES, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_watch_delays_no_other_and_catches_up_later() {
    let Some(database) = Database::start() else { return };
    let direct = database.state().await;
    let proxy = database.proxy().await;
    let state = connect(&proxy.postgres_url()).await.unwrap();
    let mut stalled = state.changes("large", Revision::ZERO);
    let mut quick = state.changes("small", Revision::ZERO);
    assert!(timeout(Duration::ZERO, stalled.next()).await.is_err());
    for round in 1..=20 {
        direct.set("large", vec![0; 1 << 20]).await.unwrap();
        direct.set("small", "").await.unwrap();
        assert_eq!(next_change(&mut quick).await.revision.0, 2 * round);
    }
    let buffered_mib = proxy.traffic().response_bytes >> 20;
    assert!(buffered_mib <= 4, "{buffered_mib}");
    for round in 1..=20 {
        assert_eq!(next_change(&mut stalled).await.revision.0, 2 * round - 1);
    }
}

/// Uses each statement that looks up rows.
async fn use_everything(state: &State) {
    let lock = state.lock("own", HOUR).await.expect("it is free");
    let mut changes =
        state.changes("own", state.list("own").await.expect("the server runs").revision);
    let counts = lock.state().collection::<u32>("own/");
    counts.update_or_default("count", |count| *count += 1).await.expect("it holds the lock");
    next_change(&mut changes).await;
    counts.list().await.expect("the server runs");
    let session = state.session(HOUR).await.expect("the server runs");
    let keep = Op::Keep { session: session.id(), key: "own/kept".into(), value: "1".into() };
    session.run(1, 0, keep).await.expect("the session is open");
    session.close().await.expect("the server runs");
    assert!(state.extend_lock("own", lock.token()).await.expect("the server runs"));
    let waiter = state.within(Duration::from_millis(300)).lock("own", HOUR).await;
    assert!(waiter.is_err());
    lock.release().await.expect("the server runs");
    state.jobs().list().await.expect("the server runs");
}

/// How many entries all scans of `table` have read. A server process reports them when it ends.
async fn entries_read(database: &Database, table: &str) -> i64 {
    database.disconnect().await;
    let sql = "SELECT (seq_tup_read + sum(idx_tup_read))::bigint \
               FROM pg_stat_user_tables t JOIN pg_stat_user_indexes USING (relid) \
               WHERE t.relname = $1 GROUP BY seq_tup_read";
    database.connect().await.query_one(sql, &[&table]).await.expect("valid SQL").get(0)
}

const ROWS: i64 = 100_000;

#[tokio::test(flavor = "multi_thread")]
async fn a_page_a_count_and_get_many_each_take_one_statement_and_read_only_their_rows() {
    let Some(database) = Database::start() else { return };
    database.state().await.set("first", "").await.unwrap();
    let fill = format!(
        "INSERT INTO quorate_keys SELECT (n % 100 || '/' || n)::bytea, '1', 1, 1, 1 FROM generate_series(1, {ROWS}) n"
    );
    database.run(&fill).await;
    let before = entries_read(&database, "quorate_keys").await;
    let proxy = database.proxy().await;
    let state = connect(&proxy.postgres_url()).await.unwrap().within(PATIENCE);
    let while_connecting = proxy.calls("quorate_get_keys");
    let all = state.collection::<u32>("");
    for scan in [all.scan(), all.sub("5").scan().reverse()] {
        assert_eq!(scan.page(50).await.unwrap().rows.len(), 50);
    }
    assert_eq!(all.sub("5").count().await.unwrap(), 1_000);
    assert_eq!(all.get_many(["5/5", "5/6"]).await.unwrap(), [Some(1), None]);
    let calls = ["page", "count", "get"].map(|name| proxy.calls(&format!("quorate_{name}_keys")));
    assert_eq!(calls, [2, 1, while_connecting + 1]);
    let read = entries_read(&database, "quorate_keys").await - before;
    assert!((1_100..1_200).contains(&read), "{read}");
}

#[tokio::test(flavor = "multi_thread")]
async fn plans_that_were_made_for_empty_tables_read_few_rows_of_full_ones() {
    let Some(database) = Database::start() else { return };
    database.configure("autovacuum", "off").await;
    let state = database.state().await;
    use_everything(&state).await;
    database.run("VACUUM ANALYZE").await;
    use_everything(&state).await;
    // Negative revisions and this later session keep the uncommitted rows out of the sweeper's way.
    let _latest = state.session(2 * HOUR).await.unwrap();
    let rows = format!("generate_series(1000, {ROWS}) n");
    let fill = format!(
        "INSERT INTO quorate_commits SELECT -n, now() FROM {rows};
         INSERT INTO quorate_changes SELECT -n, 0, 'other', '' FROM {rows};
         INSERT INTO quorate_keys SELECT ('z' || n)::bytea, '', n, n, 1 FROM {rows};
         INSERT INTO quorate_sessions SELECT n, 1, 3600000, now(), 0, '', now() + '1 hour' FROM {rows};
         INSERT INTO quorate_records SELECT 'z' || n, '', 1 FROM {rows}"
    );
    database.run(&fill).await;
    use_everything(&state).await;
    state.range("z", None, 10).await.unwrap();
    database.run("DELETE FROM quorate_sweeps").await;
    until("a sweep", async || database.count("quorate_sweeps").await == 1).await;
    for table in [
        "quorate_commits",
        "quorate_changes",
        "quorate_keys",
        "quorate_records",
        "quorate_sessions",
    ] {
        let read = entries_read(&database, table).await;
        assert!(read < ROWS / 2, "{read} entries of {table}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_visits_all_deleted_commits_beside_a_long_snapshot() {
    let Some(database) = Database::start() else { return };
    database.configure("autovacuum", "off").await;
    database.run(quorate_postgres::SETUP).await;
    let report = database.connect().await;
    report.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT").await.unwrap();
    let insert = format!(
        "INSERT INTO quorate_commits SELECT n, now() - interval '1 hour' FROM generate_series(0, {ROWS}) n"
    );
    database.run(&insert).await;
    let delete = format!(
        "SET application_name = quorate; DELETE FROM quorate_commits WHERE revision < {ROWS} - 9"
    );
    database.run(&delete).await;
    let before = entries_read(&database, "quorate_commits").await;

    use_everything(&database.state().await).await;
    let remaining = format!("quorate_commits WHERE revision BETWEEN {ROWS} - 9 AND {ROWS}");
    let count = async || {
        let client = database.connect().await;
        client.batch_execute("SET enable_seqscan = off").await.unwrap();
        client.query(&format!("SELECT FROM {remaining}"), &[]).await.unwrap().len()
    };
    until("a sweep", async || count().await == 1).await;
    let read = entries_read(&database, "quorate_commits").await - before;
    assert!(read < ROWS / 2, "{read}");
}

/// Beside a long snapshot, a lookup visits every version of a row.
#[tokio::test(flavor = "multi_thread")]
async fn no_session_row_collects_many_versions() {
    let Some(database) = Database::start() else { return };
    let counts = database.state().await.collection::<u32>("");
    for count in 0..300 {
        counts.set("count", &count).await.unwrap();
    }
    assert_eq!(database.count("quorate_sessions WHERE version >= 300").await, 0);
    assert_eq!(database.count("quorate_sessions").await, 2);
}
