//! Tables and numbers for the results of all benchmarks, and the costs of their processes.

mod meter;

use std::ops::RangeInclusive;

use comfy_table::{CellAlignment, Table, presets::UTF8_FULL_CONDENSED};

pub use meter::{
    cpu_seconds, memory_mib, node_cpu_seconds, own_memory_mib, peak_memory_mib, process_tree,
};

/// An empty table.
#[must_use]
pub fn table(header: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_style(UTF8_FULL_CONDENSED).set_header(header);
    table
}

/// Aligns columns with numbers.
pub fn align_right(table: &mut Table, columns: RangeInclusive<usize>) {
    for column in columns {
        if let Some(column) = table.column_mut(column) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
}

/// Minimum, median and maximum; zeros without values.
pub fn spread(values: impl Iterator<Item = f64>) -> [f64; 3] {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let at = |place: usize| values.get(place).copied().unwrap_or(0.0);
    let last = values.len().saturating_sub(1);
    [at(0), f64::midpoint(at(last / 2), at(values.len() / 2)), at(last)]
}

/// The median; zero without values.
pub fn median(values: impl Iterator<Item = f64>) -> f64 {
    spread(values)[1]
}

/// Formats a whole number with thousands separators.
#[must_use]
pub fn thousands(value: f64) -> String {
    let digits = format!("{value:.0}");
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Prints a line to standard output.
#[expect(clippy::print_stdout, reason = "the benchmarks print their results")]
pub fn say(line: &str) {
    println!("{line}");
}

/// Formats microseconds with a fitting unit.
#[must_use]
pub fn micros(value: f64) -> String {
    match value {
        ..10.0 => format!("{value:.1} us"),
        10.0..1_000.0 => format!("{value:.0} us"),
        1_000.0..10_000.0 => format!("{:.1} ms", value / 1e3),
        _ => format!("{:.0} ms", value / 1e3),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spread_has_its_median_in_the_middle() {
        assert_eq!(spread([3.0, 1.0, 2.0].into_iter()), [1.0, 2.0, 3.0]);
        assert_eq!(spread([4.0, 1.0].into_iter()), [1.0, 2.5, 4.0]);
        assert_eq!(spread(std::iter::empty()), [0.0; 3]);
    }

    #[test]
    fn thousands_are_separated() {
        let texts = [0.4, 999.0, 1_000.0, 1_234_567.8].map(thousands);
        assert_eq!(texts, ["0", "999", "1,000", "1,234,568"]);
    }

    #[test]
    fn durations_have_a_fitting_unit() {
        let texts = [0.42, 87.3, 1_234.0, 56_789.0].map(micros);
        assert_eq!(texts, ["0.4 us", "87 us", "1.2 ms", "57 ms"]);
    }
}
