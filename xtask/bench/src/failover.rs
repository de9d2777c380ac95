//! `bench failover`: how long clients wait when the primary is killed, hangs, or hands over.

use std::time::Duration;

use clap::Args;
use hdrhistogram::Histogram;
use quorate_bench_report::say;
use quorate_core::Rng;
use quorate_tests::{OrderService, now, wait_until};

use crate::load::histogram;
use crate::machine_limits::MachineLimits;
use crate::paused_process::PausedProcess;
use crate::report::{self, WriteOutages, progress};

/// How long clients wait when the primary is killed, hangs, or hands over
///
/// First, clients reach a web service through `haproxy` while both machines are updated, and while the
/// primary's machine or only its service fails. They send a request every 20 ms, and wait for
/// its response. This part needs Linux, `unshare` and `nft`.
///
/// Then two processes run the service of the example `rolling_update`, with a witness, on 127.0.0.1 with
/// default settings. Clients order without a pause; each order is a write of the primary. The result is the
/// longest time between two orders that were taken.
///
/// By turns the primary is killed with SIGKILL and paused with SIGSTOP. Then planned switchovers follow;
/// each takes a good half second, because the next primary must be ready again.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Number of times for each event behind the load balancer.
    #[arg(long, value_name = "N", default_value_t = 10)]
    rounds: usize,
    /// Number of kills, and of pauses.
    #[arg(long, value_name = "N", default_value_t = 30)]
    kills: usize,
    /// Number of planned switchovers.
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    switchovers: usize,
    /// Number of clients.
    #[arg(long, value_name = "N", default_value_t = 8)]
    clients: usize,
}

impl Bench {
    /// Blocks the thread: processes and threads do the work.
    pub(crate) fn run(self) -> Result<(), String> {
        if self.rounds > 0 {
            crate::balanced::enter_own_network()?;
        }
        let probe =
            MachineLimits::take().map_err(|error| format!("cannot measure the disk: {error}"))?;
        report::print_machine_limits(&probe);
        if self.rounds > 0 {
            crate::balanced::run(self.rounds, self.clients)?;
        }
        self.measure().map_err(|error| error.to_string())
    }

    fn measure(&self) -> std::io::Result<()> {
        let mut service = OrderService::start(std::env::current_exe()?, "lan")?;
        let mut rng = Rng::seeded(1);
        let mut killed = histogram();
        let mut paused = histogram();
        let mut switched = histogram();
        let bar = progress(2 * self.kills + self.switchovers);
        for round in 0..2 * self.kills {
            let is_kill = round % 2 == 0;
            bar.set_message(if is_kill { "SIGKILL" } else { "SIGSTOP" });
            let primary = service.wait_ready()?;
            let orders = service.order(self.clients);
            // A random pause, so that the fault hits all phases of the lease.
            wait_until(rng.duration(PAUSE, 2 * PAUSE), || None::<()>);
            let held = if is_kill {
                service.process(primary).kill();
                None
            } else {
                Some(
                    PausedProcess::pause(service.process(primary).pid())
                        .map_err(std::io::Error::other)?,
                )
            };
            let begun = now();
            let taken = orders.next_after(begun)?;
            record(if is_kill { &mut killed } else { &mut paused }, taken - begun);
            drop(held);
            // Orders at a killed or paused process fail or wait. Only the next answer counts here.
            drop(orders.finish());
            if is_kill {
                service.start_process(primary)?;
            }
            bar.inc(1);
        }
        bar.suspend(|| print(&[("SIGKILL", killed), ("SIGSTOP", paused)]));
        bar.set_message("planned switchovers");
        // A process that was paused takes the role again before the clients begin. Until then it may say that
        // it has lost its lock.
        service.switch_over()?;
        let orders = service.order(self.clients);
        for _ in 0..self.switchovers {
            // The longest time is counted anew from here.
            let _ = orders.longest_wait();
            service.switch_over()?;
            record(&mut switched, orders.longest_wait());
            bar.inc(1);
        }
        let (taken, errors) = orders.finish();
        bar.finish_and_clear();
        print(&[("planned switchover", switched)]);
        let failed = errors.len();
        say(&format!("{taken} orders during {} switchovers, {failed} failed", self.switchovers));
        for error in errors.iter().take(10) {
            say(error);
        }
        Ok(())
    }
}

fn print(rows: &[(&str, Histogram<u64>)]) {
    let row = |(name, stops): &(&str, Histogram<u64>)| WriteOutages {
        name: (*name).to_owned(),
        stops: stops.clone(),
    };
    report::print_outages("times", &rows.iter().map(row).collect::<Vec<_>>());
}

fn record(found: &mut Histogram<u64>, time: Duration) {
    found.saturating_record(u64::try_from(time.as_micros()).unwrap_or(u64::MAX));
}

const PAUSE: Duration = Duration::from_millis(300);
