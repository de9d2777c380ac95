//! Jobs while their nodes crash, pause, stop and are partitioned.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::jobs::{Missed, Run};
use quorate::{Config, LockService, State};
use quorate_sim::service;
use quorate_sim::service::{Outside, Simulation};
use tokio::time::sleep;

use crate::scene::{FOREVER, at, node, note, now, play};

/// The effects of the job outside of its cluster.
#[derive(Debug, Default)]
struct Months {
    /// The keys of the steps that have returned.
    finished: BTreeSet<String>,
    /// Each due time, in milliseconds, once the last step of its run has returned.
    paid: Vec<u64>,
    /// Steps that ran although they had returned.
    repeated: u32,
    /// Due times without a run.
    forgotten: u32,
}

impl Months {
    fn begin(&mut self, key: &str) {
        self.repeated += u32::from(self.finished.contains(key));
    }

    fn pay(&mut self, due: u64) {
        match self.paid.last() {
            // The node died before it could record the end of the run.
            Some(last) if *last == due => {}
            Some(last) => {
                self.forgotten += u32::from(due != last + PERIOD_MS);
                self.paid.push(due);
            }
            None => self.paid.push(due),
        }
    }
}

const PERIOD_MS: u64 = 2_000;

async fn payroll(run: Run<State>, outside: Outside<Months>) -> Result<(), quorate::jobs::RunError> {
    for step in ["export", "pay"] {
        let key = run.key(step);
        let work = || async {
            let key = key.clone();
            outside.call(move |months| months.begin(&key)).await;
            Ok::<_, std::io::Error>(())
        };
        run.step(step, work).await?;
        outside.call(move |months| months.finished.insert(key)).await;
    }
    let due = run.due().duration_since(std::time::UNIX_EPOCH)?.as_millis() as u64;
    outside.call(move |months| months.pay(due)).await;
    Ok(())
}

fn payrolls() -> Simulation<Months> {
    service(3, Months::default, |me| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        let outside = me.outside();
        let job = node.job("payroll").cron("*/2 * * * * *", "Europe/Berlin").missed(Missed::All);
        job.run(move |run| payroll(run, outside.clone())).await?;
        anyhow::Ok(())
    })
    .always("no finished step is repeated", |months| months.repeated == 0)
    .finally("the job runs", |months| months.paid.len() > 2)
}

fn seeds(default: u64) -> std::ops::Range<u64> {
    0..std::env::var("SEEDS").map_or(default, |seeds| seeds.parse().expect("a number"))
}

#[test]
fn no_due_time_is_forgotten_and_no_finished_step_repeated() {
    let hunt = payrolls()
        .with_correct_clocks()
        .always("no due time is forgotten", |months| months.forgotten == 0)
        .seeds(seeds(80));
    assert!(hunt.found.is_none(), "{hunt}");
}

/// A clock that is ahead runs later due times first, so their order is not checked.
#[test]
fn no_finished_step_is_repeated_whatever_the_clocks_say() {
    let hunt = payrolls().seeds(seeds(20));
    assert!(hunt.found.is_none(), "{hunt}");
}

#[test]
fn a_stopping_node_lets_a_run_finish_or_hands_it_over_without_a_failure() {
    for (takes, finisher, ends) in [(15, 0, 18_000..18_500), (25, 1, 50_000..51_000)] {
        let notes = play((1, 60), &[], move |me| async move {
            let node = node(&me).await?;
            at([3_000, 4_000, 1_000_000][me.index()]).await;
            let job = node.job("report").every(FOREVER).attempts(1).run(|_| async {
                sleep(Duration::from_secs(takes)).await;
                note(&me, "finished");
            });
            let stop = async {
                at([5_000, 1_000_000][me.index()]).await;
                node.stop();
                node.stopped().await;
            };
            Ok(tokio::join!(job, stop).0?)
        });
        assert!(
            matches!(notes.all("finished")[..], [(time, who)] if who == finisher && ends.contains(&time)),
            "{notes:?}"
        );
    }
}

#[test]
fn a_continuous_job_forgets_its_failures_after_a_minute() {
    let notes = play((1, 90), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() > 0 || now() > 5_000 {
            return Ok(());
        }
        tokio::spawn(node.job("feed").try_run(|_| async {
            if now() < 4_000 { Err("no connection".into()) } else { std::future::pending().await }
        }));
        for (time, failures) in [(60_000, 2), (70_000, 0)] {
            at(time).await;
            let job = node.state().jobs().get("feed").await?;
            assert_eq!((job.failed_attempts, job.history.len()), (failures, 2));
        }
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_holder_that_is_behind_the_record_yields_each_minute() {
    let notes = play((1, 200), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() > 0 || now() > 5_000 {
            return Ok(());
        }
        let (state, record) = (node.state(), br#"{"done":99999999999999}"#.to_vec());
        LockService::compare_and_swap(&state, "\0quorate/job/report/runs", 0, record).await?;
        tokio::spawn(node.job("report").cron("0 2 * * *", "UTC").run(|_| async { Ok(()) }));
        let mut was_held = true;
        loop {
            sleep(Duration::from_millis(200)).await;
            let is_held =
                state.holder("\0quorate/job/report").await.map_or(true, |holder| holder.is_some());
            if std::mem::replace(&mut was_held, is_held) && !is_held {
                note(&me, "yields");
            }
        }
    });
    let times: Vec<u64> = notes.all("yields").iter().map(|(time, _)| time / 20_000).collect();
    assert_eq!(times, [0, 3, 6, 9]);
}
