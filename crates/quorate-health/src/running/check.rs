//! A check with its settings.

use std::fmt;
use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::BoxFuture;

use super::command::{Command, ExitCodes};
use super::disk_space::DiskCheck;
use super::servers::{Server, ServerCheck};
use super::{CheckResult, Recovery, command, servers};
use crate::settings::Settings;
use crate::status::{ComponentType, Finding};

/// Examines a component. Implement it for a custom check that needs state; otherwise pass a closure to
/// [`Check::from_fn`]. [`check_checker`](super::check_checker) tests an implementation.
pub trait Checker: Send + Sync + 'static {
    /// Examines the component once. The finding is healthy while the component works, and only then: an outage shows
    /// in every check until it is over. A cached finding must not be older than 30 s.
    ///
    /// Neither this method nor its future may block the thread. The future is dropped at any of its awaits when the
    /// check times out, which must not affect later checks.
    fn check(&self) -> BoxFuture<'_, Finding>;
}

impl<F, R> Checker for F
where
    F: Fn() -> R + Send + Sync + 'static,
    R: Future<Output: Into<Finding>> + Send + 'static,
{
    fn check(&self) -> BoxFuture<'_, Finding> {
        let run = self();
        Box::pin(async { run.await.into() })
    }
}

/// A named check of a component. [`Health::add`](super::Health::add) starts it.
///
/// By default a check runs every 10 s, or every second if it is critical, and may take 2 s. Its component is unhealthy
/// after 3 failures in a row, and healthy after 2 successes.
#[must_use = "add it to a `Health`"]
pub struct Check {
    pub(super) name: Arc<str>,
    pub(super) settings: Settings,
    pub(super) checker: Arc<dyn Checker>,
    pub(super) recovery: Option<Recovery>,
    has_own_interval: bool,
}

impl fmt::Debug for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Check");
        debug.field("name", &self.name).field("settings", &self.settings).finish_non_exhaustive()
    }
}

impl Check {
    /// A check that runs a custom [`Checker`].
    pub fn new(name: impl Into<Arc<str>>, kind: ComponentType, checker: impl Checker) -> Self {
        let settings = Settings::new(kind);
        Self {
            name: name.into(),
            settings,
            checker: Arc::new(checker),
            recovery: None,
            has_own_interval: false,
        }
    }

    /// Calls a closure, for example with a client that knows the credentials. The future returns a `Result<(), E>` or a
    /// [`Finding`].
    pub fn from_fn<F, R>(name: impl Into<Arc<str>>, kind: ComponentType, check: F) -> Self
    where
        F: Fn() -> R + Send + Sync + 'static,
        R: Future<Output: CheckResult> + Send + 'static,
    {
        Self::new(name, kind, check)
    }

    /// Connects to `address` (`host:port`), and closes the connection. Not for MariaDB and MySQL,
    /// which block a host after 100 such connections: use [`mariadb`](Self::mariadb).
    pub fn tcp(name: impl Into<Arc<str>>, address: impl Into<String>) -> Self {
        Self::server(name, ComponentType::Service, Server::Tcp, address)
    }

    /// Requests `url`, which begins with `http://`. The statuses 200 to 399 are healthy. For HTTPS
    /// use [`from_fn`](Self::from_fn) with an HTTP client.
    pub fn http(name: impl Into<Arc<str>>, url: impl Into<String>) -> Self {
        Self::new(name, ComponentType::Api, servers::http(&url.into()))
    }

    /// Runs a command with `sh`. Any exit code other than 0 is a failure. Its first line is shown as the reason.
    pub fn command(name: impl Into<Arc<str>>, command: impl Into<String>) -> Self {
        Self::shell(name, command.into(), ExitCodes::Plain)
    }

    /// Runs a Nagios plugin with `sh`: 0 is healthy, 1 degraded, 3 unknown, and any other exit code a failure.
    pub fn nagios(name: impl Into<Arc<str>>, command: impl Into<String>) -> Self {
        Self::shell(name, command.into(), ExitCodes::Nagios)
    }

    fn shell(name: impl Into<Arc<str>>, command: String, codes: ExitCodes) -> Self {
        let command = Command::new(command);
        Self::new(name, ComponentType::Service, move || command::check(command.clone(), codes))
    }

    /// Checks the free space below `path`. Set the limit with [`DiskCheck::free_at_least`].
    pub fn disk(name: impl Into<Arc<str>>, path: impl Into<PathBuf>) -> DiskCheck {
        DiskCheck::new(name.into(), path.into())
    }

    /// Begins a session with the PostgreSQL server at `address` (`host:port`). It asks for the user `postgres`, so it
    /// may pass while only the superuser slots are free. Check the database itself rather than a pooler, which can ask
    /// for a password while the database is down.
    pub fn postgres(name: impl Into<Arc<str>>, address: impl Into<String>) -> Self {
        Self::server(name, ComponentType::Database, Server::Postgres, address)
    }

    /// Begins a session with the MariaDB or MySQL server at `address` (`host:port`).
    pub fn mariadb(name: impl Into<Arc<str>>, address: impl Into<String>) -> Self {
        Self::server(name, ComponentType::Database, Server::MariaDb, address)
    }

    /// Sends `PING` to the Redis server at `address` (`host:port`).
    pub fn redis(name: impl Into<Arc<str>>, address: impl Into<String>) -> Self {
        Self::server(name, ComponentType::Cache, Server::Redis, address)
    }

    /// Begins a connection with the RabbitMQ server at `address` (`host:port`).
    pub fn rabbitmq(name: impl Into<Arc<str>>, address: impl Into<String>) -> Self {
        Self::server(name, ComponentType::Queue, Server::RabbitMq, address)
    }

    /// Reads the greeting of the NATS server at `address` (`host:port`).
    pub fn nats(name: impl Into<Arc<str>>, address: impl Into<String>) -> Self {
        Self::server(name, ComponentType::Queue, Server::Nats, address)
    }

    fn server(
        name: impl Into<Arc<str>>,
        kind: ComponentType,
        server: Server,
        address: impl Into<String>,
    ) -> Self {
        Self::new(name, kind, ServerCheck::new(server, address.into()))
    }

    /// The service cannot work without the component: it gets no traffic while the component is
    /// unhealthy or unknown. Such a check runs every second by default.
    pub const fn critical(mut self) -> Self {
        self.settings.critical = true;
        with_critical_interval(self, CRITICAL_INTERVAL)
    }

    /// The process must be restarted while the component is unhealthy. This includes
    /// [`critical`](Self::critical). Use it only for problems that a restart of this process
    /// repairs, such as a deadlock.
    pub const fn alive(mut self) -> Self {
        self.settings.alive = true;
        self.critical()
    }

    /// The component runs only on the primary, so it is checked only while this node has that role. Each time, it has
    /// its [`start_period`](Self::start_period).
    pub const fn primary_only(mut self) -> Self {
        self.settings.primary_only = true;
        self
    }

    /// How long a component that is [`alive`](Self::alive) or [`primary_only`](Self::primary_only) may take to become
    /// healthy. Failures don't count until then. Default 30 s.
    pub const fn start_period(mut self, period: Duration) -> Self {
        self.settings.start_period = period;
        self
    }

    /// The time between the starts of two runs, at least 10 ms. Default 10 s, or 1 s for a critical check. If a node
    /// sets a longer `failover.health_check_interval`, its critical checks follow that.
    pub const fn every(mut self, interval: Duration) -> Self {
        self.settings.interval = interval;
        self.settings.is_interval_implied = false;
        self.has_own_interval = true;
        self
    }

    /// How long a run may take. A longer one is stopped and counts as a failure. Default 2 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.settings.timeout = timeout;
        self
    }

    /// The number of failures in a row that make the component unhealthy. Default 3.
    pub const fn unhealthy_after(mut self, failures: u32) -> Self {
        self.settings.unhealthy_after = failures;
        self
    }

    /// The number of successes in a row that make the component healthy. Default 2.
    pub const fn healthy_after(mut self, successes: u32) -> Self {
        self.settings.healthy_after = successes;
        self
    }

    /// Repairs the component when it becomes unhealthy: at most 3 times in 10 minutes, with a pause
    /// after each time. The check shows whether the recovery helped. A new component has 30 s to start. The limit
    /// starts over with the process, so a recovery that reboots the machine can do so endlessly.
    pub fn recover(mut self, recovery: Recovery) -> Self {
        self.settings.recovers = true;
        self.settings.recovery = recovery.shared();
        self.recovery = Some(recovery);
        self
    }

    /// The same check, which repairs nothing.
    pub fn without_recovery(mut self) -> Self {
        self.settings.recovers = false;
        self.settings.recovery = None;
        self.recovery = None;
        self
    }

    /// How the component is checked.
    #[must_use]
    pub const fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The name of the component.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }
}

/// Traffic and the primary role depend on a critical check, so its failure must show within seconds.
const CRITICAL_INTERVAL: Duration = Duration::from_secs(1);

/// Raises the interval of a critical check that has none of its own to that of failover.
pub fn with_failover_interval(check: Check, interval: Duration) -> Check {
    with_critical_interval(check, interval.max(CRITICAL_INTERVAL))
}

const fn with_critical_interval(mut check: Check, interval: Duration) -> Check {
    if check.settings.critical && !check.has_own_interval {
        check.settings.interval = interval;
        check.settings.is_interval_implied = true;
    }
    check
}
