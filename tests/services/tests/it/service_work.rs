//! The health summary covers the jobs and the primary of the service, at every node.

use std::future::pending;
use std::time::Duration;

use quorate::parts::LockService;
use quorate::status::{Level, Verdict};
use quorate::{Config, Node};
use tokio::time::sleep;

use crate::support::scene::{FOREVER, at, crash, node, node_with, note, now, play, wall_clock};

const SECOND: Duration = Duration::from_secs(1);

async fn summary_at(millis: u64, node: &Node) -> Verdict {
    at(millis).await;
    node.cluster().verdict().await
}

#[track_caller]
fn assert_warns(summary: &Verdict, title: &str, step: &str) {
    assert_eq!((summary.level, &*summary.title), (Level::Warning, title), "{summary:?}");
    assert!(summary.next[0].contains(step), "{summary:?}");
}

#[test]
fn a_job_that_has_given_up_or_keeps_failing_is_reported_until_that_is_over() {
    let notes = play((1, 60), &[], |me| async move {
        let node = node(&me).await?;
        let jobs = node.state().jobs();
        let work =
            |_| async { if now() < 30_000 { Err("our key is refused".into()) } else { Ok(()) } };
        if me.index() == 0 {
            tokio::spawn(node.state().job("report").every(FOREVER).attempts(1).try_run(work));
            tokio::spawn(node.state().job("import").every(FOREVER).try_run(work));
        }
        let both = summary_at(20_000, &node).await;
        assert_warns(&both, "The job report has given up", "our key is refused");
        assert!(both.next[0].ends_with("`quoratectl jobs retry report`"), "{both:?}");
        assert!(both.next[1].starts_with("The job import keeps failing: our key"), "{both:?}");
        assert!(node.readiness().is_ok());
        if me.index() == 0 {
            at(21_000).await;
            jobs.pause("report").await?;
        }
        assert_warns(&summary_at(28_000, &node).await, "The job import keeps failing", "refused");
        if me.index() == 0 {
            at(31_000).await;
            jobs.run_now("import").await?;
            jobs.resume("report").await?;
            jobs.retry("report").await?;
        }
        assert_eq!(summary_at(40_000, &node).await.level, Level::Good);
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
}

#[test]
fn a_job_that_no_process_offers_is_overdue_after_a_minute() {
    let notes = play((1, 120), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() != 1 {
            return Ok(());
        }
        let offer = |name| node.state().job(name).until(sleep(2 * SECOND));
        let ended = tokio::join!(
            biased;
            offer("feed").try_run(|_| pending()),
            offer("poll").every(10 * SECOND).try_run(|_| async { Ok(()) }),
            offer("yearly").cron("0 0 1 7 *", "UTC").try_run(|_| async { Ok(()) }),
        );
        assert_eq!(ended, (Ok(()), Ok(()), Ok(())));
        assert_eq!(summary_at(55_000, &node).await.level, Level::Good);
        let summary = summary_at(90_000, &node).await;
        assert_warns(&summary, "The job feed is overdue", "`quoratectl jobs forget feed`");
        assert!(summary.next.len() == 2 && summary.next[1].contains("poll"), "{summary:?}");
        node.state().jobs().forget("feed").await?;
        node.state().jobs().forget("poll").await?;
        assert_eq!(summary_at(115_000, &node).await.level, Level::Good);
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_request_that_no_process_takes_up_and_failures_that_take_minutes_are_reported() {
    let notes = play((1, 420), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() != 0 {
            return Ok(());
        }
        let yearly = node.state().job("yearly").cron("0 0 1 7 *", "UTC").until(sleep(2 * SECOND));
        yearly.try_run(|_| async { Ok(()) }).await?;
        node.state().jobs().run_now("yearly").await?;
        tokio::spawn(node.state().job("feed").try_run(|_| async {
            sleep(if now() < 190_000 { 70 * SECOND } else { FOREVER }).await;
            Err("the connection timed out".into())
        }));
        assert_warns(&summary_at(90_000, &node).await, "The job yearly is overdue", "no process");
        node.state().jobs().forget("yearly").await?;
        assert_warns(&summary_at(300_000, &node).await, "The job feed keeps failing", "timed out");
        assert_eq!(summary_at(400_000, &node).await.level, Level::Good);
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_run_is_overdue_only_when_it_has_held_up_the_next_one_for_an_hour() {
    let notes = play((1, 30), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() != 0 {
            return Ok(());
        }
        // Each job has a run that was due two hours ago, and never ends.
        for (name, hours) in [("daily", 24), ("poll", 0)] {
            let due = wall_clock() - 7_200_000;
            let run = format!(r#"{{"due":{due},"attempt":1,"node":"","token":1}}"#);
            let record = format!(r#"{{"done":0,"holder":1,"run":{run}}}"#).into_bytes();
            let key = quorate_core::internal::reserved_names::job_record(name);
            LockService::compare_and_swap(&node.state(), &key, 0, record).await?;
            tokio::spawn(
                node.state().job(name).every((hours * 3_600 + 10) * SECOND).try_run(|_| pending()),
            );
        }
        let summary = summary_at(15_000, &node).await;
        assert_warns(&summary, "The job poll is overdue", "over an hour");
        assert_eq!(summary.next.len(), 1, "{summary:?}");
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_primary_that_keeps_failing_is_reported_whether_or_not_a_node_has_the_role() {
    let notes = play((1, 200), &[], |me| async move {
        let node = node_with(&me, Config::builder().enable_failover()).await?;
        let work = || async {
            sleep(2 * SECOND).await;
            if now() < 40_000 { Err("our key is refused") } else { pending().await }
        };
        tokio::spawn(node.failover().try_run(move |_| async move { Ok(work().await?) }));
        for millis in (25_000..40_000).step_by(250) {
            let summary = summary_at(millis, &node).await;
            assert_eq!(summary.title, "The work of the primary keeps failing", "{summary:?}");
            assert!(summary.next[0].contains("our key is refused"), "{summary:?}");
        }
        assert_eq!(summary_at(190_000, &node).await.level, Level::Good);
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
}

#[test]
fn a_node_without_failover_reports_the_problems_that_the_others_see() {
    let notes = play((1, 80), &[], |me| async move {
        if me.index() == 2 {
            let node = node(&me).await?;
            let summary = summary_at(20_000, &node).await;
            assert_eq!((summary.level, &*summary.title), (Level::Bad, "No node is primary"));
            assert_eq!(summary_at(35_000, &node).await.level, Level::Good);
            assert_warns(&summary_at(55_000, &node).await, "Failover needs attention", "n0");
            assert_eq!(summary_at(70_000, &node).await.level, Level::Good);
            note(&me, "done");
        } else {
            let node = node_with(&me, Config::builder().enable_failover()).await?;
            at(21_000).await;
            tokio::spawn(node.failover().try_run(|_| pending()));
            at(36_000).await;
            node.failover().pause().await?;
            at(56_000).await;
            node.failover().resume().await?;
        }
        pending().await
    });
    assert_eq!(notes.all("done").len(), 1);
}

#[test]
fn a_job_that_has_only_lost_its_nodes_is_not_called_failing() {
    let crashes = [8_000, 16_000, 24_000].map(|time| (time, crash(1, 500)));
    let notes = play((1, 45), &crashes, |me| async move {
        let node = node(&me).await?;
        if me.index() == 1 {
            node.state().job("feed").takeover(2 * SECOND).try_run(|_| pending()).await?;
        }
        let summary = summary_at(40_000, &node).await;
        assert_warns(&summary, "The job feed keeps losing its node", "continues by itself");
        let job = &node.state().jobs().list().await?[0];
        assert!(job.has_only_lost_nodes && job.history[0].is_node_lost, "{job:?}");
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}
