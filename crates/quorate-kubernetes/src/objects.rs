//! How locks and records look as Kubernetes objects.

use std::fmt::Write as _;
use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::{Resource, ResourceExt as _};
use quorate_core::{FencingToken, Unanswered, entropy, millis, since_1970};
use serde_json::json;

/// Selects the objects of this crate.
pub(crate) const SELECTOR: &str = "app.kubernetes.io/managed-by=quorate";

/// The Lease that counts fencing tokens. No encoded name contains a dot.
pub(crate) const COUNTER: &str = "quorate.tokens";

/// The annotations: a holder's token or the last token issued, the TTL, a number that each renewal changes,
/// a record's version.
pub(crate) const TOKEN: &str = "quorate-token";
const TTL_MS: &str = "quorate-ttl-ms";
const RENEWALS: &str = "quorate-renewals";
pub(crate) const VERSION: &str = "quorate-version";

const VALUE: &str = "value";

/// The longest name of a Lease or a `ConfigMap`.
const NAME_MAX: usize = 253;

/// Encodes a name or a prefix. Different names stay different, and prefixes stay prefixes.
pub(crate) fn encode(name: &str) -> String {
    let mut encoded = "quorate-".to_owned();
    for byte in name.bytes() {
        if byte.is_ascii_lowercase() || byte.is_ascii_digit() {
            encoded.push(byte.into());
        } else {
            // Writing to a string cannot fail.
            let _ = write!(encoded, "-{byte:02x}");
        }
    }
    encoded
}

/// The name of the object for a lock or a record.
pub(crate) fn object_name(name: &str) -> Result<String, Unanswered> {
    let encoded = encode(name);
    if name.is_empty() || encoded.len() > NAME_MAX {
        return Err(Unanswered::Refused(format!(
            "the name {name:?} is empty or too long for Kubernetes: it has {} characters when encoded, and at most \
             {NAME_MAX} are allowed",
            encoded.len()
        )));
    }
    Ok(encoded)
}

/// An object that does not exist yet.
pub(crate) fn blank<K: Resource + Default>(name: &str) -> K {
    let mut object = K::default();
    object.meta_mut().name = Some(name.to_owned());
    object
        .labels_mut()
        .extend(SELECTOR.split_once('=').map(|(key, value)| (key.into(), value.into())));
    object
}

/// The number in an annotation; 0 if there is none.
pub(crate) fn number(object: &impl Resource, key: &str) -> u64 {
    object.annotations().get(key).and_then(|text| text.parse().ok()).unwrap_or(0)
}

pub(crate) fn set_number(object: &mut impl Resource, key: &str, number: u64) {
    object.annotations_mut().insert(key.to_owned(), number.to_string());
}

/// The owner and token that a Lease names, whether or not it has expired.
pub(crate) fn holder(lease: &Lease) -> Option<(&str, FencingToken)> {
    let owner = lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref());
    let token = number(lease, TOKEN);
    (token > 0).then(|| (owner.unwrap_or_default(), FencingToken(token)))
}

pub(crate) fn ttl(lease: &Lease) -> Duration {
    Duration::from_millis(number(lease, TTL_MS))
}

pub(crate) fn grant(lease: &mut Lease, owner: &str, token: FencingToken, ttl: Duration) {
    set_number(lease, TOKEN, token.0);
    set_number(lease, TTL_MS, millis(ttl));
    // Only the owner matters here. The rest is for people who read the Lease.
    lease.spec = Some(LeaseSpec {
        holder_identity: Some(owner.to_owned()),
        lease_duration_seconds: Some(
            millis(ttl).div_ceil(1_000).max(1).try_into().unwrap_or(i32::MAX),
        ),
        acquire_time: now(),
        renew_time: now(),
        ..LeaseSpec::default()
    });
}

/// The API server skips an update that changes nothing, and a wall clock may stand still, so this also counts.
pub(crate) fn renew(lease: &mut Lease) {
    set_number(lease, RENEWALS, number(lease, RENEWALS).wrapping_add(1));
    lease.spec.get_or_insert_default().renew_time = now();
}

/// The same as a JSON patch, which applies only while `token` holds the Lease.
pub(crate) fn renewal_patch(token: FencingToken) -> serde_json::Value {
    let annotation = |key| format!("/metadata/annotations/{key}");
    json!([
        { "op": "test", "path": annotation(TOKEN), "value": token.to_string() },
        { "op": "add", "path": annotation(RENEWALS), "value": entropy().to_string() },
        { "op": "add", "path": "/spec/renewTime", "value": now() },
    ])
}

/// Whether the last renewal is older than the TTL. This compares the clocks of two machines, so it is only a hint.
pub(crate) fn looks_overdue(lease: &Lease) -> bool {
    let Some(MicroTime(renewed)) = lease.spec.as_ref().and_then(|spec| spec.renew_time.as_ref())
    else {
        return false;
    };
    let renewed = Duration::from_millis(renewed.as_millisecond().try_into().unwrap_or(0));
    since_1970().saturating_sub(renewed) > ttl(lease)
}

fn now() -> Option<MicroTime> {
    Timestamp::from_millisecond(millis(since_1970()).try_into().ok()?).ok().map(MicroTime)
}

pub(crate) fn value(record: ConfigMap) -> Vec<u8> {
    record.binary_data.and_then(|mut data| data.remove(VALUE)).map_or_default(|bytes| bytes.0)
}

/// A new record starts at one of 2^62 versions at random, so it doesn't repeat those of a deleted one.
pub(crate) fn version_after(version: u64) -> u64 {
    if version == 0 { (entropy() >> 2) + 1 } else { version + 1 }
}

pub(crate) fn set_value(record: &mut ConfigMap, value: Vec<u8>, version: u64) {
    set_number(record, VERSION, version);
    record.binary_data = Some([(VALUE.to_owned(), ByteString(value))].into());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_encoded_without_collisions() {
        assert_eq!(object_name("shop/Report").unwrap(), "quorate-shop-2f-52eport");
        assert_eq!(object_name("-2f").unwrap(), "quorate--2d2f");
        assert!(object_name(&"a".repeat(245)).is_ok());
        assert!(object_name(&"a".repeat(246)).is_err() && object_name("").is_err());
    }
}
