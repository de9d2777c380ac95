//! A check with its settings.

use std::any::type_name;
use std::fmt;
use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::BoxFuture;

use super::command::Command;
use super::disk_space::DiskCheck;
use super::servers::{Server, ServerCheck};
use super::{Recovery, command, servers};
use crate::settings::Settings;
use crate::status::{ComponentType, Finding};

/// Examines a component. Implement it for a custom check that needs state; otherwise pass a closure to
/// [`Check::call`]. [`check_checker`](super::check_checker) tests an implementation.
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
/// By default a check runs every 10 s and may take 2 s. Its component is unhealthy after 3 failures
/// in a row, and healthy after 2 successes.
#[must_use = "add it to a `Health`"]
pub struct Check {
    pub(super) name: Arc<str>,
    pub(super) settings: Settings,
    pub(super) checker: Arc<dyn Checker>,
    pub(super) recovery: Option<Recovery>,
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
        Self { name: name.into(), settings, checker: Arc::new(checker), recovery: None }
    }

    /// Calls a closure, for example with a client that knows the credentials. The future returns a
    /// `Result` or a [`Finding`].
    ///
    /// **Any `Ok` is healthy, whatever it contains**, so flatten the nested result of a `timeout` or of `spawn_blocking`.
    /// The log warns if `Ok` contains a `Result`, a `Finding` or a `bool`.
    pub fn call<F, R>(name: impl Into<Arc<str>>, kind: ComponentType, check: F) -> Self
    where
        F: Fn() -> R + Send + Sync + 'static,
        R: Future<Output: Into<Finding>> + Send + 'static,
    {
        let name = name.into();
        if can_hide_failure::<R::Output>() {
            tracing::warn!(
                component = %name,
                returns = type_name::<R::Output>(),
                "this check is healthy whatever its `Ok` contains: return a `Finding`, or `Err` for each failure"
            );
        }
        Self::new(name, kind, check)
    }

    /// Connects to `address` (`host:port`), and closes the connection. Not for MariaDB and MySQL,
    /// which block a host after 100 such connections: use [`mariadb`](Self::mariadb).
    pub fn tcp(name: impl Into<Arc<str>>, address: impl Into<String>) -> Self {
        Self::server(name, ComponentType::Service, Server::Tcp, address)
    }

    /// Requests `url`, which begins with `http://`. The statuses 200 to 399 are healthy. For HTTPS
    /// use [`call`](Self::call) with an HTTP client.
    pub fn http(name: impl Into<Arc<str>>, url: impl Into<String>) -> Self {
        Self::new(name, ComponentType::Api, servers::http(&url.into()))
    }

    /// Runs a command with `sh -c`. Its exit code tells the status: 0 healthy, 1 degraded, 2
    /// unhealthy, 3 unknown, as for Nagios plugins. A command that cannot run is unknown, too. Its first line
    /// is shown as the reason.
    pub fn exec(name: impl Into<Arc<str>>, command: impl Into<String>) -> Self {
        let command = Command::new(command.into());
        Self::call(name, ComponentType::Service, move || command::check(command.clone()))
    }

    /// Checks the free space below `path`. Set the limit with [`DiskCheck::free_at_least`].
    pub fn disk(name: impl Into<Arc<str>>, path: impl Into<PathBuf>) -> DiskCheck {
        DiskCheck::new(name.into(), path.into())
    }

    /// Begins a session with the PostgreSQL server at `address` (`host:port`).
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
    /// unhealthy or unknown.
    pub const fn critical(mut self) -> Self {
        self.settings.critical = true;
        self
    }

    /// The process must be restarted while the component is unhealthy. This includes
    /// [`critical`](Self::critical). Use it only for problems that a restart of this process
    /// repairs, such as a deadlock.
    pub const fn alive(mut self) -> Self {
        self.settings.critical = true;
        self.settings.alive = true;
        self
    }

    /// The time between the starts of two runs, at least 10 ms. Default 10 s.
    pub const fn every(mut self, interval: Duration) -> Self {
        self.settings.interval = interval;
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
    /// after each time. The check shows whether the recovery helped. A new component has 30 s to start.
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

    /// The name of the component.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }
}

/// Whether `T` is a `Result` whose `Ok` can itself describe a failure. Released programs may return any type there, so no
/// trait bound can rule that out.
fn can_hide_failure<T>() -> bool {
    let Some((result, contents)) = type_name::<T>().split_once('<') else { return false };
    let ok = contents.split(['<', ',']).next().unwrap_or_default();
    [result, type_name::<Finding>(), type_name::<bool>()].contains(&ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_inside_of_ok_is_noticed() {
        assert!(can_hide_failure::<Result<std::io::Result<()>, String>>());
        assert!(can_hide_failure::<Result<Finding, String>>());
        assert!(can_hide_failure::<Result<bool, String>>());
        assert!(!can_hide_failure::<Result<Vec<bool>, String>>());
        assert!(!can_hide_failure::<Finding>());
    }
}
