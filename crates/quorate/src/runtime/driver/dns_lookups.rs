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
