//! What this release says about itself in `--version` and in the status.

use std::sync::LazyLock;

use crate::storage::format_version::DATA_FORMATS;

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
