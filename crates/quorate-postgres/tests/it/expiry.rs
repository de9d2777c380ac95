//! When `quorate_sweep_sessions` lets a session expire, and what it reads.

use quorate_postgres::SETUP;

use crate::database::{Database, until};

/// Each session has a TTL of an hour, and its ID is the number of minutes since its last use.
const SESSIONS: &str = "
    TRUNCATE quorate_sessions, quorate_sweeps;
    INSERT INTO quorate_sessions SELECT idle, 1, 3600000, now() - idle * interval '1 min', 0, ''
    FROM unnest('{55, 61, 66}'::int[]) AS idle;";

#[tokio::test]
async fn a_session_expires_on_time_unless_the_sweeps_have_had_a_gap() {
    let Some(database) = Database::start() else { return };
    database.run(SETUP).await;
    let client = database.connect().await;
    for (last_sweep, steady, expected) in [
        ("500 ms", "31 min", &[61, 66][..]),
        ("500 ms", "25 min", &[66]),
        ("10 s", "9 hours", &[66]),
        ("-1 hour", "9 hours", &[66]),
    ] {
        // A stall of this machine would be a gap.
        until("a prompt sweep", async || {
            client.batch_execute(SESSIONS).await.unwrap();
            let began = tokio::time::Instant::now();
            let row = format!(
                "(true, now() - interval '{last_sweep}', now() - interval '{steady}', '1 day')"
            );
            client
                .batch_execute(&format!("INSERT INTO quorate_sweeps VALUES {row}"))
                .await
                .unwrap();
            let swept = client.query_one("CALL quorate_sweep_sessions(9)", &[]).await.unwrap();
            let mut expired: Vec<i64> = swept.get("ids");
            expired.sort_unstable();
            let is_prompt = began.elapsed().as_secs() == 0;
            assert!(!is_prompt || expired == expected, "{last_sweep}, {steady}: {expired:?}");
            is_prompt
        })
        .await;
        let due = database.count("quorate_sessions WHERE check_at < now()").await;
        assert_eq!(due as usize, expected.len(), "the others are not read again");
    }
}

#[tokio::test]
async fn a_migration_grants_the_new_table_to_the_roles_that_use_the_old_ones() {
    let Some(database) = Database::start() else { return };
    database.run(include_str!("released/4ef273a5.sql")).await;
    database
        .run(r#"CREATE ROLE "my shop"; GRANT ALL ON ALL TABLES IN SCHEMA public TO "my shop""#)
        .await;
    database.run(SETUP).await;
    let client = database.connect().await;
    client.batch_execute(r#"SET ROLE "my shop""#).await.unwrap();
    client.batch_execute("CALL quorate_sweep_sessions(9)").await.unwrap();
    assert_eq!(database.count("quorate_sweeps").await, 1);
}

/// On a slow database, every sweep follows a gap.
#[tokio::test]
async fn the_time_between_gaps_adds_up_until_the_session_is_used() {
    let Some(database) = Database::start() else { return };
    database.run(SETUP).await;
    let client = database.connect().await;
    let sessions = "INSERT INTO quorate_sessions SELECT id, 1, 10000, now() - interval '11 s', 0, '' \
                    FROM generate_series(1, 2) AS id";
    client.batch_execute(sessions).await.unwrap();
    let gap = "UPDATE quorate_sweeps SET swept_at = now() - interval '4 s'; \
               UPDATE quorate_sessions SET check_at = now(), version = version + (id = 2)::int";
    for expected in [&[][..], &[], &[], &[1]] {
        client.batch_execute(gap).await.unwrap();
        let swept = client.query_one("CALL quorate_sweep_sessions(9)", &[]).await.unwrap();
        assert_eq!(swept.get::<_, Vec<i64>>("ids"), expected);
    }
}

#[tokio::test]
async fn a_session_with_keys_can_be_renewed_after_an_outage_of_any_length() {
    let Some(database) = Database::start() else { return };
    database.run(SETUP).await;
    let client = database.connect().await;
    let sessions = "
        INSERT INTO quorate_sessions SELECT id, 1, 60000, now() - interval '9 hours', 0, '' FROM generate_series(1, 2) AS id;
        INSERT INTO quorate_keys VALUES ('service/1', '', 1, 1, 1, 1)";
    client.batch_execute(sessions).await.unwrap();
    let swept = client.query_one("CALL quorate_sweep_sessions(9)", &[]).await.unwrap();
    assert_eq!(swept.get::<_, Vec<i64>>("ids"), [2]);
}
