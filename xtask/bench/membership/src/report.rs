//! Prints the results as a table, and writes them as JSON.

use std::fs;
use std::path::Path;

use quorate_bench_report::{align_right, say, table, thousands};
use serde::Serialize;

use crate::rows::Row;

/// Prints the table.
pub(crate) fn print(rows: &[Row]) {
    let mut table = table(&["figure", "N", "foca", "quorate", "goal", ""]);
    // The table has only the sums of the stalls. The plot and the JSON contain each combination.
    for row in rows.iter().filter(|row| !row.is_cell) {
        let met = row.is_met().map_or("", |met| if met { "met" } else { "MISSED" });
        let goal = row.goal.map_or_else(String::new, |goal| format!("<= {}", number(goal, "")));
        table.add_row([
            row.what.clone(),
            row.nodes.to_string(),
            value(row.foca, row.unit),
            value(row.quorate, row.unit),
            goal,
            met.to_owned(),
        ]);
    }
    align_right(&mut table, 1..=4);
    say(&table.to_string());
    let met = rows.iter().filter(|row| row.is_met() == Some(true)).count();
    let missed = rows.iter().filter(|row| row.is_met() == Some(false)).count();
    say(&format!("goals: {met} met, {missed} missed"));
}

/// Writes `membership.json`.
pub(crate) fn write_json(directory: &Path, rows: &[Row], clock_nanos: f64) -> Result<(), String> {
    #[derive(Serialize)]
    struct Report<'a> {
        /// The time of an empty measurement, which is subtracted.
        clock_nanos: f64,
        rows: &'a [Row],
    }
    let text = serde_json::to_string_pretty(&Report { clock_nanos, rows });
    let text = text.map_err(|error| error.to_string())?;
    let file = directory.join("membership.json");
    fs::write(&file, text).map_err(|error| format!("{}: {error}", file.display()))
}

fn value(value: Option<f64>, unit: &str) -> String {
    match value {
        None => String::new(),
        Some(value) if value.is_finite() => number(value, unit),
        Some(_) => "never".to_owned(),
    }
}

/// Formats a number with about three significant digits.
fn number(value: f64, unit: &str) -> String {
    let gap = if unit.is_empty() { "" } else { " " };
    let text = match value {
        value if value == value.trunc() || value >= 1_000.0 => thousands(value),
        value if value < 0.1 => format!("{value:.4}"),
        value if value < 10.0 => format!("{value:.2}"),
        value => format!("{value:.1}"),
    };
    format!("{text}{gap}{unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_rounded_to_three_digits() {
        let texts = [0.0044, 2.0, 2.54, 12.34, 1_423.4].map(|value| number(value, "s"));
        assert_eq!(texts, ["0.0044 s", "2 s", "2.54 s", "12.3 s", "1,423 s"]);
        assert_eq!(value(Some(f64::INFINITY), "s"), "never");
        assert_eq!(value(None, "s"), "");
    }
}
