//! Prints the table, and the cells that are behind a peer.

use std::collections::BTreeMap;

use quorate_bench_report::{align_right, say, table, thousands};

use super::columns::Column;
use super::loads::Load;

/// The results of one load, by column.
pub(super) struct Row {
    pub(super) load: Load,
    seconds: BTreeMap<&'static str, f64>,
    round_trips: BTreeMap<&'static str, f64>,
}

impl Row {
    pub(super) const fn new(load: Load) -> Self {
        Self { load, seconds: BTreeMap::new(), round_trips: BTreeMap::new() }
    }

    pub(super) fn add_time(&mut self, column: &'static str, seconds: f64) {
        self.seconds.insert(column, seconds);
    }

    pub(super) fn add_round_trips(&mut self, column: &'static str, count: f64) {
        self.round_trips.insert(column, count.max(0.0));
    }

    pub(super) fn time(&self, column: &str) -> Option<f64> {
        self.seconds.get(column).copied()
    }

    /// How many times as long `column` takes as each peer that it is too far behind.
    fn gaps<'a>(&'a self, column: &'a Column) -> impl Iterator<Item = (f64, &'static str)> {
        column.peers.iter().enumerate().filter_map(|(place, peer)| {
            let ratio = self.time(column.name)? / self.time(peer)?;
            let limit = if place == 0 { 1.0 } else { 5.0 };
            (ratio > limit).then_some((ratio, *peer))
        })
    }
}

pub(super) fn print(rows: &[Row], columns: &[Column], distant: &[Column]) {
    say("Milliseconds for one step");
    print_cells(rows, columns, |row, column| row.time(column).map(milliseconds));
    say("\nRound trips of one step");
    print_cells(rows, distant, |row, column| Some(format!("{:.0}", row.round_trips.get(column)?)));

    let mut gaps = Vec::new();
    for row in rows {
        for column in columns {
            gaps.extend(
                row.gaps(column).map(|(ratio, peer)| (ratio, &row.load, column.name, peer)),
            );
        }
    }
    gaps.sort_by(|a, b| b.0.total_cmp(&a.0));
    let mut behind = table(&["step", "interface", "peer", "times as long"]);
    for (ratio, load, column, peer) in gaps {
        behind.add_row([&load.to_string(), column, peer, &format!("{ratio:.1}")]);
    }
    say(&format!("\nBehind etcd, or five times behind another peer\n{behind}"));
}

fn print_cells(rows: &[Row], columns: &[Column], cell: impl Fn(&Row, &str) -> Option<String>) {
    let names: Vec<String> = columns.iter().map(|column| column.name.replace(' ', "\n")).collect();
    let header: Vec<&str> = ["step"].into_iter().chain(names.iter().map(String::as_str)).collect();
    let mut table = table(&header);
    for row in rows {
        let cells: Vec<_> = columns.iter().map(|column| cell(row, column.name)).collect();
        if cells.iter().any(Option::is_some) {
            let cells = cells.into_iter().map(Option::unwrap_or_default);
            table.add_row([row.load.to_string()].into_iter().chain(cells));
        }
    }
    align_right(&mut table, 1..=columns.len());
    say(&table.to_string());
}

fn milliseconds(seconds: f64) -> String {
    match seconds * 1e3 {
        ms @ ..1.0 => format!("{ms:.2}"),
        ms @ ..10.0 => format!("{ms:.1}"),
        ms => thousands(ms),
    }
}
