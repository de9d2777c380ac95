//! What the programs of `cargo xtask` share: output, the clock, and the parsing of durations.

use std::io::{ErrorKind, Write as _, stdout};
use std::path::Path;
use std::time::{Duration, Instant};

/// The root of the workspace.
#[must_use]
pub fn root() -> &'static Path {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    own.parent().unwrap_or(own)
}

/// Prints a line.
///
/// # Panics
///
/// If standard output fails, except for a closed pipe, as with `head`.
pub fn say(line: &str) {
    if let Err(error) = writeln!(stdout(), "{line}") {
        assert_eq!(error.kind(), ErrorKind::BrokenPipe, "standard output: {error}");
    }
}

/// The real time.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "it times programs")]
pub fn now() -> Instant {
    Instant::now()
}

/// The exit code for an invalid command line or input file: `EX_USAGE` of `sysexits.h`.
pub const USAGE: u8 = 64;

/// Parses a duration such as `45`, `45s`, `1.5m` or `1h`. Without a unit it is in seconds.
pub fn time(text: &str) -> Result<Duration, String> {
    let (number, unit) = match text.char_indices().next_back() {
        Some((place, 's')) => (&text[..place], 1.0),
        Some((place, 'm')) => (&text[..place], 60.0),
        Some((place, 'h')) => (&text[..place], 3600.0),
        _ => (text, 1.0),
    };
    let seconds = number.parse().ok().map(|number: f64| number * unit);
    let time = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    time.ok_or_else(|| format!("`{text}` is not a duration: write 45s, 10m or 1h"))
}

/// Parses a duration above zero.
pub fn budget(text: &str) -> Result<Duration, String> {
    match time(text)? {
        Duration::ZERO => Err("the budget must be above zero: write 45s, 10m or 1h".to_owned()),
        time => Ok(time),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_or_rejected_with_a_clear_message() {
        assert_eq!(time("45"), Ok(Duration::from_secs(45)));
        assert_eq!(time("45s"), Ok(Duration::from_secs(45)));
        assert_eq!(time("1.5m"), Ok(Duration::from_secs(90)));
        assert_eq!(time("1h"), Ok(Duration::from_secs(3600)));
        assert_eq!(budget("45s"), Ok(Duration::from_secs(45)));
        assert!(budget("0s").unwrap_err().starts_with("the budget must be above zero"));
        for wrong in ["", "s", "soon", "45ss", "-5", "nan", "inf", "1e300h", "5\u{e9}"] {
            assert_eq!(
                time(wrong).unwrap_err(),
                format!("`{wrong}` is not a duration: write 45s, 10m or 1h")
            );
        }
    }
}
