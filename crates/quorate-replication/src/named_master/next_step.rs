//! The next step of a node that was named as master, derived from the answers of the voters.

use std::collections::BTreeMap;

use quorate_core::{Configuration, LogId, NodeId, Term};

use super::message::Stance;

/// The answer of one voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) term: Term,
    pub(super) tip: LogId,
    pub(super) stance: Stance,
}

/// The next step. A wrong step causes a delay, but is still safe: only a quorum of promises makes a
/// master.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Advice {
    /// Claim a term: a quorum would grant it now.
    Claim,
    /// Do nothing: the leader stays, since a higher nomination names it, or another node.
    KeepLeader,
    /// Wait for the leader to transfer its leadership. A claim now would interrupt writes. `wins`
    /// says whether a quorum would grant it anyway.
    AwaitTransfer { wins: bool },
    /// Ask one of these nodes to lead first: this node's log is too short, and theirs are long
    /// enough.
    AskToLead(Vec<NodeId>),
    /// Ask again: too few voters have answered.
    Ask,
}

/// The answers of one round.
#[derive(Debug, Default)]
pub(super) struct Answers(BTreeMap<NodeId, Answer>);

impl Answers {
    pub(super) fn note(&mut self, voter: NodeId, answer: Answer) {
        self.0.insert(voter, answer);
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Whether all other voters have answered.
    pub(super) fn are_complete(&self, me: &NodeId, configuration: &Configuration) -> bool {
        configuration.voters().all(|id| id == me || self.0.contains_key(id))
    }

    /// The next step for node `me` with the last entry `tip` and the promised `term`.
    pub(super) fn advice(
        &self,
        me: &NodeId,
        term: Term,
        tip: LogId,
        configuration: &Configuration,
    ) -> Advice {
        let newest = self.0.values().map(|answer| answer.term).fold(term, Term::max);
        let tip_of = |id: &NodeId| {
            if id == me { Some(tip) } else { self.0.get(id).map(|answer| answer.tip) }
        };
        let wins = |candidate: LogId| {
            configuration.has_quorum(|id| tip_of(id).is_some_and(|theirs| theirs <= candidate))
        };
        // A leader of an older term no longer leads, though it may not know that yet.
        let leads = |answer: &&Answer| answer.stance != Stance::Follows && answer.term == newest;
        match self.0.values().find(leads).map(|leader| leader.stance) {
            Some(Stance::Yielded) => return Advice::Claim,
            Some(Stance::Yields) => return Advice::AwaitTransfer { wins: wins(tip) },
            Some(Stance::Leads) => return Advice::KeepLeader,
            Some(Stance::Follows) | None => {}
        }
        if wins(tip) {
            return Advice::Claim;
        }
        let longer = self.0.iter().filter(|(id, answer)| {
            answer.tip > tip && configuration.may_lead(id) && wins(answer.tip)
        });
        let longer: Vec<NodeId> = longer.map(|(id, _)| id.clone()).collect();
        if longer.is_empty() { Advice::Ask } else { Advice::AskToLead(longer) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    /// The next step of `a`, in term 3 and with last entry 3-5, after these answers.
    fn advice(answers: &[(&str, u64, (u64, u64), Stance)]) -> Advice {
        let mut all = Answers::default();
        for (voter, term, tip, stance) in answers {
            let tip = LogId::new(tip.0, tip.1);
            all.note(id(voter), Answer { term: Term(*term), tip, stance: *stance });
        }
        let voters = Configuration::of_voters(["a", "b", "c"].map(id));
        all.advice(&id("a"), Term(3), LogId::new(3, 5), &voters)
    }

    #[test]
    fn a_node_with_the_longest_log_of_a_quorum_claims() {
        use Stance::Follows;
        assert_eq!(advice(&[]), Advice::Ask);
        assert_eq!(advice(&[("b", 3, (3, 5), Follows)]), Advice::Claim);
        assert_eq!(advice(&[("b", 3, (3, 6), Follows)]), Advice::AskToLead(vec![id("b")]));
        // A single voter with a longer log does not prevent a quorum.
        let one_longer = [("b", 3, (3, 6), Follows), ("c", 9, (2, 9), Follows)];
        assert_eq!(advice(&one_longer), Advice::Claim);
        let both_longer = [("b", 3, (3, 6), Follows), ("c", 3, (4, 1), Follows)];
        assert_eq!(advice(&both_longer), Advice::AskToLead(vec![id("b"), id("c")]));
    }

    #[test]
    fn a_leader_stays_until_it_has_transferred_or_is_outdated() {
        use Stance::{Follows, Leads, Yielded, Yields};
        let of = |stance| advice(&[("b", 3, (3, 5), stance)]);
        assert_eq!(of(Yields), Advice::AwaitTransfer { wins: true });
        assert_eq!(of(Leads), Advice::KeepLeader);
        assert_eq!(of(Yielded), Advice::Claim);
        assert_eq!(advice(&[("b", 3, (3, 5), Leads), ("c", 4, (3, 5), Follows)]), Advice::Claim);
        assert_eq!(advice(&[("b", 2, (2, 9), Leads)]), Advice::Claim);
    }
}
