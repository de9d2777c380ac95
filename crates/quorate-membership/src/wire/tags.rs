//! Tags: the metadata that a member publishes about itself, and its size limits.

use std::collections::BTreeMap;

use quorate_core::{ClusterId, Member, MemberKind};
use serde::{Deserialize, Serialize};

/// Metadata that a member publishes. The size is limited, so that every update fits into a
/// datagram.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tags {
    /// The member's role in the cluster.
    pub kind: MemberKind,
    /// A member with a higher priority is preferred as leader. Default 100.
    pub priority: u8,
    /// The address of the member's API, `host:port`; may be empty. At most [`Self::ADDRESS_MAX`]
    /// bytes.
    pub api_address: String,
    /// The failure domain: a rack, a zone or a region. At most [`Self::ZONE_MAX`] bytes.
    pub zone: String,
    /// The ID of the member's cluster; [`ClusterId::NONE`] before the bootstrap.
    pub cluster: ClusterId,
    /// The member's health as it reports it.
    pub health: HealthDigest,
    /// Application metadata; at most [`Self::EXTRA_MAX`] bytes, including two for the length of
    /// each text.
    pub extra: BTreeMap<String, String>,
    /// The number of tag changes since the start. Set by [`Membership`](crate::Membership).
    pub version: u32,
}

/// The health that a member reports.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub enum HealthDigest {
    /// Not reported.
    #[default]
    Unknown,
    /// Everything works.
    Healthy,
    /// The member works with reduced function.
    Degraded,
    /// The member does not work.
    Unhealthy,
}

impl Tags {
    /// The maximum length of an address in bytes: a DNS name, a colon and a port.
    pub const ADDRESS_MAX: usize = quorate_core::ADDRESS_MAX;
    /// The maximum length of a zone in bytes.
    pub const ZONE_MAX: usize = 64;
    /// The maximum size of `extra` in bytes, including two for the length of each text.
    pub const EXTRA_MAX: usize = 256;

    /// Checks that all lengths are within their limits.
    ///
    /// # Errors
    ///
    /// The first field that is too long.
    pub fn validate(&self) -> Result<(), TagsError> {
        let bytes = |text: &String| text.len() + 2;
        let extra = self.extra.iter().map(|(key, value)| bytes(key) + bytes(value)).sum();
        for (what, length, max) in [
            ("api_address", self.api_address.len(), Self::ADDRESS_MAX),
            ("zone", self.zone.len(), Self::ZONE_MAX),
            ("extra", extra, Self::EXTRA_MAX),
        ] {
            if length > max {
                return Err(TagsError { what, length, max });
            }
        }
        Ok(())
    }
}

impl Default for Tags {
    /// A voter with the default priority and no other metadata.
    fn default() -> Self {
        Self {
            kind: MemberKind::Voter,
            priority: Member::PRIORITY_DEFAULT,
            api_address: String::new(),
            zone: String::new(),
            cluster: ClusterId::NONE,
            health: HealthDigest::Unknown,
            extra: BTreeMap::new(),
            version: 0,
        }
    }
}

/// A field of [`Tags`] is too long.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the tag {what} has {length} bytes: shorten it to at most {max}")]
pub struct TagsError {
    /// The name of the field.
    pub what: &'static str,
    /// Its length in bytes.
    pub length: usize,
    /// The maximum length.
    pub max: usize,
}
