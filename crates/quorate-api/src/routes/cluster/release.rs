//! The release of this node, as part of `/v1/status` and `/v1/cluster`.

use quorate_core::internal::DATA_FORMATS;
use serde::Serialize;

#[derive(Debug, Serialize)]
pub(super) struct ReleaseBody {
    version: &'static str,
    /// The data formats that it reads, oldest first.
    data_formats: Vec<u32>,
}

impl ReleaseBody {
    pub(super) fn current() -> Self {
        Self { version: env!("CARGO_PKG_VERSION"), data_formats: DATA_FORMATS.collect() }
    }
}
