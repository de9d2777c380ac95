//! A follower confirms its leader's term along with each linearizable read that it forwards, which saves the leader a
//! probe. `confirmed_read_index` of the log decides whether the confirmation is enough.
//!
//! The term travels as the revision of a session read, because 0.1.3 sends and expects that. No node forwards a real
//! session read.

use quorate_core::{NodeId, Term, buggify, mutant};
use quorate_kv::{ReadLevel, Request, Revision};
use quorate_replication::Permission as _;

use crate::replica::raft::RaftReplica;

/// Adds this node's confirmation to a linearizable read, if its disk would also let it answer a probe of `leader`.
pub(super) fn confirm(request: Request, leader: &NodeId, raft: &RaftReplica) -> Request {
    let is_trusted =
        raft.disk_trust().may_send_to(leader) || mutant!("unchecked-disk-confirms-read");
    match request {
        Request::Read { query, level: ReadLevel::Linearizable }
            if is_trusted && !buggify("a read is forwarded unconfirmed") =>
        {
            let level = ReadLevel::Session { seen: Revision(raft.voter().term().0) };
            Request::Read { query, level }
        }
        other => other,
    }
}

/// The term that the sender of a forwarded read with this `level` confirms.
pub(super) const fn confirmed_term(level: ReadLevel) -> Option<Term> {
    match level {
        ReadLevel::Session { seen } => Some(Term(seen.0)),
        _ => None,
    }
}

/// Removes the confirmation of a forwarded request, because it comes from a disk that has no vote.
pub(crate) fn without_confirmation(request: Request) -> Request {
    match request {
        Request::Read { query, level } if confirmed_term(level).is_some() => {
            Request::Read { query, level: ReadLevel::Linearizable }
        }
        other => other,
    }
}
