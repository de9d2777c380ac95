//! Connects to the external store at `store.url`, and plugs it into the node.

use std::sync::Arc;

use quorate::config::StoreUse;
use quorate::parts::{LockMaster, LockService, MemoryLocks, Registry};
use quorate::{Config, NodeBuilder};

/// What the node's builder is needed for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Start,
    /// `--check-config`, which may run on a machine other than the node's.
    Check,
}

/// Plugs in the parts of `store.uses`. It does not wait for the store, because a node must be able to start
/// while the store is down.
pub(crate) async fn plug_in(
    mut node: NodeBuilder,
    purpose: Purpose,
) -> Result<NodeBuilder, String> {
    let Config { store, cluster, node: own, .. } = node.config().clone();
    if store.uses.is_empty() {
        return Ok(node);
    }
    let url = store.url.ok_or("store.uses needs a store: set store.url")?;
    let service =
        connect(url.reveal(), purpose).await.map_err(|why| format!("store.url: {why}"))?;
    if store.uses.contains(&StoreUse::Peers) {
        node = node.peers(Registry::new(service.clone(), &cluster.name));
    }
    if store.uses.contains(&StoreUse::Leader) {
        let me =
            own.id.ok_or("`leader` in store.uses needs a fixed name for this node: set node.id")?;
        if cluster.witness || cluster.observer {
            return Err(
                "a witness or observer cannot lead: remove `leader` from its store.uses".into()
            );
        }
        node = node.master(LockMaster::new(service.clone(), &cluster.name, me));
    }
    if store.uses.contains(&StoreUse::Failover) {
        node = node.failover_over(service);
    }
    Ok(node)
}

/// Connects to the store at `url`. Errors never include the URL, because it may contain a password.
async fn connect(url: &str, purpose: Purpose) -> Result<Arc<dyn LockService>, String> {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let feature = match scheme.to_ascii_lowercase().as_str() {
        "postgres" | "postgresql" => "postgres",
        "etcd" => "etcd",
        "kubernetes" => "kubernetes",
        _ => return Err("it must begin with postgresql://, etcd:// or kubernetes://".to_owned()),
    };
    match feature {
        #[cfg(feature = "postgres")]
        "postgres" => shared(quorate_postgres::PostgresLocks::from_url(url)),
        "etcd" | "kubernetes" if rest.contains('@') => {
            Err(format!("a URL of {feature} takes no user or password"))
        }
        #[cfg(feature = "etcd")]
        "etcd" => etcd(rest),
        // Its client needs the credentials of a pod, and a check never calls the store.
        "kubernetes" if cfg!(feature = "kubernetes") && purpose == Purpose::Check => {
            Ok(Arc::new(MemoryLocks::new()))
        }
        #[cfg(feature = "kubernetes")]
        "kubernetes" => shared(match rest.trim_end_matches('/') {
            "" => quorate_kubernetes::KubernetesLocks::connect().await,
            namespace => quorate_kubernetes::KubernetesLocks::connect_in(namespace).await,
        }),
        _ => Err(format!(
            "this quorated was built without that store: build it with `--features {feature}`"
        )),
    }
}

/// Connects to `HOST:PORT,..[?cacert=FILE[&cert=FILE&key=FILE]]`. The options have the names of `etcdctl`'s flags.
#[cfg(feature = "etcd")]
fn etcd(url: &str) -> Result<Arc<dyn LockService>, String> {
    use std::collections::BTreeMap;

    use quorate_etcd::{EtcdLocks, EtcdTls};

    let (servers, query) = url.split_once('?').unwrap_or((url, ""));
    let urls = |scheme: &'static str| {
        let servers = servers.trim_end_matches('/').split(',');
        servers.map(move |server| format!("{scheme}://{}", server.trim()))
    };
    let options =
        query.split_terminator('&').map(|option| option.split_once('=').unwrap_or_default());
    let sorted = Vec::from_iter(BTreeMap::from_iter(options));
    let tls = match sorted[..] {
        [] => return shared(EtcdLocks::connect(urls("http"))),
        [("cacert", ca)] => EtcdTls::new(ca),
        [("cacert", ca), ("cert", certificate), ("key", key)] => {
            EtcdTls::new(ca).with_client_certificate(certificate, key)
        }
        _ => {
            return Err(
                "for TLS, append `?cacert=FILE` or `?cacert=FILE&cert=FILE&key=FILE`".to_owned()
            );
        }
    };
    shared(EtcdLocks::connect_tls(urls("https"), &tls))
}

#[cfg(any(feature = "etcd", feature = "kubernetes", feature = "postgres"))]
fn shared(
    service: Result<impl LockService + 'static, quorate::errors::Unanswered>,
) -> Result<Arc<dyn LockService>, String> {
    Ok(Arc::new(service.map_err(|error| error.to_string())?))
}
