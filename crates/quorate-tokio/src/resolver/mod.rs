//! Resolves host names and DNS SRV names to addresses, with limits on time and concurrency.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{BootClock, Clock as _, Instant};
use tokio::net::lookup_host;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::timeout;

#[cfg(feature = "srv")]
mod srv;

/// A name resolver. Clones share their limits.
///
/// It accepts two forms of names:
///
/// - `host:port`: all IPv4 and IPv6 addresses of the host. The operating system resolves them, so
///   `/etc/hosts` is used, too.
/// - `_service._tcp.domain`: the hosts *and ports* in DNS SRV records, as Kubernetes and Consul
///   publish them. Needs feature `srv`.
///
/// A lookup by the operating system cannot be cancelled and may take a minute. It counts as running
/// until it really ends, so a dead name server blocks at most [`LOOKUPS_MAX`](Self::LOOKUPS_MAX)
/// threads. A late response is cached for the next lookup of the same name: if the first name
/// server is dead, every lookup is slow.
#[derive(Clone)]
pub struct Resolver {
    own: SocketAddr,
    limit: Duration,
    under_way: Arc<Semaphore>,
    late: Arc<Mutex<Late>>,
    #[cfg(feature = "srv")]
    srv: srv::Srv,
}

/// Late answers, and when they arrived.
type Late = BTreeMap<String, (Instant, Vec<SocketAddr>)>;

impl Resolver {
    /// The largest number of concurrent lookups.
    pub const LOOKUPS_MAX: usize = 32;

    /// A resolver for a node with sockets bound to `own`. Addresses that those sockets cannot reach
    /// are left out. For example, the IPv6 address of `localhost` is useless in an IPv4 cluster.
    ///
    /// A node on `[::]` reaches a dual-stack host over IPv4, if it has a route, because that host may listen only there.
    #[must_use]
    pub fn new(own: SocketAddr) -> Self {
        Self {
            own,
            limit: LOOKUP_MAX,
            under_way: Arc::new(Semaphore::new(Self::LOOKUPS_MAX)),
            late: Arc::default(),
            #[cfg(feature = "srv")]
            srv: srv::Srv::system(),
        }
    }

    /// Sets the timeout of a lookup. Default 5 s.
    #[must_use]
    pub const fn within(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// Sends SRV queries to these name servers, by UDP, instead of those in the system's
    /// configuration.
    #[cfg(feature = "srv")]
    #[must_use]
    pub fn name_servers(mut self, servers: &[SocketAddr]) -> Self {
        self.srv = srv::Srv::of(servers);
        self
    }

    /// Whether `name` is a DNS SRV name: `_service._tcp.domain` or `_service._udp.domain`.
    #[must_use]
    pub fn is_srv(name: &str) -> bool {
        let Some(rest) = name.strip_prefix('_') else { return false };
        let Some((service, rest)) = rest.split_once('.') else { return false };
        let domain = rest.strip_prefix("_tcp.").or_else(|| rest.strip_prefix("_udp."));
        !service.is_empty()
            && domain.is_some_and(|domain| !domain.is_empty())
            && !name.contains(':')
    }

    /// Whether this build can resolve DNS SRV names.
    #[must_use]
    pub const fn knows_srv() -> bool {
        cfg!(feature = "srv")
    }

    /// All addresses of `name`, without duplicates.
    ///
    /// # Errors
    ///
    /// [`ResolveError`]. Try again later.
    ///
    /// # Cancel safety
    ///
    /// Safe: only the answer is lost. A lookup by the operating system continues in the background.
    pub async fn resolve(&self, name: &str) -> Result<Vec<SocketAddr>, ResolveError> {
        let mut addresses = match name.parse() {
            // An address needs no lookup, so a hanging name server cannot delay it.
            Ok(address) => vec![address],
            Err(_) => self.ask(name).await?,
        };
        addresses.retain(|to| self.own.is_ipv6() || to.is_ipv4());
        if self.own.ip() == Ipv6Addr::UNSPECIFIED
            && !Self::is_srv(name)
            && addresses.iter().any(|to| to.is_ipv4() && has_route(*to))
        {
            addresses.retain(SocketAddr::is_ipv4);
        }
        addresses.sort_unstable();
        addresses.dedup();
        if addresses.is_empty() { Err(ResolveError::NoAddress) } else { Ok(addresses) }
    }

    async fn ask(&self, name: &str) -> Result<Vec<SocketAddr>, ResolveError> {
        let late = self.late.lock().remove(name);
        if let Some((at, found)) = late
            && BootClock.now().since(at) < LATE_MAX
        {
            return Ok(found);
        }
        let permit = Arc::clone(&self.under_way).try_acquire_owned();
        let permit = permit.map_err(|_| ResolveError::Busy)?;
        let found = timeout(self.limit, self.look_up(name, permit)).await;
        found.map_err(|_| ResolveError::TimedOut { limit: self.limit })?
    }

    async fn look_up(
        &self,
        name: &str,
        permit: OwnedSemaphorePermit,
    ) -> Result<Vec<SocketAddr>, ResolveError> {
        if Self::is_srv(name) {
            let _permit = permit;
            return self.look_up_srv(name).await;
        }
        let host = name.to_owned();
        let late = Arc::clone(&self.late);
        let (answer, answered) = oneshot::channel();
        // The task holds the permit until the operating system answers.
        tokio::spawn(async move {
            let _permit = permit;
            let found = lookup_host(&host).await.map(Vec::from_iter);
            if let Err(Ok(found)) = answer.send(found) {
                let mut late = late.lock();
                if late.len() >= Self::LOOKUPS_MAX {
                    late.clear();
                }
                late.insert(host, (BootClock.now(), found));
            }
        });
        // An error means that the runtime is shutting down.
        let found = answered.await.unwrap_or_else(|error| Err(io::Error::other(error)));
        found.map_err(ResolveError::Failed)
    }

    #[cfg(feature = "srv")]
    async fn look_up_srv(&self, name: &str) -> Result<Vec<SocketAddr>, ResolveError> {
        self.srv.look_up(name).await
    }

    #[cfg(not(feature = "srv"))]
    #[expect(clippy::unused_async, reason = "one signature for both builds")]
    async fn look_up_srv(&self, _: &str) -> Result<Vec<SocketAddr>, ResolveError> {
        Err(ResolveError::NoSrv)
    }
}

/// Asks the kernel for a route to an IPv4 address. This sends nothing.
fn has_route(to: SocketAddr) -> bool {
    UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|socket| socket.connect(to)).is_ok()
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { own, limit, .. } = self;
        f.debug_struct("Resolver").field("own", own).field("limit", limit).finish_non_exhaustive()
    }
}

/// Why a name was not resolved.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ResolveError {
    /// Too many lookups are running, because the name server does not answer.
    #[error("32 lookups are already running: the name server is not responding")]
    Busy,
    /// The name server did not answer in time.
    #[error("the name server did not respond within {limit:?}")]
    TimedOut {
        /// The time limit.
        limit: Duration,
    },
    /// The name exists, but this node cannot reach any of its addresses.
    #[error("the name has no address, or only IPv6 addresses while this node uses IPv4")]
    NoAddress,
    /// The name server returned an error.
    #[error("the name cannot be resolved")]
    Failed(#[source] io::Error),
    /// This build cannot query SRV records.
    #[error("DNS SRV names need the feature `srv`: build with it, or use host:port")]
    NoSrv,
}

/// How long a late answer is valid.
const LATE_MAX: Duration = Duration::from_secs(60);

/// The default time limit of a lookup.
const LOOKUP_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn srv_names_are_recognised() {
        for name in ["_quorate._tcp.example.org", "_q._udp.x", "_a._tcp.shop.svc.cluster.local"] {
            assert!(Resolver::is_srv(name), "{name}");
        }
        for name in ["example.org:7946", "_tcp.example.org", "_q._tcp.", "_._tcp.x", "_q._tcp.x:1"]
        {
            assert!(!Resolver::is_srv(name), "{name}");
        }
    }
}
