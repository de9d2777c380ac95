//! Converts names and numbers to values that PostgreSQL can store, and back.

/// Escapes a name for storage. Job names contain NUL bytes, which PostgreSQL can't store in text.
pub(crate) fn escape(name: &str) -> String {
    name.replace('\\', r"\\").replace('\0', r"\0")
}

/// Reverses [`escape`].
pub(crate) fn unescape(name: &str) -> String {
    name.split(r"\\").map(|part| part.replace(r"\0", "\0")).collect::<Vec<_>>().join(r"\")
}

/// Converts with saturation, because PostgreSQL has only signed integers.
pub(crate) fn bigint(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
