//! Renews a Lease with one request.
//!
//! An update must name the version that it replaces, so a holder could send only one per round trip. A patch tests the
//! holder's token instead, and any number of them can be in flight.

use k8s_openapi::api::coordination::v1::Lease;
use quorate_core::{FencingToken, Unanswered};

use crate::api::Api;
use crate::objects::{self, holder, renewal_patch};

/// Renews the Lease `name`. Returns whether `token` holds it.
pub(crate) async fn renew(api: &Api, name: &str, token: FencingToken) -> Result<bool, Unanswered> {
    if api.patch::<Lease>(name, &renewal_patch(token)).await? {
        return Ok(true);
    }
    // Only a read can tell whether the lock is lost.
    update(api, name, token).await
}

/// Renews with a read and a conditional write.
async fn update(api: &Api, name: &str, token: FencingToken) -> Result<bool, Unanswered> {
    let Some(mut lease) = own_lease(api, name, token).await? else { return Ok(false) };
    let read = lease.metadata.resource_version.clone();
    objects::renew(&mut lease);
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
