//! Durations in arguments.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Parses a duration such as `10m` or `500ms`. A plain number means seconds.
pub(crate) fn parse(text: &str) -> Result<Duration, String> {
    if let Ok(seconds) = text.parse() {
        return Ok(Duration::from_secs(seconds));
    }
    let unit = if text.parse::<f64>().is_ok() { "s" } else { "" };
    humantime::parse_duration(&format!("{text}{unit}")).map_err(|error| error.to_string())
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
