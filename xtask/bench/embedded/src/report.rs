//! Prints the results as tables.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use quorate_bench_report::{align_right, median, micros, say, table, thousands};

use crate::cluster::{Cluster, Measured};
use crate::load::LOADS;
use crate::system::System;

/// The results of one system.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    pub(crate) system: System,
    /// The program of the nodes, if it is not this one.
    other_build: Option<PathBuf>,
    /// The memory of a node without load, in MiB.
    pub(crate) idle_mib: f64,
    /// For each of the [`LOADS`], its measurements; none if the system does not support the load.
    pub(crate) rounds: [Vec<Measured>; LOADS.len()],
    /// The floor of a lone write in each round.
    pub(crate) write_floors: Vec<Duration>,
    /// The time from each loss of a leader to the next confirmed write.
    pub(crate) outages: Vec<Duration>,
    /// The error of each round that was repeated.
    pub(crate) failed_rounds: Vec<String>,
}

impl Row {
    pub(crate) fn new(system: System, other_build: Option<PathBuf>) -> Self {
        Self {
            system,
            other_build,
            idle_mib: 0.0,
            rounds: Default::default(),
            write_floors: Vec::new(),
            outages: Vec::new(),
            failed_rounds: Vec::new(),
        }
    }

    pub(crate) fn start_cluster(&self) -> Result<Cluster> {
        Cluster::start(self.system, self.other_build.as_deref())
    }

    fn label(&self, name: &str) -> String {
        if self.other_build.is_some() {
            format!("{name}, the other build")
        } else {
            name.to_owned()
        }
    }
}

/// Prints the loads, and then memory and failover.
pub(crate) fn print(rows: &[Row]) {
    let mut table = table(&[
        "load",
        "system",
        "per second",
        "p50",
        "p99",
        "slowest",
        "CPU time per response: leader",
        "all nodes",
    ]);
    let floors: Vec<Duration> = rows.iter().flat_map(|row| &row.write_floors).copied().collect();
    for (at, load) in LOADS.iter().enumerate() {
        for row in rows.iter().filter(|row| !row.rounds[at].is_empty()) {
            let median = |figure: fn(&Measured) -> f64| median(row.rounds[at].iter().map(figure));
            let slowest = row.rounds[at].iter().map(|round| round.sample.slowest).max();
            table.add_row([
                load.to_string(),
                row.label(row.system.name_for(load.work)),
                thousands(median(|round| round.sample.per_second)),
                micros(median(|round| round.sample.p50 as f64 / 1e3)),
                micros(median(|round| round.sample.p99 as f64 / 1e3)),
                micros(slowest.unwrap_or(0) as f64 / 1e3),
                micros(median(|round| round.leader_cpu)),
                micros(median(|round| round.nodes_cpu)),
            ]);
        }
        if load.is_lone_write() && !floors.is_empty() {
            let floor = median(floors.iter().map(|floor| floor.as_secs_f64()));
            let name = "floor: a round trip and a sync".to_owned();
            table.add_row([load.to_string(), name, thousands(1.0 / floor), micros(floor * 1e6)]);
        }
    }
    align_right(&mut table, 2..=7);
    if !table.is_empty() {
        say(&table.to_string());
    }
    print_nodes(rows);
    for row in rows {
        for error in &row.failed_rounds {
            let name = row.label(row.system.name());
            say(&format!("A round of {name} failed, and is not in the figures: {error}"));
        }
    }
}

/// Prints the memory without load, and the time to the next write after the loss of a leader.
fn print_nodes(rows: &[Row]) {
    let mut table = table(&[
        "system",
        "memory of a node without load",
        "killed leaders",
        "next confirmed write: least",
        "median",
        "most",
    ]);
    for row in rows {
        let millis = || row.outages.iter().map(|outage| outage.as_secs_f64() * 1e3);
        let least = millis().fold(f64::INFINITY, f64::min);
        let most = millis().fold(0.0, f64::max);
        let mut line = vec![
            row.label(row.system.name()),
            format!("{:.0} MiB", row.idle_mib),
            row.outages.len().to_string(),
        ];
        if !row.outages.is_empty() {
            line.extend([least, median(millis()), most].map(|ms| format!("{} ms", thousands(ms))));
        }
        table.add_row(line);
    }
    align_right(&mut table, 1..=5);
    say(&table.to_string());
}
