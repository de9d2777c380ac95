//! However many writes a process makes at once, it uses a bounded number of sessions.

use std::time::Duration;

use quorate::errors::Failure;
use quorate_dist_state::State;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::support::bare_link::Bare;
use crate::support::scene::{node, note, play};

const SECOND: Duration = Duration::from_secs(1);

/// Runs `check` with a handle whose writes take a second each.
fn with_slow_writes<F>(check: fn(State, Bare) -> F)
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let notes = play((1, 20), &[], move |me| async move {
        let node = node(&me).await?;
        if me.index() == 0 {
            let link = Bare::new(&node.state(), SECOND);
            check(State::over(link.clone()).with_retries().within(15 * SECOND), link).await?;
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

fn import(state: &State, keys: u32) -> JoinSet<Result<(), quorate::Error>> {
    let mut writes = JoinSet::new();
    for key in 0..keys {
        let state = state.clone();
        writes.spawn(async move { state.set(format!("item/{key}"), "1").await.map(drop) });
    }
    writes
}

#[test]
fn a_bulk_import_succeeds_with_1024_sessions() {
    with_slow_writes(|state, link| async move {
        for written in import(&state, 5_000).join_all().await {
            written?;
        }
        assert_eq!(state.list("item/").await?.items.len(), 5_000);
        assert_eq!(link.sessions_opened(), 1_024);
        Ok(())
    });
}

#[test]
fn a_write_that_gets_no_session_in_time_fails_without_effect() {
    with_slow_writes(|state, _| async move {
        let writes = import(&state, 1_024);
        sleep(SECOND / 10).await;
        let late = state.within(SECOND).set("late", "1").await;
        assert_eq!(late.unwrap_err().failure(), Some(&Failure::Overloaded));
        writes.join_all().await;
        assert_eq!(state.get("late").await?, None);
        state.set("later", "1").await?;
        Ok(())
    });
}

#[test]
fn cancelled_writes_leave_no_sessions_behind() {
    with_slow_writes(|state, link| async move {
        for _ in 0..20 {
            assert!(timeout(SECOND / 10, import(&state, 300).join_all()).await.is_err());
        }
        assert_eq!(link.sessions_opened(), 300);
        state.set("later", "1").await?;
        Ok(())
    });
}
