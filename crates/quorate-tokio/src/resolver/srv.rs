//! Resolves DNS SRV records, which name hosts with their ports.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{
    ConnectionConfig, LookupIpStrategy, NameServerConfig, ResolverConfig,
};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::RData;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::ResolveError;

/// Queries SRV records and caches them for their TTL.
#[derive(Clone)]
pub(super) struct Srv {
    /// Empty: the name servers of the system.
    servers: Arc<[SocketAddr]>,
    /// The resolver of the last successful lookup, with its cache. After a failure the next lookup
    /// reads `resolv.conf` again, because the machine may have moved to another network.
    working: Arc<Mutex<Option<TokioResolver>>>,
}

impl Srv {
    /// Uses the name servers of the system.
    pub(super) fn system() -> Self {
        Self::of(&[])
    }

    /// Uses these name servers.
    pub(super) fn of(servers: &[SocketAddr]) -> Self {
        Self { servers: servers.into(), working: Arc::default() }
    }

    fn build(&self) -> Result<TokioResolver, ResolveError> {
        let mut builder = if self.servers.is_empty() {
            TokioResolver::builder_tokio().map_err(failed)?
        } else {
            let servers = self.servers.iter().map(|server| {
                let mut connection = ConnectionConfig::udp();
                connection.port = server.port();
                NameServerConfig::new(server.ip(), true, vec![connection])
            });
            let config = ResolverConfig::from_parts(None, Vec::new(), servers.collect());
            TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
        };
        let options = builder.options_mut();
        options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
        // The name of a new node may appear a moment later, but name servers allow negative caching
        // for up to a day.
        options.negative_max_ttl = Some(MISSING_MAX);
        builder.build().map_err(failed)
    }

    /// The addresses of all hosts in the records of `name`, each with its port. A host that cannot
    /// be resolved is left out. If none can be resolved, returns an error.
    pub(super) async fn look_up(&self, name: &str) -> Result<Vec<SocketAddr>, ResolveError> {
        // A lookup that fails or is cancelled does not return its resolver.
        let working = self.working.lock().take();
        let resolver = working.map_or_else(|| self.build(), Ok)?;
        let found = hosts(&resolver, name).await?;
        *self.working.lock() = Some(resolver);
        Ok(found)
    }
}

async fn hosts(resolver: &TokioResolver, name: &str) -> Result<Vec<SocketAddr>, ResolveError> {
    let records = resolver.srv_lookup(name).await.map_err(failed)?;
    let mut asked = JoinSet::new();
    for record in records.answers().iter().take(HOSTS_MAX) {
        let RData::SRV(host) = &record.data else { continue };
        let resolver = resolver.clone();
        let target = host.target.clone();
        let port = host.port;
        asked.spawn(async move {
            let found = resolver.lookup_ip(target).await?;
            Ok::<_, hickory_resolver::net::NetError>(
                found.iter().map(|ip| SocketAddr::new(ip, port)).collect::<Vec<_>>(),
            )
        });
    }
    let mut addresses = Vec::new();
    let mut error = None;
    while let Some(answer) = asked.join_next().await {
        match answer {
            Ok(Ok(found)) => addresses.extend(found),
            Ok(Err(why)) => error = Some(failed(why)),
            Err(why) => error = Some(failed(why)),
        }
    }
    match error {
        Some(error) if addresses.is_empty() => Err(error),
        _ => Ok(addresses),
    }
}

fn failed(error: impl ToString) -> ResolveError {
    ResolveError::Failed(io::Error::other(error.to_string()))
}

/// The largest number of hosts that are resolved per name.
const HOSTS_MAX: usize = 32;

/// How long a missing name is remembered.
const MISSING_MAX: Duration = Duration::from_secs(1);
