//! Describes nodes, messages and requests in words, for traces and timelines.

use quorate_core::{ClusterId, DiskId, LogView as _};
use quorate_election::{BootstrapMessage, Message as Vote, Role, RollbackCheckMessage};
use quorate_kv::{LockOp, Op, Query, Request};
use quorate_machine::PeerMessage;
use quorate_membership::{Body, Packet};
use quorate_replication::Message as Log;
use quorate_sim_engine::{Label, Observation};
use quorate_wire::{Limit, Versions, decode_datagram, decode_frame};

use crate::node::program::NodeProgram;

/// The visible state of a node.
pub(crate) fn observe(program: &NodeProgram) -> Observation {
    let machine = &program.machine;
    let voter = program.machine.voter();
    let role = match voter.role() {
        Role::Leader => "leader",
        Role::Candidate => "candidate",
        Role::PreCandidate => "asks for votes",
        Role::Follower if machine.log().configuration().kind(program.id()).is_none() => "outside",
        Role::Follower => "follower",
    };
    let log = machine.log();
    let follows = voter.leader().map_or_else(|| "nobody".to_owned(), ToString::to_string);
    let vote =
        voter.ballot().vote.as_ref().map_or_else(|| "nobody".to_owned(), ToString::to_string);
    // The last four digits: ids of agreed clusters begin with zeros.
    let cluster = machine.status().cluster;
    let cluster =
        cluster.map_or_else(|| "none".to_owned(), |id| format!("..{:04x}", id.0 & 0xffff));
    let named = [
        ("follows", follows),
        ("voted for", vote),
        ("last entry", log.tip().to_string()),
        ("committed up to", log.commit().to_string()),
        ("revision", machine.store().revision().0.to_string()),
        ("cluster", cluster),
    ];
    Observation {
        role: role.to_owned(),
        leads: voter.role() == Role::Leader,
        term: Some(voter.term().0),
        state: named.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
    }
}

/// Describes an encoded message.
pub(crate) fn describe(bytes: &[u8]) -> Label {
    let unreadable = |error: &dyn std::fmt::Display| Label::new("unreadable", error.to_string());
    if let Ok(content) = decode_datagram(bytes) {
        return Limit::Datagram.decode::<Packet>(content).map_or_else(
            |error| unreadable(&error),
            |packet| Label {
                is_routine: true,
                ..Label::new(gossip(&packet.body), format!("{packet:?}"))
            },
        );
    }
    let frame = match decode_frame(bytes, ClusterId::NONE, Versions::SUPPORTED) {
        Ok(frame) => frame,
        Err(error) => return unreadable(&error),
    };
    frame.read::<(DiskId, PeerMessage)>().map_or_else(
        |error| unreadable(&error),
        |(_, message)| Label {
            is_routine: is_routine(&message),
            ..Label::new(short(&message), format!("{message:?}"))
        },
    )
}

const fn is_routine(message: &PeerMessage) -> bool {
    match message {
        PeerMessage::Election(vote) => {
            matches!(vote, Vote::Heartbeat { .. } | Vote::HeartbeatReply { .. })
        }
        PeerMessage::Replication(log) => match log {
            Log::Append { entries, .. } => entries.is_empty(),
            Log::Probe { .. } | Log::ProbeReply { .. } => true,
            _ => false,
        },
        _ => false,
    }
}

fn short(message: &PeerMessage) -> String {
    match message {
        PeerMessage::Election(vote) => match vote {
            Vote::PreVote { term, .. } => format!("pre-vote request after {term:?}"),
            Vote::PreVoteReply { granted: true, .. } => "pre-vote granted".to_owned(),
            Vote::PreVoteReply { granted: false, .. } => "pre-vote refused".to_owned(),
            Vote::Vote { term, .. } => format!("vote request {term:?}"),
            Vote::VoteReply { term, granted, .. } => format!("vote {term:?}{}", refused(*granted)),
            Vote::Heartbeat { term, .. } => format!("heartbeat {term:?}"),
            Vote::HeartbeatReply { term } => format!("heartbeat reply {term:?}"),
            Vote::TimeoutNow { term, .. } => format!("TimeoutNow after {term:?}"),
            Vote::VoteAtOnce { term, .. } => format!("vote request {term:?} after TimeoutNow"),
        },
        PeerMessage::Replication(log) => replication(log),
        PeerMessage::Forward { request, .. } => format!("forwards: {}", asks(request)),
        PeerMessage::Answer { .. } => "answer to a forwarded request".to_owned(),
        PeerMessage::Bootstrap(birth) => match birth {
            BootstrapMessage::Prepare { .. } => "bootstrap: prepare",
            BootstrapMessage::Promise { .. } => "bootstrap: promise",
            BootstrapMessage::Accept { .. } => "bootstrap: accept",
            BootstrapMessage::Accepted { .. } => "bootstrap: accepted",
            BootstrapMessage::Refused { .. } => "bootstrap: refused",
            _ => "bootstrap",
        }
        .to_owned(),
        PeerMessage::RollbackCheck(check) => match check {
            RollbackCheckMessage::Ask { .. } => "rollback check: question",
            RollbackCheckMessage::Tell { .. } => "rollback check: answer",
            RollbackCheckMessage::Ready => "rollback check: passed",
        }
        .to_owned(),
    }
}

const fn refused(granted: bool) -> &'static str {
    if granted { " granted" } else { " refused" }
}

fn replication(log: &Log) -> String {
    match log {
        Log::Append { term, prev, entries, commit, .. } => {
            match (entries.first(), entries.last()) {
                (Some(first), Some(last)) if first.id == last.id => {
                    format!("entry {} after {prev}, commit {commit}", first.id)
                }
                (Some(first), Some(last)) => format!("entries {} to {}", first.id, last.id),
                _ => format!("no entries after {prev}, commit {commit}, {term:?}"),
            }
        }
        Log::Appended { matched, .. } => format!("acknowledges up to {matched}"),
        Log::Diverged { prev, .. } => format!("log differs at {prev}"),
        Log::Probe { seq, .. } => format!("leadership probe {seq}"),
        Log::ProbeReply { seq, .. } => format!("leadership confirmed, probe {seq}"),
        Log::SnapshotChunk { head, offset, .. } => {
            format!("snapshot {} from byte {offset}", head.last)
        }
        Log::SnapshotReply { received, .. } => format!("snapshot: {received} bytes received"),
        Log::Stale { term } => format!("stale term: {term:?} has begun"),
        Log::Digest { taken, .. } => {
            format!("state digest at {}: {:016x}", taken.index, taken.digest)
        }
    }
}

const fn asks(request: &Request) -> &'static str {
    match request {
        Request::Read { query: Query::Get { .. }, .. } => "get",
        Request::Read { .. } => "read",
        Request::Change(_) => "membership change",
        Request::TransferLeadership { .. } => "leadership transfer",
        Request::Replicas => "replication status",
        Request::Rejected { .. } => "list of rolled-back writes",
        Request::AwaitLevel { .. } => "wait for a consistency level",
        Request::WriteStatus { .. } => "write status",
        Request::Write { command, .. } => match command.op {
            Op::Set { .. } => "set",
            Op::Delete { .. } => "delete",
            Op::CompareAndSwap { .. } => "cas",
            Op::OpenSession { .. } => "open session",
            Op::Keep { .. } => "set until the session ends",
            Op::Lock(LockOp::Acquire { .. } | LockOp::AcquireCall { .. }) => "acquire lock",
            Op::Lock(LockOp::Extend { .. } | LockOp::ExtendCall { .. }) => "extend lock",
            Op::Lock(LockOp::Release { .. } | LockOp::ReleaseCall { .. }) => "release lock",
            Op::Txn { .. } => "transaction",
            _ => "write",
        },
    }
}

const fn gossip(body: &Body) -> &'static str {
    match body {
        Body::Announce { .. } => "announce",
        Body::Welcome { .. } => "welcome",
        Body::Ping { .. } => "ping",
        Body::Ack { .. } | Body::AckAt { .. } => "ack",
        Body::PingReq { .. } => "indirect ping",
        Body::Nack { .. } => "nack",
        Body::Gossip { .. } => "gossip",
        Body::Observe { .. } => "reachability question",
        Body::Refused { .. } => "refused",
        Body::Digest { .. } => "digest",
        Body::Pull { .. } => "pull",
        Body::Foreign { .. } => "foreign",
        Body::Page { .. } => "page",
    }
}
