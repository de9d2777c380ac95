//! Prints the results of the benchmarks as tables.

use hdrhistogram::Histogram;
use indicatif::{ProgressBar, ProgressStyle};
use quorate_bench_report::{align_right, median, say, table, thousands};

use crate::load::{Work, histogram};
use crate::machine_limits::MachineLimits;
use crate::system::Measured;

/// The results of all systems under one load.
pub(crate) struct Row {
    /// The description of the load.
    pub(crate) load: String,
    /// The ratio of a system compares it with the first earlier one that stores writes in the same
    /// way.
    pub(crate) cells: Vec<Cell>,
}

/// The measurements of one system under one load.
pub(crate) struct Cell {
    pub(crate) system: String,
    /// The condition for an answer, such as `2 of 3 disks`.
    pub(crate) waited: String,
    /// Whether a power failure can lose acknowledged writes.
    pub(crate) in_memory: bool,
    /// One result per round. Empty if the system does not support the load; then the table omits
    /// the system.
    pub(crate) rounds: Vec<Measured>,
}

impl Cell {
    /// The median of a figure over all rounds.
    fn median(&self, figure: impl Fn(&Measured) -> f64) -> f64 {
        median(self.rounds.iter().map(figure))
    }

    /// The latencies of all rounds.
    fn latency(&self) -> Histogram<u64> {
        let mut all = histogram();
        for round in &self.rounds {
            all.add(&round.sample.latency).expect("all have the same bounds");
        }
        all
    }

    /// The ratio of a figure to that of `other`, as median, minimum and maximum over the rounds.
    /// Empty without measurements.
    fn ratio(&self, other: &Self, figure: impl Fn(&Measured) -> f64) -> String {
        let pairs = self.rounds.iter().zip(&other.rounds);
        let ratios: Vec<f64> = pairs.map(|(own, other)| figure(own) / figure(other)).collect();
        if ratios.is_empty() {
            return String::new();
        }
        let least = ratios.iter().copied().fold(f64::INFINITY, f64::min);
        let most = ratios.iter().copied().fold(0.0, f64::max);
        format!("{:.2} ({least:.2} to {most:.2})", median(ratios.iter().copied()))
    }
}

/// Describes a load, such as `put, 64 clients`.
pub(crate) fn describe_load(work: Work, clients: usize) -> String {
    let what = match work {
        Work::Put => "put".to_owned(),
        Work::Get => "linearizable get".to_owned(),
        Work::Swap => "compare-and-swap".to_owned(),
        Work::Update => "update of one key".to_owned(),
        Work::OwnedLock => "one lock with owners, quorate over HTTP".to_owned(),
        Work::Lock { shared: true } => "acquire and release one lock".to_owned(),
        Work::Lock { .. } => "acquire and release a lock each".to_owned(),
    };
    format!("{what}, {clients} {}", if clients == 1 { "client" } else { "clients" })
}

/// Prints throughput and latency, and then memory and CPU time.
pub(crate) fn print(rows: &[Row]) {
    let mut table = table(&[
        "load",
        "system",
        "waited for",
        "per second",
        "p50",
        "p99",
        "quorate over it (pairs)",
    ]);
    let rate = |round: &Measured| round.sample.per_second;
    for row in rows {
        for (place, cell) in row.cells.iter().enumerate() {
            if cell.rounds.is_empty() {
                continue;
            }
            let latency = cell.latency();
            let mut line = vec![
                row.load.clone(),
                cell.system.clone(),
                cell.waited.clone(),
                thousands(cell.median(rate)),
                millis(latency.value_at_quantile(0.5)),
                millis(latency.value_at_quantile(0.99)),
            ];
            let same =
                |other: &&Cell| other.in_memory == cell.in_memory && !other.rounds.is_empty();
            line.extend(row.cells[..place].iter().find(same).map(|first| first.ratio(cell, rate)));
            table.add_row(line);
        }
    }
    align_right(&mut table, 3..=5);
    say(&table.to_string());
    print_costs(rows);
}

/// Prints memory and CPU time.
fn print_costs(rows: &[Row]) {
    let mut table = table(&[
        "load",
        "system",
        "waited for",
        "memory of the largest node",
        "CPU time per response: nodes",
        "clients",
    ]);
    for row in rows {
        for cell in row.cells.iter().filter(|cell| !cell.rounds.is_empty()) {
            table.add_row([
                row.load.clone(),
                cell.system.clone(),
                cell.waited.clone(),
                format!("{:.0} MiB", cell.median(|round| round.memory_mib)),
                format!("{:.1} us", cell.median(|round| round.nodes_cpu)),
                format!("{:.1} us", cell.median(|round| round.clients_cpu)),
            ]);
        }
    }
    align_right(&mut table, 3..=5);
    say(&table.to_string());
}

/// The durations without writes after each loss of a leader, in microseconds.
pub(crate) struct WriteOutages {
    pub(crate) name: String,
    pub(crate) stops: Histogram<u64>,
}

/// Prints the durations, and the ratio of the first median to the others.
pub(crate) fn print_outages(what: &str, systems: &[WriteOutages]) {
    let mut table =
        table(&["system", what, "least", "p50", "p90", "p99", "most", "quorate over it (p50)"]);
    let p50 = |system: &WriteOutages| system.stops.value_at_quantile(0.5);
    for (place, system) in systems.iter().enumerate() {
        let stops = &system.stops;
        let ratio =
            |first: &WriteOutages| format!("{:.2}", p50(first) as f64 / p50(system).max(1) as f64);
        table.add_row([
            system.name.clone(),
            stops.len().to_string(),
            millis(stops.min()),
            millis(p50(system)),
            millis(stops.value_at_quantile(0.9)),
            millis(stops.value_at_quantile(0.99)),
            millis(stops.max()),
            if place > 0 { ratio(&systems[0]) } else { String::new() },
        ]);
    }
    align_right(&mut table, 1..=7);
    say(&table.to_string());
}

/// A progress bar with `steps` steps and a message.
pub(crate) fn progress(steps: usize) -> ProgressBar {
    let bar = ProgressBar::new(steps as u64);
    let style = ProgressStyle::with_template("{bar:30} {pos:>3}/{len} {elapsed:>4} {msg}");
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}

/// Prints the latency of the disk and of loopback.
pub(crate) fn print_machine_limits(probe: &MachineLimits) {
    let p50 = |found: &Histogram<u64>| found.value_at_quantile(0.5);
    let per_second = |found: &Histogram<u64>| thousands(1e6 / found.mean().max(1.0));
    say(&format!(
        "the machine: {} cores; a write with fdatasync takes {} ({}/s), {} each with three writers \
         at once ({}/s each); a loopback round trip takes {}",
        std::thread::available_parallelism().map_or(0, std::num::NonZero::get),
        millis(p50(&probe.sync)),
        per_second(&probe.sync),
        millis(p50(&probe.three_syncs)),
        per_second(&probe.three_syncs),
        millis(p50(&probe.round_trip)),
    ));
}

fn millis(micros: u64) -> String {
    format!("{:.2} ms", micros as f64 / 1_000.0)
}
