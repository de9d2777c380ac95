//! Membership updates: the state and description of a member, and the total order that decides
//! which update is newer.

use std::sync::Arc;

use quorate_core::{BootEpoch, NodeId, is_address};
use serde::{Deserialize, Serialize};

use crate::wire::protocol_version::Protocol;
use crate::wire::tags::Tags;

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
    /// The highest counter accepted from the network, so that an increment never overflows. 2^48 suffices for a
    /// refutation per microsecond for nine years. A forged update with this counter cannot be refuted before the next
    /// restart. Keys, or a trusted network, protect against forgery.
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
    /// The member does not respond. It can refute this with a new incarnation.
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
    /// The hash of the accuser's ID, so that the number of suspicions per accuser is limited. Zero
    /// in a forwarded update.
    #[serde(with = "crate::wire::fixed_width")]
    pub by: u32,
    /// Whether enough observers found the member silent, too. This shortens the time until death.
    pub corroborated: bool,
}

impl Accusation {
    /// The value of [`by`](Self::by) that names no accuser.
    pub(crate) const ANONYMOUS: u32 = 0;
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
        Rank::new(&self.info, self.state, self.is_corroborated())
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

/// The sort key of updates about one member. The fields are compared in the order of their declaration.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank<'a> {
    incarnation: Incarnation,
    state: State,
    corroborated: bool,
    info: &'a Info,
}

impl<'a> Rank<'a> {
    pub(crate) const fn new(info: &'a Info, state: State, corroborated: bool) -> Self {
        Self { incarnation: info.incarnation, state, corroborated, info }
    }
}
