//! The settings of a component.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::recovery_limit::START_MIN;
use crate::status::ComponentType;

/// How a component is checked, and how its status affects the service.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Settings {
    /// The kind of the component.
    pub kind: ComponentType,
    /// The service cannot work without the component. Default `false`.
    pub critical: bool,
    /// The process must be restarted while the component is unhealthy. Default `false`.
    pub alive: bool,
    /// The time between the starts of two runs, changed at random by up to 10 %, so that the nodes
    /// of a cluster do not check a server at the same moment. Default 10 s, at least 10 ms.
    pub interval: Duration,
    /// How long a run may take. A longer one is a failure. Default 2 s.
    pub timeout: Duration,
    /// The component is unhealthy after this number of failures in a row. Default 3.
    pub unhealthy_after: u32,
    /// The component is healthy after this number of successes in a row. Default 2.
    pub healthy_after: u32,
    /// Whether there is a recovery for the component. Default `false`.
    pub recovers: bool,
    /// What the recovery runs. Components with the same text share their recovery: it runs once for all of them.
    /// Default `None`: the component has a recovery of its own.
    pub recovery: Option<Arc<str>>,
    /// The component runs only while this node is the primary. Default `false`.
    pub primary_only: bool,
    /// How long a component that is `alive` or `primary_only` may take to start. Default 30 s.
    pub start_period: Duration,
    /// The interval is the default of a critical check, so a short one doesn't ask for an early repair.
    pub(crate) is_interval_implied: bool,
}

impl fmt::Debug for Settings {
    /// Omits `recovery`, because a command may contain a password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings")
            .field("kind", &self.kind)
            .field("critical", &self.critical)
            .field("alive", &self.alive)
            .field("interval", &self.interval)
            .field("timeout", &self.timeout)
            .field("unhealthy_after", &self.unhealthy_after)
            .field("healthy_after", &self.healthy_after)
            .field("recovers", &self.recovers)
            .field("primary_only", &self.primary_only)
            .field("start_period", &self.start_period)
            .finish_non_exhaustive()
    }
}

impl Settings {
    /// The default settings for a component of this kind.
    #[must_use]
    pub const fn new(kind: ComponentType) -> Self {
        Self {
            kind,
            critical: false,
            alive: false,
            interval: Duration::from_secs(10),
            timeout: Duration::from_secs(2),
            unhealthy_after: 3,
            healthy_after: 2,
            recovers: false,
            recovery: None,
            primary_only: false,
            start_period: START_MIN,
            is_interval_implied: false,
        }
    }

    /// The interval, but not so short that checks would use a whole core.
    pub(crate) fn interval(&self) -> Duration {
        self.interval.clamp(INTERVAL_MIN, INTERVAL_MAX)
    }

    /// How long a status stays valid without a new result. A run that ends by its timeout never
    /// reaches this limit.
    pub(crate) fn valid_for(&self) -> Duration {
        self.interval().max(self.timeout).saturating_mul(INTERVALS_WITHOUT_RESULT)
    }
}

const INTERVAL_MIN: Duration = Duration::from_millis(10);

/// A century, which keeps the arithmetic from overflowing.
const INTERVAL_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);

/// After three intervals without a result the status of a component is unknown.
const INTERVALS_WITHOUT_RESULT: u32 = 3;
