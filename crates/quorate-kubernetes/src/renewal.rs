//! [`Renewer`]: renews a Lease with one request.
//!
//! An update must name the version that it replaces, so a holder could send only one per round trip. A patch tests the
//! holder's token instead, and any number of them can be in flight.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use parking_lot::Mutex;
use quorate_core::{BootClock, Clock as _, FencingToken, Instant, Unanswered};

use crate::api::{Api, Patched};
use crate::objects::{holder, renew, renewal_patch};

#[derive(Default)]
pub(crate) struct Renewer {
    /// When to try a patch again after one was forbidden, as it is by the role that releases up to 0.1.1 shipped.
    patch_from: Mutex<Instant>,
}

impl Renewer {
    /// Renews the Lease `name`. Returns whether `token` holds it.
    pub(crate) async fn renew(
        &self,
        api: &Api,
        name: &str,
        token: FencingToken,
    ) -> Result<bool, Unanswered> {
        if BootClock.now() < *self.patch_from.lock() {
            return update(api, name, token).await;
        }
        match api.patch::<Lease>(name, &renewal_patch(token)).await? {
            Patched::Yes => Ok(true),
            // Only a read can tell whether the lock is lost.
            Patched::No => update(api, name, token).await,
            Patched::Forbidden => {
                let is_held = update(api, name, token).await?;
                self.pause_patches();
                Ok(is_held)
            }
        }
    }

    fn pause_patches(&self) {
        let now = BootClock.now();
        let mut patch_from = self.patch_from.lock();
        if *patch_from <= now {
            *patch_from = now + PATCH_PAUSE;
            tracing::warn!(
                "this service account may not patch Leases, so its locks tolerate less latency: grant the permissions \
                 in `quorate_kubernetes::RBAC`"
            );
        }
    }
}

/// Renews with a read and a conditional write.
async fn update(api: &Api, name: &str, token: FencingToken) -> Result<bool, Unanswered> {
    let Some(mut lease) = own_lease(api, name, token).await? else { return Ok(false) };
    let read = lease.metadata.resource_version.clone();
    renew(&mut lease);
    if api.put(&lease).await?.is_some() {
        return Ok(true);
    }
    // Any newer version restarts the TTL, so another renewal that came first counts for this one too.
    match own_lease(api, name, token).await? {
        Some(lease) if lease.metadata.resource_version == read => Err(Unanswered::Unknown(
            "Kubernetes has reported a conflict for an unchanged Lease".to_owned(),
        )),
        lease => Ok(lease.is_some()),
    }
}

/// The Lease `name`, if `token` is its holder.
pub(crate) async fn own_lease(
    api: &Api,
    name: &str,
    token: FencingToken,
) -> Result<Option<Lease>, Unanswered> {
    let lease = api.get::<Lease>(name).await?;
    Ok(lease.filter(|lease| holder(lease).is_some_and(|(_, held)| held == token)))
}

const PATCH_PAUSE: Duration = Duration::from_secs(600);
