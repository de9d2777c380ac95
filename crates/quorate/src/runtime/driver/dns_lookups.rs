//! Resolves the host names of seeds and peers for the node.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_machine::NodeInput;
use quorate_tokio::Resolver;

use crate::runtime::inner::Inner;

/// What has been logged about the lookups of host names.
#[derive(Debug, Default)]
pub(super) struct Lookups {
    /// Names without an address at their last lookup.
    unresolved: BTreeSet<String>,
    has_warned_of_seed: bool,
}

/// Looks up a name. The node asks again if there is no address.
pub(super) async fn resolve(
    name: String,
    resolver: Resolver,
    lookups: Arc<Mutex<Lookups>>,
    inner: Arc<Inner>,
) {
    let addresses = match resolver.resolve(&name).await {
        Ok(addresses) => {
            lookups.lock().unresolved.remove(&name);
            let cluster = &inner.config.cluster;
            let may_create = !cluster.join
                && !inner.config.ephemeral.enabled
                && inner.published.status().cluster.is_none();
            if may_create
                && addresses.len() > 1
                && cluster.seeds.contains(&name)
                && !std::mem::replace(&mut lookups.lock().has_warned_of_seed, true)
            {
                tracing::warn!(
                    %name,
                    "each address of this name counts as a seed, so nodes that get different DNS answers could \
                     create two clusters. List each node in `cluster.seeds`, or use peer discovery"
                );
            }
            addresses
        }
        Err(error) => {
            // Log this once until the name has an address again. Containers that start together have no names at
            // first. A node that finds no cluster warns of it later, with the names.
            if lookups.lock().unresolved.insert(name.clone()) {
                let error: &(dyn Error + 'static) = &error;
                tracing::info!(%name, error, "a host name did not resolve; it will be looked up again");
            }
            Vec::new()
        }
    };
    // An error means that the node has stopped.
    let _ = inner.calls.inputs().send(NodeInput::Resolved { name, addresses }.into()).await;
}
