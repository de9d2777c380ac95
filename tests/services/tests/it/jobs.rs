//! Jobs while their nodes crash, pause, stop and are partitioned.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::jobs::{Missed, Run};
use quorate::parts::LockService;
use quorate::{Config, State};
use quorate_sim::service::{Me, Outside, Simulation};
use quorate_sim::{Plan, service};
use quorate_testnet::seeds;
use tokio::time::sleep;

use crate::support::scene::{
    FOREVER, at, correct_wall_clock, drift_max, nanos, node, note, now, play, wall_clock,
};

/// The effects of the job outside of its cluster.
#[derive(Debug, Default)]
struct Months {
    /// The most that any process's wall clock has been ahead, in milliseconds.
    lead_ms: u64,
    /// `None` until the faults have ended.
    recovery: Option<Recovery>,
    /// The keys of the steps that have returned.
    finished: BTreeSet<String>,
    /// Each due time, in milliseconds, once the last step of its run has returned.
    paid: Vec<u64>,
    /// Steps that ran although they had returned.
    repeated: u32,
    /// Due times without a run.
    forgotten: u32,
}

/// The progress of the job since the faults ended. Times are in milliseconds.
#[derive(Debug, Default)]
struct Recovery {
    /// The latest due time that had been paid by then.
    paid_up_to: u64,
    /// For how long the job has not run, without the due times that it had already paid early.
    pause: u64,
    /// The longest `pause` that the job may take at this point; see [`pause_max`].
    pause_max: u64,
}

impl Months {
    fn begin(&mut self, key: &str) {
        self.repeated += u32::from(self.finished.contains(key));
    }

    fn pay(&mut self, due: u64) {
        if let Some(recovery) = &mut self.recovery {
            recovery.pause = 0;
        }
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

    fn end_faults(&mut self) {
        let paid_up_to = self.paid.iter().copied().max().unwrap_or(0);
        self.recovery = Some(Recovery { paid_up_to, ..Recovery::default() });
    }

    /// Notes that the time for `due` has really come.
    fn reach(&mut self, due: u64, drift_ms: u64) {
        let Some(recovery) = &mut self.recovery else { return };
        if !self.paid.contains(&due) {
            recovery.pause += PERIOD_MS;
        }
        recovery.pause_max = pause_max(self.lead_ms, drift_ms);
    }

    fn is_pause_bounded(&self) -> bool {
        self.recovery.as_ref().is_none_or(|recovery| recovery.pause <= recovery.pause_max)
    }

    /// Whether the job has moved past every due time that it paid during the faults.
    fn has_moved_on(&self) -> bool {
        let Some(recovery) = &self.recovery else { return false };
        self.paid.last().is_some_and(|due| *due > recovery.paid_up_to)
    }
}

/// The bound of `quorate-lock/README.md` on a pause after the clocks have been corrected.
///
/// A clock that was `lead_ms` ahead has moved the job's record at most that far into the future. The
/// due times up to there have either run early, which doesn't count as a pause here, or were skipped.
/// Skipped ones still run, except in the last minute, because the job tolerates clocks that differ
/// by that much.
fn pause_max(lead_ms: u64, drift_ms: u64) -> u64 {
    const TOLERATED_MS: u64 = 60_000;
    lead_ms.min(TOLERATED_MS) + drift_ms + RECOVERY_MS
}

/// The time that the simulator gives any service to recover from its faults. Here it covers an
/// election, the takeover of the job or its next look at the clock, and the backoff before a retry.
const RECOVERY_MS: u64 = 30_000;

/// The simulator sets a wall clock at most this far ahead.
const LEAD_MAX_MS: u64 = 600_000;

const PERIOD_MS: u64 = 2_000;

/// Reports how far the wall clock of this process is ahead. It looks as often as the process wakes.
async fn report_lead(outside: Outside<Months>) {
    let mut reported = 0;
    loop {
        let lead_ms = wall_clock().saturating_sub(correct_wall_clock());
        if lead_ms > reported {
            reported = lead_ms;
            outside.tell(move |months| months.lead_ms = months.lead_ms.max(lead_ms));
        }
        sleep(Duration::from_millis(5)).await;
    }
}

/// Reports each due time when it really comes.
async fn keep_time(me: Me<Months>) {
    loop {
        let due = correct_wall_clock() / PERIOD_MS * PERIOD_MS;
        let drift_ms = drift_max();
        me.outside().tell(move |months| months.reach(due, drift_ms));
        sleep(Duration::from_millis(PERIOD_MS)).await;
    }
}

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
        tokio::spawn(report_lead(me.outside()));
        let node = me.node(Config::builder().enable_state().build()?).await?;
        let outside = me.outside();
        let job =
            node.state().job("payroll").cron("*/2 * * * * *", "Europe/Berlin").missed(Missed::All);
        job.try_run(move |run| payroll(run, outside.clone())).await?;
        anyhow::Ok(())
    })
    .always("no finished step is repeated", |months| months.repeated == 0)
    .finally("the job runs", |months| months.paid.len() > 2)
}

#[test]
fn no_due_time_is_forgotten_and_no_finished_step_repeated() {
    let hunt = payrolls()
        .with_correct_clocks()
        .always("no due time is forgotten", |months| months.forgotten == 0)
        .seeds(seeds(80));
    assert!(hunt.found.is_none(), "{hunt}");
}

fn payrolls_with_wrong_clocks() -> Simulation<Months> {
    payrolls()
        .clients(1, keep_time)
        .after_faults(Months::end_faults)
        .always("a pause stays within its bound", Months::is_pause_bounded)
        .finally("the job moves on to new due times", Months::has_moved_on)
}

/// The faults of `seed`, followed by enough time for the slowest clock to reach any due time that a
/// fast one has run early. A run still ends as soon as its `finally` conditions hold.
fn plan_with_time_to_catch_up(seed: u64) -> Plan<()> {
    // Only a failed run hands out its plan, so this one fails at its first step.
    let failing = payrolls_with_wrong_clocks().always("fails", |_| false).minimise_runs(0);
    let plan = failing.seeds(seed..seed + 1).found.expect("the run fails").whole;
    let drift_ms = LEAD_MAX_MS / 10;
    let lasting_ms = LEAD_MAX_MS + pause_max(LEAD_MAX_MS, drift_ms);
    Plan { calm_lasting: nanos(lasting_ms), ..plan }
}

/// A clock that is ahead runs later due times first, so their order is not checked. Afterwards the
/// job may pause, but only for [`pause_max`].
#[test]
fn no_finished_step_is_repeated_whatever_the_clocks_say() {
    for seed in seeds(20) {
        let hunt = payrolls_with_wrong_clocks().plan(plan_with_time_to_catch_up(seed));
        assert!(hunt.found.is_none(), "seed {seed}: {hunt}");
    }
}

/// Long pauses are too rare to leave to a few random seeds, so this goes on until a fast clock has twice moved the job's
/// record far ahead. Any change of quorate changes the seeds that do that.
#[test]
fn a_job_resumes_within_its_bound_after_a_fast_clock() {
    let pauses_long = |seed: &u64| {
        let plan = plan_with_time_to_catch_up(*seed);
        let usual_end = plan.calm_at + nanos(RECOVERY_MS);
        let hunt = payrolls_with_wrong_clocks().plan(plan);
        assert!(hunt.found.is_none(), "seed {seed}: {hunt}");
        hunt.nanos > usual_end.into()
    };
    assert_eq!((30..200).filter(pauses_long).take(2).count(), 2);
}

#[test]
fn a_stopping_node_lets_a_run_finish_or_hands_it_over_without_a_failure() {
    for (takes, finisher, ends) in [(15, 0, 18_000..18_500), (25, 1, 50_000..51_000)] {
        let notes = play((1, 60), &[], move |me| async move {
            let node = node(&me).await?;
            at([3_000, 4_000, 1_000_000][me.index()]).await;
            let job = node.state().job("report").every(FOREVER).attempts(1).try_run(|_| async {
                sleep(Duration::from_secs(takes)).await;
                note(&me, "finished");
                Ok(())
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
        tokio::spawn(node.state().job("feed").try_run(|_| async {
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
        let state = node.state();
        let record = br#"{"done":99999999999999}"#.to_vec();
        LockService::compare_and_swap(&state, "\0quorate/job/report/runs", 0, record).await?;
        tokio::spawn(
            node.state().job("report").cron("0 2 * * *", "UTC").try_run(|_| async { Ok(()) }),
        );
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
