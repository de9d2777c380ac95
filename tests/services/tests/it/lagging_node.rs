//! Jobs and locks on a node that doesn't see the cluster's changes, although its requests still reach the leader.

use std::time::Duration;

use quorate::config::ReplicationMode;
use quorate::errors::NotReady;
use quorate::internal::failing_jobs;
use quorate::state::ConsistencyLevel;
use quorate::{Config, State};
use quorate_sim::service::SimDisk;
use quorate_sim::{Direction, Fault};

use crate::support::scene::{
    Actor, FOREVER, Notes, at, client_of, nanos, node, note, now, partition, play, seat,
};

const PAUSED_AT: u64 = 15_000;

/// Process 2 runs a continuous job on `state`, and process 0 pauses it.
async fn run_or_pause(me: &Actor, state: State) -> anyhow::Result<()> {
    if me.index() == 0 {
        at(PAUSED_AT).await;
        state.jobs().pause("feed").await?;
    } else if me.index() == 2 {
        let job = state.job("feed").try_run(|lock| async move {
            lock.ends().await;
            note(me, "told to end");
            Ok(())
        });
        job.await?;
    }
    Ok(())
}

fn has_obeyed(notes: &Notes) -> bool {
    matches!(notes.all("told to end")[..], [(time, _)] if (PAUSED_AT..PAUSED_AT + 3_000).contains(&time))
}

/// While the job is running, the disk hangs on the node that it uses: its own, or else that of process 1.
fn with_hanging_disk(is_remote: bool) -> Notes {
    let stall =
        Fault::Stall { target: seat(if is_remote { 1 } else { 2 }), lasting: nanos(60_000) };
    play((1, 25), &[(8_000, stall)], move |me| async move {
        let node = node(&me).await?;
        let state = if is_remote && me.index() == 2 {
            client_of(&me, 1).await?.state()
        } else {
            node.state()
        };
        run_or_pause(&me, state).await
    })
}

#[test]
fn a_holder_whose_node_has_a_hanging_disk_obeys_a_pause() {
    for is_remote in [false, true] {
        let notes = with_hanging_disk(is_remote);
        assert!(has_obeyed(&notes), "{notes:?}");
    }
}

#[test]
fn a_holder_on_a_witness_obeys_a_pause() {
    let notes = play((1, 25), &[], |me| async move {
        let mut config = Config::builder().enable_state().insecure().seeds(me.seeds());
        config = config.flag("bind", &me.seeds()[me.index()]);
        config = match me.index() {
            2 => config.flag("cluster.witness", "true"),
            _ => config.min_nodes(2),
        };
        let name = format!("n{}", me.index());
        let node = me.pod(config.build()?, &name, &SimDisk::new()).start().await?;
        run_or_pause(&me, node.state()).await
    });
    assert!(has_obeyed(&notes), "{notes:?}");
}

/// Runs `process` while the disk of process 2 hangs from 8 s on. It must report "done".
fn check<R>(seconds: u64, process: fn(Actor) -> R)
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let stall = [(8_000, Fault::Stall { target: seat(2), lasting: nanos(seconds * 1_000) })];
    play((1, seconds), &stall, process).time("done");
}

#[test]
fn a_waiter_whose_node_has_a_hanging_disk_takes_its_turn() {
    check(30, |me| async move {
        let state = node(&me).await?.state();
        if me.index() == 0 {
            // A few seconds after these writes, the node of process 2 knows that it is behind.
            at(9_000).await;
            state.set("key", "value").await?;
            let lock = state.lock("cart", FOREVER).await?;
            at(20_500).await;
            drop(lock);
        } else if me.index() == 2 {
            at(20_000).await;
            if state.lock("cart", FOREVER).await.is_ok() && now() < 22_000 {
                note(&me, "done");
            }
        }
        Ok(())
    });
}

#[test]
fn a_node_with_a_hanging_disk_reports_no_healthy_job() {
    check(85, |me| async move {
        let node = node(&me).await?;
        if me.index() == 0 {
            node.state()
                .job("poll")
                .every(Duration::from_secs(10))
                .try_run(|_| async { Ok(()) })
                .await?;
        } else if me.index() == 2 {
            at(82_000).await;
            if failing_jobs(&node.cluster()).is_empty() {
                note(&me, "done");
            }
        }
        Ok(())
    });
}

#[test]
fn an_outage_does_not_delay_the_next_look_at_the_jobs() {
    let stall = Fault::Stall { target: seat(2), lasting: nanos(60_000) };
    let faults = [(8_000, stall), (20_000, partition(2, Direction::Both, 6_000))];
    let notes = play((1, 40), &faults, |me| async move {
        let node = node(&me).await?;
        if me.index() == 0 {
            let job = node.state().job("report").every(FOREVER).attempts(1).try_run(|_| async {
                at(28_000).await;
                Err("our key is refused".into())
            });
            job.await?;
        } else if me.index() == 2 {
            at(36_000).await;
            assert_eq!(failing_jobs(&node.cluster()).len(), 1);
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_master_is_not_ready_while_its_disk_hangs() {
    let stall = [(8_000, Fault::Stall { target: seat(2), lasting: nanos(20_000) })];
    let notes = play((1, 40), &stall, |me| async move {
        let config = Config::builder()
            .enable_state()
            .replication(ReplicationMode::MultiMaster, ConsistencyLevel::Eventual);
        let node = me.node(config.build()?).await?;
        at([100_000, 100_000, 9_000][me.index()]).await;
        assert!(node.merged().expect("it is enabled").set("k", "v").await.is_err());
        at(22_000).await;
        assert_eq!(node.readiness(), Err(NotReady::Merged));
        at(35_000).await;
        assert_eq!(node.readiness(), Ok(()));
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}
