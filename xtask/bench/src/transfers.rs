//! `bench transfers`: typed transactions, compared with a read-and-compare loop on etcd.

use std::time::Duration;

use clap::Args;
use quorate_bench_report::{align_right, median, say, spread, table, thousands};
use quorate_core::{Rng, entropy};
use quorate_tests::now;
use tokio::task::JoinSet;

use crate::comparison::Comparison;
use crate::etcd::EtcdConnection;
use crate::load::{Connection, Copies};
use crate::machine_limits::MachineLimits;
use crate::native::NativeConnection;
use crate::report::{self, progress};
use crate::system::System;

/// Transfers between two accounts in a transaction, compared with etcd
///
/// Three processes of each system run on 127.0.0.1 with new data directories and default settings.
/// A transfer reads two accounts, one after the other, and writes both if neither has changed. In
/// quorate it calls `transact`. In etcd it is a loop, whose failed commits return the new balances.
///
/// The accounts are random, or else one of the two is always the same hot account. The callers share
/// one connection to the leader, or three connections, one to each node. Connections share nothing,
/// so each stands for a process. Ratios compare measurements of the same round. Any error ends the
/// benchmark.
///
/// Without etcd in the PATH its rows are missing, and a message says so.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Number of concurrent callers.
    #[arg(long, value_name = "N", default_value_t = 64)]
    callers: usize,
    /// Number of accounts.
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(2..))]
    accounts: u64,
    /// Duration of each measurement in seconds, after a warm-up of one second.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Number of rounds.
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: usize,
    #[command(flatten)]
    beside: Comparison,
}

#[derive(Debug, Clone, Copy)]
struct Load {
    name: &'static str,
    is_hot: bool,
    processes: usize,
}

const LOADS: [Load; 4] = [
    Load { name: "random, 1 process", is_hot: false, processes: 1 },
    Load { name: "random, 3 processes", is_hot: false, processes: 3 },
    Load { name: "hot, 1 process", is_hot: true, processes: 1 },
    Load { name: "hot, 3 processes", is_hot: true, processes: 3 },
];

const WARM_UP: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
struct Measured {
    commits_per_second: f64,
    attempts_per_commit: f64,
    /// The share of the process with the fewest commits.
    smallest_share: f64,
}

/// What one caller has done.
#[derive(Default)]
struct Tally {
    process: usize,
    /// The commits within the measured time.
    measured: u32,
    /// All commits and their attempts, so that a call which starves until the end counts too.
    commits: u32,
    attempts: u32,
}

impl Bench {
    pub(crate) async fn run(self) -> Result<(), String> {
        let probe =
            MachineLimits::take().map_err(|error| format!("cannot measure the disk: {error}"))?;
        report::print_machine_limits(&probe);
        let systems = self.beside.systems().await?;
        let mut results = LOADS.map(|_| vec![Vec::new(); systems.len()]);
        let bar = progress(LOADS.len() * systems.len() * self.rounds);
        for round in 1..=self.rounds {
            for (load, by_system) in LOADS.into_iter().zip(&mut results) {
                for (system, rounds) in systems.iter().zip(by_system) {
                    bar.set_message(format!("{}: {}, round {round}", system.name, load.name));
                    rounds.push(self.measure(system, load).await?);
                    bar.inc(1);
                }
            }
        }
        bar.finish_and_clear();
        print(&systems, &results);
        Ok(())
    }

    async fn measure(&self, system: &System, load: Load) -> Result<Measured, String> {
        let (addresses, leader) = system.leader().await?;
        let mut native = Vec::new();
        let mut etcd = Vec::new();
        for node in (leader..).take(load.processes).map(|node| node % addresses.len()) {
            match system.cluster_address(node) {
                Some(address) => {
                    native.push(NativeConnection::open(address, Copies::Majority).await?);
                }
                None => etcd.push(EtcdConnection::open(&addresses[node]).await?),
            }
        }
        if system.is_quorate() {
            self.run_callers(native, load).await
        } else {
            self.run_callers(etcd, load).await
        }
    }

    async fn run_callers<C: Connection + Clone>(
        &self,
        mut connections: Vec<C>,
        load: Load,
    ) -> Result<Measured, String> {
        let accounts = self.accounts;
        for number in 0..accounts {
            connections[0].put(&account(number), "0").await?;
        }
        let start = now() + WARM_UP;
        let measured = start..start + Duration::from_secs(self.seconds);
        let mut callers = JoinSet::new();
        for (process, mut connection) in
            connections.into_iter().enumerate().cycle().take(self.callers)
        {
            let measured = measured.clone();
            callers.spawn(async move {
                let mut rng = Rng::seeded(entropy());
                let mut tally = Tally { process, ..Tally::default() };
                while now() < measured.end {
                    let [from, to] = choose_accounts(&mut rng, accounts, load.is_hot);
                    tally.attempts += connection.transfer(&from, &to).await?;
                    tally.commits += 1;
                    tally.measured += u32::from(measured.contains(&now()));
                }
                Ok(tally)
            });
        }
        let tallies: Result<Vec<Tally>, String> = callers.join_all().await.into_iter().collect();
        Ok(self.add_up(&tallies?, load))
    }

    fn add_up(&self, tallies: &[Tally], load: Load) -> Measured {
        let sum = |of: fn(&Tally) -> u32| f64::from(tallies.iter().map(of).sum::<u32>());
        let mut by_process = vec![0; load.processes];
        for tally in tallies {
            by_process[tally.process] += tally.measured;
        }
        let fewest = by_process.into_iter().min().unwrap_or(0);
        Measured {
            commits_per_second: sum(|it| it.measured) / self.seconds as f64,
            attempts_per_commit: sum(|it| it.attempts) / sum(|it| it.commits),
            smallest_share: f64::from(fewest) / sum(|it| it.measured),
        }
    }
}

fn choose_accounts(rng: &mut Rng, accounts: u64, is_hot: bool) -> [String; 2] {
    let one = if is_hot { accounts / 2 } else { rng.below(accounts) };
    let other = (one + 1 + rng.below(accounts - 1)) % accounts;
    let mut pair = [one, other].map(account);
    pair.rotate_left(rng.index(2));
    pair
}

fn account(number: u64) -> String {
    format!("account/{number}")
}

/// `results` has the rounds of each system for each load. The first system is quorate.
fn print(systems: &[System], results: &[Vec<Vec<Measured>>]) {
    let mut table = table(&[
        "load",
        "system",
        "commits/s",
        "attempts per commit",
        "smallest share",
        "quorate's factor (min to max)",
    ]);
    for (load, by_system) in LOADS.iter().zip(results) {
        for (index, (system, rounds)) in systems.iter().zip(by_system).enumerate() {
            let pairs = by_system[0].iter().zip(rounds);
            let [least, factor, most] =
                spread(pairs.map(|(own, other)| own.commits_per_second / other.commits_per_second));
            let factors = format!("{factor:.1} ({least:.1} to {most:.1})");
            table.add_row([
                load.name.to_owned(),
                system.name.clone(),
                thousands(median(rounds.iter().map(|it| it.commits_per_second))),
                format!("{:.2}", median(rounds.iter().map(|it| it.attempts_per_commit))),
                format!("{:.0} %", 100.0 * median(rounds.iter().map(|it| it.smallest_share))),
                if index == 0 { String::new() } else { factors },
            ]);
        }
    }
    align_right(&mut table, 2..=5);
    say(&table.to_string());
}
