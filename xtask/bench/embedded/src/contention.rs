//! Three processes compete for one key, each with a load of its own.

use std::time::Duration;

use anyhow::Result;
use quorate_bench_report::{align_right, median, micros, say, table, thousands};

use crate::cluster::Cluster;
use crate::load::{Load, Sample, Work};
use crate::system::System;

/// The loads of the leader's process and of the two followers.
type Mix = [Load; 3];

const UPDATE: Load = Load::at_leader(Work::Update, 1);
const TRANSACT: Load = Load::at_leader(Work::Transact, 1);
const STEADY: Load = Load::at_leader(Work::SteadyUpdate, 1);

const MIXES: [Mix; 7] = [
    [UPDATE, UPDATE, UPDATE],
    [UPDATE, UPDATE, TRANSACT],
    [UPDATE, TRANSACT, TRANSACT],
    [TRANSACT, UPDATE, UPDATE],
    [TRANSACT, UPDATE, TRANSACT],
    [TRANSACT, TRANSACT, TRANSACT],
    [STEADY, STEADY, Load::at_leader(Work::SlowTransact, 1)],
];

/// Runs each mix once per round, and prints the results. Any failed call ends the benchmark.
pub(crate) fn run(rounds: usize, measured: Duration) -> Result<()> {
    let mut results = MIXES.map(|_| Vec::new());
    let bar = crate::bar(rounds * MIXES.len());
    for _ in 0..rounds {
        let mut cluster = Cluster::start(System::Quorate, None)?;
        for (mix, rounds) in MIXES.into_iter().zip(&mut results) {
            let leader = cluster.wait_ready()?;
            rounds.push(cluster.run_each(leader, mix, measured)?);
            bar.inc(1);
        }
    }
    bar.finish_and_clear();
    print(&results);
    Ok(())
}

fn print(results: &[Vec<Vec<Sample>>]) {
    let mut table = table(&["process", "load", "commits", "smallest share", "slowest"]);
    for (mix, rounds) in MIXES.iter().zip(results) {
        for (place, name) in ["leader", "follower", "follower"].into_iter().enumerate() {
            let commits = |round: &Vec<Sample>| round[place].answers as f64;
            let all = |round: &Vec<Sample>| round.iter().map(|it| it.answers).sum::<u64>() as f64;
            let shares = rounds.iter().map(|round| commits(round) / all(round));
            let slowest = rounds.iter().map(|round| round[place].slowest).max();
            table.add_row([
                name.to_owned(),
                mix[place].to_string(),
                thousands(median(rounds.iter().map(commits))),
                format!("{:.0} %", 100.0 * shares.fold(1.0, f64::min)),
                micros(slowest.unwrap_or(0) as f64 / 1e3),
            ]);
        }
    }
    align_right(&mut table, 2..=4);
    say(&table.to_string());
}
