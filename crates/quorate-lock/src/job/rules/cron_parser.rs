//! Parses and checks a cron expression, and looks up its time zone.

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule};
use jiff::tz::{TimeZone, TimeZoneDatabase};

pub(super) fn parse(expression: &str, fields: &Fields<'_>) -> Result<Cron, String> {
    let has_fixed_hours = !fields.hour().contains(['*', '/']);
    let rule = if has_fixed_hours { FixedTimeRule::All } else { FixedTimeRule::NoWildcard };
    let parser = CronParser::builder().fixed_time_rule(rule).build();
    let cron = parser.parse(expression).map_err(|why| why.to_string())?;
    fields.check_steps()?;
    Ok(cron)
}

/// Looks `name` up in the bundled database. The system's zone files are never used, because machines with different
/// rules would disagree on the due times.
pub(super) fn find_zone(name: &str) -> Option<TimeZone> {
    let zone = TimeZoneDatabase::bundled().get(name).ok()?;
    let is_placeholder = matches!(zone.iana_name()?, "Factory" | "Etc/Unknown");
    if is_placeholder { None } else { Some(zone) }
}

/// The fields of an expression: five, or six with seconds first, or seven with the year last.
pub(super) struct Fields<'a>(Vec<&'a str>);

impl<'a> Fields<'a> {
    pub(super) fn of(expression: &'a str) -> Self {
        Self(expression.split_whitespace().collect())
    }

    /// The expression with one space between its fields.
    pub(super) fn normalized(&self) -> String {
        self.0.join(" ")
    }

    /// The field at `index`, counted as if there were seconds.
    fn get(&self, index: usize) -> Option<&'a str> {
        let has_no_seconds = self.0.len() == 5;
        let index = if has_no_seconds { index.checked_sub(1)? } else { index };
        self.0.get(index).copied()
    }

    fn hour(&self) -> &str {
        // Of the names such as `@daily`, only `@hourly` has no fixed hour.
        self.get(2).unwrap_or_else(|| {
            if self.0.iter().any(|field| field.eq_ignore_ascii_case("@hourly")) { "*" } else { "" }
        })
    }

    /// A step restarts with each hour or day, so `*/90` in the minutes would mean hourly.
    fn check_steps(&self) -> Result<(), String> {
        let sizes = [
            ("second", 60),
            ("minute", 60),
            ("hour", 24),
            ("day", 31),
            ("month", 12),
            ("weekday", 7),
        ];
        for (index, (name, size)) in sizes.into_iter().enumerate() {
            let parts = self.get(index).unwrap_or_default().split(',');
            let mut steps = parts.filter_map(|part| part.split_once('/')?.1.parse::<u32>().ok());
            if let Some(step) = steps.find(|step| *step > size) {
                return Err(format!(
                    "a step of {step} does not fit into the {name} field; use `every` instead of `cron` for such a period"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn looks_like_quartz(&self) -> bool {
        let days = self.get(5).unwrap_or_default().split(',');
        self.get(3) == Some("?")
            && days.into_iter().any(|day| day.starts_with(|it: char| it.is_ascii_digit()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_question_mark_beside_a_numeric_weekday_looks_like_quartz() {
        let schedules =
            ["0 0 12 ? * 2-6", "0 12 ? * 6#3", "0 0 12 ? * MON#1", "0 12 * * 2-6", "@daily"];
        assert_eq!(
            schedules.map(|it| Fields::of(it).looks_like_quartz()),
            [true, true, false, false, false]
        );
    }
}
