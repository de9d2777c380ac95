//! Prints the results as tables.

use quorate_bench_report::{align_right, say, spread, table, thousands};

use crate::measure::Measured;
use crate::subject::Subject;

/// The measurements of one subject with one ping interval.
pub(crate) struct Row {
    pub(crate) subject: Subject,
    /// The time between two pings to the same node.
    pub(crate) every_ms: u64,
    pub(crate) rounds: Vec<Measured>,
}

impl Row {
    fn median(&self, what: fn(&Measured) -> f64) -> f64 {
        spread(self.rounds.iter().map(what))[1]
    }

    /// The ratio of the CPU time per event to that of the other row: minimum, median and
    /// maximum over the rounds.
    fn over(&self, other: &Self) -> [f64; 3] {
        let pairs = self.rounds.iter().zip(&other.rounds);
        spread(pairs.map(|(own, theirs)| own.event_nanos() / theirs.event_nanos()))
    }
}

/// Prints the tables of the exchange and of the whole nodes.
pub(crate) fn print(rows: &[Row]) {
    let mut table = table(&[
        "pings every",
        "the exchange in",
        "events",
        "lost",
        "events per CPU-second",
        "CPU time per event",
        "simulated s per CPU-second",
        "CPU time over quorate-sim's (pairs)",
    ]);
    for row in rows.iter().filter(|row| Subject::EXCHANGES.contains(&row.subject)) {
        let same = |other: &&Row| other.every_ms == row.every_ms;
        let base = rows.iter().find(|other| same(other) && other.subject == Subject::Quorate);
        let ratio = match base {
            Some(base) if row.subject != Subject::Quorate => {
                let [least, median, most] = row.over(base);
                format!("{median:.2} ({least:.2} to {most:.2})")
            }
            _ => String::new(),
        };
        table.add_row([
            format!("{} ms", row.every_ms),
            row.subject.name().to_owned(),
            thousands(row.median(|round| round.events as f64)),
            format!("{:.2} %", row.median(|round| round.loss * 100.0)),
            millions(row.median(Measured::events_per_second)),
            format!("{:.0} ns", row.median(Measured::event_nanos)),
            match row.subject {
                Subject::Messages => String::new(),
                _ => thousands(row.median(Measured::pace)),
            },
            ratio,
        ]);
    }
    align_right(&mut table, 2..=6);
    say(&table.to_string());
    print_clusters(rows);
}

/// Prints the table of the whole nodes.
fn print_clusters(rows: &[Row]) {
    let mut table = table(&[
        "five whole nodes, all faults and invariants",
        "seeds",
        "events",
        "events per CPU-second (rounds)",
        "simulated hours per CPU-second",
    ]);
    for row in rows.iter().filter(|row| Subject::CLUSTERS.contains(&row.subject)) {
        let [least, median, most] = spread(row.rounds.iter().map(Measured::events_per_second));
        table.add_row([
            row.subject.name().to_owned(),
            thousands(row.median(|round| round.runs as f64)),
            thousands(row.median(|round| round.events as f64)),
            format!("{} ({} to {})", millions(median), millions(least), millions(most)),
            format!("{:.2}", row.median(|round| round.pace() / 3_600.0)),
        ]);
    }
    align_right(&mut table, 1..=4);
    say(&table.to_string());
}

fn millions(value: f64) -> String {
    format!("{:.2} M", value / 1e6)
}
