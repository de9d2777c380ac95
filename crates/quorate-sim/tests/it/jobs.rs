//! Jobs by the calendar, while their nodes crash, pause and are cut off.

use std::collections::BTreeSet;

use quorate::jobs::{Missed, Run};
use quorate::{Config, State};
use quorate_sim::service;
use quorate_sim::service::Outside;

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

#[test]
fn no_due_time_is_forgotten_and_no_finished_step_repeated() {
    let hunt = service(3, Months::default, |me| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        let outside = me.outside();
        let job = node.job("payroll").cron("*/2 * * * * *", "Europe/Berlin").missed(Missed::All);
        job.run(move |run| payroll(run, outside.clone())).await?;
        anyhow::Ok(())
    })
    .always("no finished step is repeated", |months| months.repeated == 0)
    .always("no due time is forgotten", |months| months.forgotten == 0)
    .finally("the job runs", |months| months.paid.len() > 2)
    .seeds(0..100);
    assert!(hunt.found.is_none(), "{hunt}");
}
