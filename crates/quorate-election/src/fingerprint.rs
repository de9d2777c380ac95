//! Hashes the state of a voter, for model checkers that visit every reachable state.

use std::hash::{Hash, Hasher};

use quorate_core::Instant;

use crate::campaign::{State, Votes};
use crate::check_quorum::LeaderState;
use crate::config::Config;
use crate::election_timeout::Timer;
use crate::pre_vote::PreVotes;
use crate::voter::Voter;

impl Voter {
    /// Adds everything that decides this voter's future behaviour to `hasher`. `now` is the time of
    /// its last call.
    ///
    /// Times count relative to `now`. Past times are capped at three times the longest timeout,
    /// since no comparison looks further back. The hash leaves out the configuration, which never
    /// changes, and the random generator: voters that differ only in their next random number count
    /// as equal.
    pub fn fingerprint(&self, now: Instant, hasher: &mut impl Hasher) {
        let Self {
            me,
            config,
            rng: _,
            clock,
            current_term,
            ballot,
            durable,
            state,
            leader,
            heard_at,
            timer,
            quorum_lost,
            transfer,
            doubts_disk,
            votes,
            postponed_in,
            voted_at,
        } = self;
        let now = clock.at(now);
        let age = |at: Instant| age(config, now, at);
        (me, current_term.current(), ballot, durable, leader, quorum_lost, doubts_disk)
            .hash(hasher);
        let leader_age = if config.check_quorum { heard_at.map(age) } else { None };
        leader_age.hash(hasher);
        // The age of the vote decides the length of the timer once the vote is durable.
        let waits = ballot.vote.is_some() && leader.is_none();
        waits.then(|| now.since(*voted_at).min(config.election_max * 6)).hash(hasher);
        (*postponed_in == Some(current_term.current())).hash(hasher);
        votes.is_some().hash(hasher);
        if let Some(Votes { vote_count, answered, at_once }) = votes {
            (vote_count, answered, at_once).hash(hasher);
        }
        transfer.is_some().hash(hasher);
        if let Some(transfer) = transfer {
            transfer.fingerprint(now, hasher);
        }
        match state {
            State::Follower => (0_u8, patience(config, timer, now)).hash(hasher),
            State::PreCandidate { pre_votes, ask_at } => {
                let PreVotes { answers, reluctant } = pre_votes;
                (1_u8, patience(config, timer, now), answers, reluctant).hash(hasher);
                ask_at.since(now).hash(hasher);
            }
            State::Candidate { ask_at } => {
                (2_u8, patience(config, timer, now)).hash(hasher);
                ask_at.since(now).hash(hasher);
            }
            // A leader resets the timer before it uses it again.
            State::Leader(LeaderState { since, heard, heartbeat_at, check_at }) => {
                (3_u8, heartbeat_at.since(now)).hash(hasher);
                if config.check_quorum {
                    (check_at.since(now), age(*since)).hash(hasher);
                    for (peer, at) in heard {
                        (peer, age(*at)).hash(hasher);
                    }
                }
            }
        }
    }
}

/// The rest of the election timeout. If its length is not drawn yet, its start counts as well.
fn patience(config: &Config, timer: &Timer, now: Instant) -> (bool, u128, u128) {
    let Timer { since, drawn } = timer;
    let left = timer.due(config).since(now).as_nanos();
    (drawn.is_some(), left, if drawn.is_some() { 0 } else { age(config, now, *since) })
}

/// How long ago `at` was. Zero for a time in the future.
fn age(config: &Config, now: Instant, at: Instant) -> u128 {
    now.since(at).min(config.election_max * 3).as_nanos()
}
