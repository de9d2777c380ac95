//! What this release says about itself in `--version` and in the status.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// The formats of data directories and backups that this release reads.
pub const DATA_FORMATS: RangeInclusive<u32> = 2..=5;

/// The version and the data formats, as `--version` prints them after the program's name.
#[must_use]
pub fn version_text() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let version = env!("CARGO_PKG_VERSION");
        let (oldest, newest) = DATA_FORMATS.into_inner();
        format!("{version} (reads data formats {oldest} to {newest})")
    });
    &TEXT
}
