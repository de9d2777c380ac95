//! The log of `quorated` on standard error: text, or one JSON object per line.

use clap::ValueEnum;
use quorate_core::bare;
use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// The format of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogForm {
    /// Readable lines.
    Text,
    /// One JSON object per line.
    Json,
}

/// Starts logging to standard error. `QUORATE_LOG` sets the filter. Dropping the guard writes all remaining
/// lines.
///
/// A separate thread writes, so that a slow disk or pipe cannot block the node. While the reader of
/// the log hangs, up to [`LINES_MAX`] lines wait and further lines are dropped.
pub(crate) fn start(form: LogForm) -> WorkerGuard {
    let log = NonBlockingBuilder::default().buffered_lines_limit(LINES_MAX);
    let (writer, guard) = log.finish(std::io::stderr());
    let text = std::env::var_os("QUORATE_LOG").unwrap_or_default();
    let (filter, wrong) = filter_of(&text.to_string_lossy());
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(writer);
    match form {
        LogForm::Text => log.compact().with_ansi(false).init(),
        LogForm::Json => log.json().flatten_event(true).init(),
    }
    if let Some(wrong) = wrong {
        tracing::warn!(
            "QUORATE_LOG has the unknown part `{wrong}`, so the level is info: write error, warn, info, debug, \
             trace or off, or a part of the program with a level, as in `quorate=debug`"
        );
    }
    guard
}

/// Parses `QUORATE_LOG`. If it is invalid, returns `info` and the invalid part. Docker Compose passes an unset variable
/// as an empty string.
fn filter_of(text: &str) -> (EnvFilter, Option<String>) {
    let parts = bare(text).split(',').map(str::trim).filter(|part| !part.is_empty());
    let parts: Vec<String> = parts.map(with_known_level).collect();
    if parts.is_empty() {
        return (EnvFilter::new("info"), None);
    }
    // `EnvFilter` takes an unknown level for the name of a module, and shows only the lines of that module.
    let is_module = |part: &str| part.starts_with("quorate") || part.contains(['=', '[', ':']);
    let is_known = |part: &String| is_module(part) || part.parse::<LevelFilter>().is_ok();
    let wrong = parts.iter().find(|part| !is_known(part)).cloned();
    match (wrong, EnvFilter::try_new(parts.join(","))) {
        (None, Ok(filter)) => (filter, None),
        (wrong, _) => (EnvFilter::new("info"), wrong.or_else(|| Some(text.to_owned()))),
    }
}

/// `part` with `warn` in place of `warning`, and without spaces.
fn with_known_level(part: &str) -> String {
    let (module, level) = part.rsplit_once('=').unwrap_or(("", part));
    let level = if level.trim().eq_ignore_ascii_case("warning") { "warn" } else { level.trim() };
    if module.is_empty() { level.to_owned() } else { format!("{}={level}", module.trim()) }
}

/// How many lines may wait for the writing thread.
const LINES_MAX: usize = 16_384;

#[cfg(test)]
mod tests {
    use super::filter_of;

    #[test]
    fn a_wrong_log_level_silences_nothing() {
        for (text, filter, wrong) in [
            ("", "info", None),
            (" ", "info", None),
            ("info ", "info", None),
            ("'debug'", "debug", None),
            ("WARNING", "warn", None),
            ("off", "off", None),
            ("verbose", "info", Some("verbose")),
            ("info, vrebose", "info", Some("vrebose")),
            ("quorate=verbose", "info", Some("quorate=verbose")),
            ("quorate=debug", "quorate=debug", None),
            ("quorate = Warning, error", "quorate=warn,error", None),
            ("rustls=trace,info", "rustls=trace,info", None),
        ] {
            let (found, named) = filter_of(text);
            assert_eq!((found.to_string().as_str(), named.as_deref()), (filter, wrong), "{text:?}");
        }
    }
}
