//! The Paxos acceptor: the only code that changes a [`BootstrapPromise`].

use quorate_core::{BootstrapBallot, BootstrapPromise, BootstrapProposal, mutant};

/// Promises `ballot`. Returns `false` if a higher ballot was promised.
pub(crate) fn prepare(promise: &mut BootstrapPromise, ballot: &BootstrapBallot) -> bool {
    if *ballot < promise.promised && !mutant!("bootstrap-promises-backwards") {
        return false;
    }
    promise.promised = ballot.clone();
    true
}

/// Accepts `proposal` in `ballot`. Returns `false` if a higher ballot was promised.
pub(crate) fn accept(
    promise: &mut BootstrapPromise,
    ballot: &BootstrapBallot,
    proposal: &BootstrapProposal,
) -> bool {
    if !prepare(promise, ballot) {
        return false;
    }
    promise.accepted = Some((ballot.clone(), proposal.clone()));
    true
}

/// Stores the chosen proposal, so that this node can report it to every node that asks later.
pub(crate) fn learn(
    promise: &mut BootstrapPromise,
    ballot: &BootstrapBallot,
    proposal: &BootstrapProposal,
) {
    if promise.promised < *ballot {
        promise.promised = ballot.clone();
    }
    promise.accepted = Some((ballot.clone(), proposal.clone()));
}

/// The accepted proposal with the highest ballot. A later proposer must propose it again, since it
/// may have been chosen.
pub(crate) fn latest<'a>(
    accepted: impl Iterator<Item = &'a (BootstrapBallot, BootstrapProposal)>,
) -> Option<&'a BootstrapProposal> {
    accepted.max_by(|a, b| a.0.cmp(&b.0)).map(|(_, proposal)| proposal)
}
