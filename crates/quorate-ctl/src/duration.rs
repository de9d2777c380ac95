//! Durations in arguments.

use std::ops::RangeInclusive;
use std::time::Duration;

use quorate::internal::parse_duration;

/// Parses a duration as the options of a node do, such as `10m` or `500ms`. A plain number means seconds.
pub(crate) fn parse(text: &str) -> Result<Duration, String> {
    parse_duration(text).map_err(|wanted| format!("write {wanted}"))
}

/// A parser for the durations in a range of seconds.
pub(crate) fn within(
    seconds: RangeInclusive<u64>,
) -> impl Fn(&str) -> Result<Duration, String> + Clone {
    let (min, max) = seconds.into_inner();
    move |text| {
        let duration = parse(text)?;
        if duration < Duration::from_secs(min) || duration > Duration::from_secs(max) {
            return Err(format!("choose between {min}s and {max}s"));
        }
        Ok(duration)
    }
}
