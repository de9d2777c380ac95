//! The first part of `bench failover`: what clients see behind a load balancer.

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::thread;
use std::time::Duration;

use indicatif::ProgressBar;
use quorate_bench_report::{say, table, thousands};
use quorate_core::Rng;
use quorate_tests::balanced::{BalancedService, Outage, Setup};

use crate::report::progress;

const OUTAGES: [Outage; 4] =
    [Outage::MachineDies, Outage::PacketsDropped, Outage::ServiceDies, Outage::ServiceHangs];

/// Like a browser, a client waits longer than the load balancer does.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Set in the process that has a network of its own.
const HAS_OWN_NETWORK: &str = "BENCH_HAS_OWN_NETWORK";

/// Runs this program again in a network namespace, where it may drop packets. Returns only there, or with an error.
pub(crate) fn enter_own_network() -> Result<(), String> {
    if std::env::var_os(HAS_OWN_NETWORK).is_some() {
        return Ok(());
    }
    let mut unshare = Command::new("unshare");
    unshare.args([
        "--map-root-user",
        "--net",
        "sh",
        "-c",
        r#"PATH=$PATH:/usr/sbin ip link set lo up && exec "$@""#,
        "sh",
    ]);
    let error = unshare.args(std::env::args_os()).env(HAS_OWN_NETWORK, "1").exec();
    Err(format!("cannot run `unshare`, so pass --rounds 0: {error}"))
}

/// The setups run side by side, because they spend most of their time waiting.
pub(crate) fn run(rounds: usize, clients: usize) -> Result<(), String> {
    let setups = [
        ("embedded", Setup::Embedded),
        ("beside quorated", Setup::Beside),
        ("failover.command", Setup::Command),
    ];
    let bar = &progress(setups.len() * (1 + OUTAGES.len()) * rounds);
    let rows = thread::scope(|scope| {
        let threads = setups
            .map(|(name, setup)| scope.spawn(move || measure(name, setup, rounds, clients, bar)));
        threads.map(|thread| thread.join())
    });
    bar.finish_and_clear();
    let mut table = table(&[
        "service",
        "failed in updates",
        "node and service killed",
        "packets dropped",
        "service dies",
        "service hangs",
    ]);
    for row in rows {
        let row = row.map_err(|_| "a setup has failed")?;
        table.add_row(row.ok_or("install haproxy, or pass --rounds 0")?);
    }
    say(&format!(
        "Until clients are served again: the median (and maximum) of {rounds} rounds\n{table}"
    ));
    Ok(())
}

fn measure(
    name: &str,
    setup: Setup,
    rounds: usize,
    clients: usize,
    bar: &ProgressBar,
) -> Option<Vec<String>> {
    let mut service = BalancedService::start(setup, "")?;
    let mut requests = 0;
    let mut failed = 0;
    for _ in 0..rounds {
        let (count, errors) = service.update(clients);
        requests += count;
        failed += errors.len();
        bar.inc(1);
    }
    let mut row = vec![name.to_owned(), format!("{failed} of {}", thousands(requests as f64))];
    let mut rng = Rng::seeded(1);
    for outage in OUTAGES {
        let mut times = Vec::new();
        for _ in 0..rounds {
            // The outage must hit all phases of the lease and of the check.
            let after = rng.duration(Duration::from_secs(2), Duration::from_secs(3));
            times.push(service.suffer(outage, clients, CLIENT_TIMEOUT, after));
            bar.inc(1);
        }
        times.sort_unstable();
        row.push(format!("{:.2?} ({:.2?})", times[rounds / 2], times[rounds - 1]));
    }
    Some(row)
}
