//! Property tests, one per invariant of the crate.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use quorate_core::{
    Configuration, CurrentTerm, DiskId, LogId, LogIndex, LogView, Member, MemberKind, NodeId,
    PersistBarrier, Term, Token, VoteCertificate, VoteCount,
};

pub(crate) fn id(n: usize) -> NodeId {
    NodeId::new(&format!("n{n}")).expect("letters and digits make an id")
}

fn half(kinds: &[MemberKind]) -> BTreeMap<NodeId, Member> {
    let member = |kind| Member { kind, priority: 100, address: String::new(), disk: DiskId::NONE };
    kinds.iter().enumerate().map(|(n, kind)| (id(n), member(*kind))).collect()
}

fn kind() -> impl Strategy<Value = MemberKind> {
    prop_oneof![
        4 => Just(MemberKind::Voter),
        1 => Just(MemberKind::Learner),
        1 => Just(MemberKind::Observer),
        1 => Just(MemberKind::Witness)
    ]
}

fn configuration() -> impl Strategy<Value = Configuration> {
    let kinds = || prop::collection::vec(kind(), 0..6);
    (kinds(), prop::option::of(kinds())).prop_map(|(new, old)| Configuration {
        members: half(&new),
        outgoing: old.map(|old| half(&old)),
        removed: Vec::new(),
    })
}

fn subset() -> impl Strategy<Value = BTreeSet<NodeId>> {
    prop::collection::btree_set((0..6_usize).prop_map(id), 0..6)
}

pub(crate) struct Log {
    pub(crate) tip: LogId,
    pub(crate) configuration: Configuration,
}

impl LogView for Log {
    fn tip(&self) -> LogId {
        self.tip
    }

    fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    fn commit(&self) -> LogIndex {
        LogIndex::ZERO
    }
}

proptest! {
    #[test]
    fn q1_two_quorums_share_a_voter(config in configuration(), a in subset(), b in subset()) {
        if config.has_quorum(|id| a.contains(id)) && config.has_quorum(|id| b.contains(id)) {
            let shared = a.intersection(&b).any(|id| config.votes(id));
            prop_assert!(shared);
        }
    }

    #[test]
    fn q2_the_committed_index_is_the_highest_that_a_quorum_reached(
        config in configuration(),
        marks in prop::collection::vec(0..5_u64, 6),
    ) {
        let mark = |id: &NodeId| {
            marks.iter().enumerate().find(|(n, _)| self::id(*n) == *id).map_or(0, |(_, m)| *m)
        };
        let committed = config.committed(|id| LogIndex(mark(id))).0;
        if committed > 0 {
            prop_assert!(config.has_quorum(|id| mark(id) >= committed));
        }
        prop_assert!(!config.has_quorum(|id| mark(id) > committed));
    }

    #[test]
    fn q3_leadership_needs_votes_of_a_quorum_whose_logs_are_not_more_up_to_date(
        config in configuration(),
        votes in prop::collection::vec((0..6_usize, 1..3_u64, 0..3_u64), 0..8),
    ) {
        let log = Log { tip: LogId::new(1, 1), configuration: config };
        let mut votes_counted = VoteCount::new(Term(1), id(0));
        let mut counted = BTreeMap::new();
        for (voter, term, index) in votes {
            let tip = LogId::new(1, index);
            if term == 1 {
                counted.insert(id(voter), tip <= log.tip);
            }
            let voter = id(voter);
            let term = Term(term);
            let candidate = id(0);
            votes_counted.grant(VoteCertificate { voter, term, candidate, tip });
        }
        let enough = log.configuration.has_quorum(|id| counted.get(id) == Some(&true))
            && log.configuration.kind(&id(0)) == Some(MemberKind::Voter);
        prop_assert_eq!(votes_counted.finish(&log).is_ok(), enough);
    }

    #[test]
    fn q4_the_current_term_never_decreases(terms in prop::collection::vec(0..9_u64, 0..20)) {
        let mut current_term = CurrentTerm::default();
        for term in terms {
            let before = current_term.current();
            let is_new = current_term.advance_to(Term(term));
            prop_assert_eq!(is_new, Term(term) > before);
            prop_assert_eq!(current_term.current(), before.max(Term(term)));
            prop_assert!(current_term.admits(current_term.current()));
        }
    }

    #[test]
    fn q5_effects_pass_in_order_once_their_record_is_durable(script in prop::collection::vec(0..3_u8, 0..40)) {
        let mut barrier = PersistBarrier::new(Token(0));
        let mut issued = 0;
        let mut durable = 0;
        let mut pushed = 0;
        let mut passed = Vec::new();
        let mut tokens = Vec::new();
        for step in script {
            match step {
                0 => {
                    issued += 1;
                    barrier.depend_on(Token(issued));
                }
                1 => {
                    tokens.push(issued);
                    barrier.push(pushed, |e| passed.push(e));
                    pushed += 1;
                }
                _ => {
                    durable = (durable + 1).min(issued);
                    barrier.release(Token(durable), |e| passed.push(e));
                }
            }
            let expected = tokens.iter().take_while(|token| **token <= durable).count();
            prop_assert_eq!(&passed, &(0..expected).collect::<Vec<_>>());
        }
    }
}
