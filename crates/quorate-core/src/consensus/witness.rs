//! The commit rule with a witness: an entry also needs copies on the data voters in sync.
//!
//! A witness votes but stores no data, so a quorum alone could commit an entry with too few copies.
//! While a witness votes, an entry is committed only when a majority of the data voters *in sync*
//! has it, too. The leader marks a voter that does not keep up as [`MemberKind::Lagging`], with a
//! configuration entry. Entries are then committed without the copy of that voter.

use std::collections::BTreeMap;

use crate::consensus::configuration::{Configuration, Member, MemberKind};
use crate::consensus::disk_loss::copies_of;
use crate::consensus::quorum::committed_index;
use crate::id::{LogIndex, NodeId};

impl Configuration {
    /// Whether a witness votes, in at least one half.
    #[must_use]
    pub fn has_witness(&self) -> bool {
        self.halves().any(contains_witness)
    }

    /// Whether the leader must track which voters are in sync: while a witness votes, and after
    /// that until no voter is marked as lagging.
    #[must_use]
    pub fn tracks_in_sync(&self) -> bool {
        let is_lagging = |member: &Member| member.kind == MemberKind::Lagging;
        self.has_witness() || self.halves().any(|half| half.values().any(is_lagging))
    }

    /// Whether a witness votes and at most one data voter is in sync. New committed entries may then exist on only one
    /// disk.
    #[must_use]
    pub fn is_single_copy(&self) -> bool {
        self.halves().any(|half| {
            let count = |kind| half.values().filter(|member| member.kind == kind).count();
            count(MemberKind::Witness) > 0 && count(MemberKind::Voter) <= 1
        })
    }

    /// The highest index that a majority of the data voters in sync has reached, in all halves with
    /// a witness. Without a witness this is `u64::MAX`, so that it does not limit the commit index.
    pub fn stored_by_data_voters(&self, reached: impl Fn(&NodeId) -> LogIndex) -> LogIndex {
        let with_witness = self.halves().filter(|half| contains_witness(half));
        let copied = with_witness.map(|half| {
            let has_copy = copies_of(half);
            let in_sync = half.iter().filter(|(_, member)| has_copy(member.kind));
            let mut indexes: Vec<u64> = in_sync.map(|(id, _)| reached(id).0).collect();
            committed_index(&mut indexes)
        });
        LogIndex(copied.min().unwrap_or(u64::MAX))
    }

    /// The same members, with each data voter marked as in sync or as lagging, according to `in_sync`. `None` if
    /// nothing changes. Votes stay the same, so no joint configuration is necessary.
    #[must_use]
    pub fn with_in_sync(&self, in_sync: impl Fn(&NodeId) -> bool) -> Option<Self> {
        let mut next = self.clone();
        let halves = std::iter::once(&mut next.members).chain(&mut next.outgoing);
        for (id, member) in halves.flatten() {
            if member.kind.leads() {
                member.kind = if in_sync(id) { MemberKind::Voter } else { MemberKind::Lagging };
            }
        }
        (next != *self).then_some(next)
    }

    /// Whether the only difference from `other` is which voters are in sync.
    #[must_use]
    pub fn differs_only_in_sync(&self, other: &Self) -> bool {
        let all = |configuration: &Self| configuration.with_in_sync(|_| true);
        self != other && all(self).as_ref().unwrap_or(self) == all(other).as_ref().unwrap_or(other)
    }
}

fn contains_witness(half: &BTreeMap<NodeId, Member>) -> bool {
    half.values().any(|member| member.kind == MemberKind::Witness)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    /// The data voters `a` and `b` and the witness `w`.
    fn abw() -> Configuration {
        let mut three = Configuration::of_voters(["a", "b", "w"].map(id));
        three.members.get_mut(&id("w")).unwrap().kind = MemberKind::Witness;
        three
    }

    fn reached(a: u64, b: u64, w: u64) -> impl Fn(&NodeId) -> LogIndex {
        move |id| {
            LogIndex(if id.as_str() == "a" {
                a
            } else if id.as_str() == "b" {
                b
            } else {
                w
            })
        }
    }

    #[test]
    fn a_witness_does_not_count_as_a_copy() {
        let all = abw();
        assert_eq!(all.committed(reached(9, 3, 9)), LogIndex(9));
        assert_eq!(
            all.stored_by_data_voters(reached(9, 3, 9)),
            LogIndex(3),
            "both data voters have these entries"
        );
        assert!(!all.is_single_copy());
        let alone = all.with_in_sync(|voter| *voter == id("a")).unwrap();
        assert_eq!(alone.stored_by_data_voters(reached(9, 3, 0)), LogIndex(9));
        assert!(alone.is_single_copy() && alone.differs_only_in_sync(&all));
        assert_eq!(alone.kind(&id("b")), Some(MemberKind::Lagging));
        assert!(alone.votes(&id("b")) && alone.may_lead(&id("b")), "its log may still be complete");
        assert_eq!(alone.with_in_sync(|_| true), Some(all.clone()));
        assert_eq!(all.with_in_sync(|_| true), None);
        assert!(!all.differs_only_in_sync(&all));
        let none = alone.with_in_sync(|_| false).unwrap();
        assert_eq!(
            none.stored_by_data_voters(reached(9, 3, 9)),
            LogIndex(3),
            "both data voters count again"
        );
    }

    #[test]
    fn without_a_witness_copies_do_not_limit_the_commit_index() {
        let three = Configuration::of_voters(["a", "b", "c"].map(id));
        assert_eq!(three.stored_by_data_voters(|_| LogIndex::ZERO), LogIndex(u64::MAX));
        assert!(!three.has_witness() && !three.is_single_copy());
    }
}
