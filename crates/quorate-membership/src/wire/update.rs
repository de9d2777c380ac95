//! Membership updates: the state and description of a member, and the total order that decides
//! which update is newer.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_core::{BootEpoch, ClusterId, Member, MemberKind, NodeId, is_address, newest_format};
use serde::{Deserialize, Serialize};

/// The version of a member's state. Ordered by boot epoch, then counter.
///
/// Only the member itself creates a new incarnation: when it restarts, changes its tags, or refutes
/// a suspicion.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Incarnation {
    /// The number of starts of the member's data directory.
    pub boot: BootEpoch,
    /// The number of changes and refutations since the start.
    pub counter: u64,
}

impl Incarnation {
    /// The highest counter accepted from the network, so that an increment never overflows. 2^48
    /// suffices for a refutation per microsecond for nine years. A forged update with this counter
    /// cannot be refuted before the next restart. Keys, or a trusted network, protect from forgery.
    pub const COUNTER_MAX: u64 = 1 << 48;

    /// The first incarnation after a start.
    #[must_use]
    pub const fn first(boot: BootEpoch) -> Self {
        Self { boot, counter: 0 }
    }

    /// The incarnation after this one.
    pub(crate) fn next(self) -> Self {
        Self { counter: (self.counter + 1).min(Self::COUNTER_MAX), ..self }
    }
}

/// The state of a member. Within one incarnation the later state wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum State {
    /// The member answers, or no node has reported otherwise.
    Alive,
    /// The member does not answer. It can refute this with a new incarnation.
    Suspect,
    /// The member did not refute its suspicion in time. Final for this incarnation.
    Dead,
    /// The member left the cluster. Final for this incarnation.
    Left,
}

impl State {
    /// Whether the member is alive or suspected.
    #[must_use]
    pub const fn is_live(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }
}

/// A member's description of itself.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Info {
    /// The version of this description.
    pub incarnation: Incarnation,
    /// The address of the cluster port, `host:port`, for TCP and UDP.
    pub address: String,
    /// The member's tags.
    pub tags: Tags,
    /// The packet versions that the member reads.
    pub protocol: Protocol,
}

/// The packet versions that a process reads, and its optional features.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Protocol {
    /// The oldest version.
    pub min: u8,
    /// The newest version.
    pub max: u8,
    /// One bit for each optional feature, for example [`Self::FORMAT_3`].
    pub features: u8,
}

impl Protocol {
    /// The process reads logs, journals and snapshots of format 3.
    pub const FORMAT_3: u8 = 1;
    /// The process reads logs, journals and snapshots of format 4.
    pub const FORMAT_4: u8 = 2;

    /// The versions and features of this build.
    pub const SUPPORTED: Self = Self { min: 1, max: 1, features: Self::FORMAT_3 | Self::FORMAT_4 };

    /// The versions and features that this node advertises.
    pub(crate) fn advertised() -> Self {
        let features = match newest_format() {
            2 => 0,
            3 => Self::FORMAT_3,
            _ => Self::SUPPORTED.features,
        };
        Self { features, ..Self::SUPPORTED }
    }

    /// Whether all of `features` are supported.
    #[must_use]
    pub const fn has(self, features: u8) -> bool {
        self.features & features == features
    }

    /// Whether the process reads logs, journals and snapshots of `format`.
    #[must_use]
    pub const fn reads_format(self, format: u32) -> bool {
        match format {
            ..3 => true,
            3 => self.has(Self::FORMAT_3),
            4 => self.has(Self::FORMAT_4),
            _ => false,
        }
    }

    /// Whether packets of `version` are read.
    #[must_use]
    pub const fn reads(self, version: u8) -> bool {
        self.min <= version && version <= self.max
    }
}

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
    /// The id of the member's cluster; [`ClusterId::NONE`] before the bootstrap.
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

/// A membership update: the state of one member, as sent between nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The member.
    pub id: NodeId,
    /// The member's state.
    pub state: State,
    /// For a dead or left member: the seconds since then, rounded up when forwarded. Forwarding
    /// therefore never makes a tombstone younger, and it expires everywhere.
    pub gone_secs: u32,
    /// For a suspected member: the origin of the suspicion.
    pub accusation: Option<Accusation>,
    /// The member's latest description of itself. Shared with the view.
    pub info: Arc<Info>,
}

/// The origin of a suspicion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accusation {
    /// The hash of the accuser's id, so that the number of suspicions per accuser is limited. Zero
    /// in a forwarded update.
    #[serde(with = "crate::wire::fixed_width")]
    pub by: u32,
    /// Whether enough observers found the member silent, too. This shortens the time until death.
    pub corroborated: bool,
}

impl Update {
    /// Whether this update is newer than `other`, an update about the same member.
    ///
    /// Updates are totally ordered: by incarnation, then state, then whether a suspicion is
    /// corroborated, then description (which a correct member never changes without a new
    /// incarnation). A view keeps the greatest update, so the order, number and senders of updates
    /// do not matter. The accuser is not part of the order.
    #[must_use]
    pub fn supersedes(&self, other: &Self) -> bool {
        self.rank() > other.rank()
    }

    pub(crate) fn is_corroborated(&self) -> bool {
        self.state == State::Suspect
            && self.accusation.is_some_and(|accusation| accusation.corroborated)
    }

    pub(crate) fn rank(&self) -> Rank<'_> {
        (self.info.incarnation, self.state, self.is_corroborated(), &self.info)
    }

    /// Whether a correct node could have sent the update.
    pub(crate) fn is_sound(&self) -> bool {
        self.info.incarnation.counter <= Incarnation::COUNTER_MAX
            && is_address(&self.info.address)
            && self.info.tags.validate().is_ok()
            && self.info.protocol.min <= self.info.protocol.max
            && (self.state == State::Suspect || self.accusation.is_none())
    }
}

/// The sort key of updates about one member.
pub(crate) type Rank<'a> = (Incarnation, State, bool, &'a Info);
