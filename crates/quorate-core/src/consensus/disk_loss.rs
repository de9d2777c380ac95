//! Decides whether a member can lose its disk without the cluster losing committed data or its quorum.
//!
//! A quorum of votes alone does not prove that the data is safe: a witness votes but stores no
//! data, and a lagging voter votes but lacks the newest entries.

use std::collections::BTreeMap;

use crate::consensus::configuration::{Configuration, Member, MemberKind};
use crate::consensus::quorum::majority;
use crate::id::{DiskId, NodeId};

/// Why the cluster cannot afford to lose a member's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskLossRisk {
    /// The other members have no quorum without its vote.
    Quorum,
    /// The member may be the only one with some committed entries.
    OnlyCopy,
    /// The configuration does not name the disk of the member ([`DiskId::NONE`]). With an empty
    /// disk, the member would continue to vote as if it still had its old votes and entries.
    UnnamedDisk,
}

impl DiskLossRisk {
    /// The reason as the last part of an error message.
    #[must_use]
    pub const fn why(self) -> &'static str {
        match self {
            Self::Quorum => "the other nodes have no quorum without this node",
            Self::OnlyCopy => "this node may be the only one that has all data",
            Self::UnnamedDisk => {
                "the configuration does not name the disks of its members, so this node would vote \
                 with an empty disk: remove it from the members, and add it again with an empty \
                 data directory"
            }
        }
    }
}

impl Configuration {
    /// Why the member `id` must not lose its disk, if only the members for which `is_available` is
    /// true remain. `None` if the loss is safe: then the remaining members are a quorum and have
    /// all entries that were committed under this configuration.
    #[must_use]
    pub fn disk_loss_risk(
        &self,
        id: &NodeId,
        is_available: impl Fn(&NodeId) -> bool,
    ) -> Option<DiskLossRisk> {
        let remains = |other: &NodeId| other != id && is_available(other);
        if !self.has_quorum(remains) {
            return Some(DiskLossRisk::Quorum);
        }
        // A committed entry is on a majority of the copies. If the copies that are lost are fewer
        // than a majority, a remaining member has the entry.
        let has_all_data = |half: &BTreeMap<NodeId, Member>| {
            let has_copy = copies_of(half);
            let copies = || half.iter().filter(|(_, member)| has_copy(member.kind));
            let lost = copies().filter(|(other, _)| !remains(other)).count();
            lost < majority(copies().count())
        };
        if !self.halves().all(has_all_data) {
            return Some(DiskLossRisk::OnlyCopy);
        }
        if self.votes(id) && self.disk(id) == Some(DiskId::NONE) {
            return Some(DiskLossRisk::UnnamedDisk);
        }
        None
    }

    /// Whether committed entries may be on one disk only, in the old or the new half.
    #[must_use]
    pub fn depends_on_one_disk(&self) -> bool {
        self.halves().any(|half| {
            let has_copy = copies_of(half);
            half.values().filter(|member| has_copy(member.kind)).count() <= 1
        })
    }
}

/// Selects the members that count as copies: a majority of them must store an entry before it is
/// committed. See [`Configuration::stored_by_data_voters`].
pub(crate) fn copies_of(half: &BTreeMap<NodeId, Member>) -> fn(MemberKind) -> bool {
    let has_kind = |kind| half.values().any(|member| member.kind == kind);
    if !has_kind(MemberKind::Witness) {
        MemberKind::leads
    } else if has_kind(MemberKind::Voter) {
        |kind| kind == MemberKind::Voter
    } else {
        // No voter in sync is left, so the lagging voters count.
        |kind| kind == MemberKind::Lagging
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    /// One data voter per letter, each with its own disk; `w` is a witness.
    fn members(names: &str) -> Configuration {
        let mut members =
            Configuration::of_voters(names.split("").filter(|name| !name.is_empty()).map(id));
        for (place, (name, member)) in members.members.iter_mut().enumerate() {
            member.disk = DiskId(place as u64 + 1);
            if name.as_str() == "w" {
                member.kind = MemberKind::Witness;
            }
        }
        members
    }

    fn in_sync(names: &str, in_sync: &str) -> Configuration {
        members(names).with_in_sync(|voter| in_sync.contains(voter.as_str())).unwrap()
    }

    fn joint(old: &str, new: &str) -> Configuration {
        Configuration { outgoing: Some(members(old).members), ..members(new) }
    }

    #[test]
    fn a_disk_is_safe_to_lose_if_the_others_have_a_quorum_and_all_data() {
        let need =
            |members: &Configuration, name: &str| members.disk_loss_risk(&id(name), |_| true);
        assert_eq!(need(&members("abc"), "a"), None);
        assert_eq!(need(&members("ab"), "a"), Some(DiskLossRisk::Quorum));
        assert_eq!(need(&members("abw"), "a"), None, "b has all data");
        let alone = in_sync("abw", "a");
        assert_eq!(
            need(&alone, "a"),
            Some(DiskLossRisk::OnlyCopy),
            "b lags, and the witness has no data"
        );
        assert_eq!(need(&alone, "b"), None);
        assert_eq!(need(&alone, "w"), None);
        assert_eq!(
            need(&joint("ab", "abc"), "a"),
            Some(DiskLossRisk::Quorum),
            "the old half needs its vote"
        );
        assert_eq!(
            need(&Configuration::of_voters(["a", "b", "c"].map(id)), "a"),
            Some(DiskLossRisk::UnnamedDisk)
        );
        // Of three voters in sync, two store each committed entry: c may lack some entries.
        let available = |names: &'static str| move |other: &NodeId| names.contains(other.as_str());
        assert_eq!(members("abcw").disk_loss_risk(&id("a"), available("bcw")), None);
        let lagging = in_sync("abcdw", "abc");
        assert_eq!(
            lagging.disk_loss_risk(&id("a"), available("cdw")),
            Some(DiskLossRisk::OnlyCopy)
        );
        assert_eq!(lagging.disk_loss_risk(&id("a"), available("bcw")), None);
    }

    #[test]
    fn committed_entries_may_depend_on_one_disk() {
        let alone = [members("a"), members("aw"), in_sync("abw", "a"), joint("a", "abc")];
        assert!(alone.iter().all(Configuration::depends_on_one_disk));
        let shared = [members("ab"), members("abw"), members("abc"), in_sync("abcw", "ab")];
        assert!(!shared.iter().any(Configuration::depends_on_one_disk));
    }

    /// If there is no risk, a remaining member has each committed entry, wherever its copies are.
    #[test]
    fn without_a_risk_no_committed_entry_is_lost() {
        let names = "abcdw";
        for in_sync_bits in 0..16_u32 {
            let has = |bits: u32, id: &NodeId| {
                names.find(id.as_str()).is_some_and(|place| bits & (1 << place) != 0)
            };
            let all = members(names);
            let members = all.with_in_sync(|voter| has(in_sync_bits, voter)).unwrap_or(all);
            for there in 0..32_u32 {
                if members.disk_loss_risk(&id("a"), |other| has(there, other)).is_some() {
                    continue;
                }
                for holders in 0..32_u32 {
                    let held = |id: &NodeId| crate::id::LogIndex(has(holders, id).into());
                    let is_committed =
                        members.committed(held).0 > 0 && members.stored_by_data_voters(held).0 > 0;
                    let is_kept =
                        "bcd".chars().any(|name| has(there & holders, &id(&name.to_string())));
                    assert!(!is_committed || is_kept, "{in_sync_bits:b} {there:b} {holders:b}");
                }
            }
        }
    }
}
