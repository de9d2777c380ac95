//! Statuses, and the result of one run of a check.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The health of a component, or of all components together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HealthStatus {
    /// It works.
    Healthy,
    /// It works with reduced function, or is still starting.
    Degraded,
    /// It does not work.
    Unhealthy,
    /// There is no recent result.
    Unknown,
}

impl HealthStatus {
    /// The name in lower case, as in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::Unhealthy => "unhealthy",
            Self::Unknown => "unknown",
        }
    }
}

impl fmt::Display for HealthStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The kind of a component. It is shown to operators and changes no rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ComponentType {
    /// Another node of the cluster.
    Node,
    /// A database.
    Database,
    /// A cache.
    Cache,
    /// A message queue.
    Queue,
    /// A disk or another store of files.
    Storage,
    /// An HTTP interface.
    Api,
    /// Any other service or process.
    Service,
}

/// The result of one run of a check.
///
/// A check may also return a `Result`: `Ok` is healthy, and the text of an error is the detail of
/// an unhealthy finding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub(crate) status: HealthStatus,
    pub(crate) detail: String,
}

impl Finding {
    /// The longest detail, in characters. A longer text is truncated.
    pub const DETAIL_MAX: usize = 200;

    /// A finding with a reason for operators.
    ///
    /// [`HealthStatus::Unknown`] says that the run had no result. Such a run counts neither as
    /// a success nor as a failure.
    #[must_use]
    pub fn new(status: HealthStatus, detail: impl fmt::Display) -> Self {
        let detail = detail.to_string().trim().chars().take(Self::DETAIL_MAX).collect();
        Self { status, detail }
    }

    /// The component works.
    #[must_use]
    pub const fn healthy() -> Self {
        Self { status: HealthStatus::Healthy, detail: String::new() }
    }

    /// The component works with reduced function, or is still starting.
    #[must_use]
    pub fn degraded(detail: impl fmt::Display) -> Self {
        Self::new(HealthStatus::Degraded, detail)
    }

    /// The component does not work.
    #[must_use]
    pub fn unhealthy(detail: impl fmt::Display) -> Self {
        Self::new(HealthStatus::Unhealthy, detail)
    }

    /// The status.
    #[must_use]
    pub const fn status(&self) -> HealthStatus {
        self.status
    }

    /// The reason; empty if there is nothing to say.
    #[must_use]
    pub fn detail(&self) -> &str {
        &self.detail
    }
}

impl<T, E: fmt::Display> From<Result<T, E>> for Finding {
    fn from(result: Result<T, E>) -> Self {
        result.map_or_else(Self::unhealthy, |_| Self::healthy())
    }
}
