//! Builds the sentences of a health summary.

use std::fmt::Display;

use quorate_core::internal::printable;

/// `text` with a full stop.
pub(crate) fn sentence(text: &str) -> String {
    format!("{}.", text.trim_end_matches('.'))
}

/// `a, b and c`, if `word` is `and`.
pub(crate) fn join(names: impl IntoIterator<Item = impl Display>, word: &str) -> String {
    let names: Vec<String> = names.into_iter().map(|name| name.to_string()).collect();
    match names.split_last() {
        Some((last, others)) if !others.is_empty() => {
            format!("{} {word} {last}", others.join(", "))
        }
        _ => names.concat(),
    }
}

/// The command that queries another node. If its API is only reachable locally, `place` says where to run it.
pub(crate) fn ask(api: Option<&str>, command: &str, place: &str) -> String {
    match api {
        Some(api) => format!("`quoratectl --api {api} {command}`"),
        None => format!("run `quoratectl {command}` {place}"),
    }
}

/// A user's text as part of one line, in which backquotes mark commands.
pub(crate) fn plain(text: &str) -> String {
    let start: String = text.chars().take(TEXT_MAX).collect();
    printable(&start).replace('`', "'")
}

/// `text` as one argument of a shell command.
pub(crate) fn shell_word(text: &str) -> String {
    let is_safe = |it: char| it.is_ascii_alphanumeric() || "-_./:".contains(it);
    let end_of_options = if text.starts_with('-') { "-- " } else { "" };
    if !text.is_empty() && text.chars().all(is_safe) {
        return format!("{end_of_options}{text}");
    }
    format!("{end_of_options}'{}'", text.replace('\'', r"'\''"))
}

/// How many characters of a name or an error the summary shows.
const TEXT_MAX: usize = 300;
