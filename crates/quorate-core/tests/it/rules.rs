//! Small rules that the other crates build their safety on.

use std::time::Duration;

use quorate_core::{
    Configuration, CurrentTerm, Instant, Lease, LogId, NodeId, Term, VoteCertificate, VoteCount,
    VoteResult,
};

use crate::invariants::{Log, id};

fn log_of(voters: impl IntoIterator<Item = NodeId>) -> Log {
    Log { tip: LogId::ZERO, configuration: Configuration::of_voters(voters) }
}

#[test]
fn a_later_term_ends_a_leadership_and_shuts_out_older_messages() {
    let mut count = VoteCount::new(Term(3), id(0));
    count.grant(VoteCertificate {
        voter: id(0),
        term: Term(3),
        candidate: id(0),
        tip: LogId::ZERO,
    });
    let proof = count.finish(&log_of([id(0)])).expect("the only voter has voted");
    let mut current = CurrentTerm::new(Term(3));
    assert!(proof.is_current(&current) && current.admits(Term(3)));
    current.advance_to(Term(4));
    assert!(!proof.is_current(&current) && !current.admits(Term(3)));
}

#[test]
fn an_election_is_lost_once_a_majority_has_refused() {
    let log = log_of((0..3).map(id));
    let mut count = VoteCount::new(Term(1), id(0));
    count.refuse(id(1));
    assert_eq!(count.result(&log), VoteResult::Open);
    count.refuse(id(2));
    assert_eq!(count.result(&log), VoteResult::Lost);
}

#[test]
fn a_lease_is_renewed_at_its_own_intervals_until_it_is_lost() {
    let at = Instant::from_millis;
    let millis = Duration::from_millis;
    let mut lease = Lease::new(millis(6_000), at(0)).with_intervals(millis(500), millis(70));
    assert_eq!(lease.renew_at(), at(500));
    lease.renewing(at(500));
    assert_eq!(lease.renew_at(), at(570));
    assert!(!lease.is_lost());
    lease.lose();
    assert!(lease.is_lost());
}
