//! The actions of a simulated node that the checks look at.

use std::time::Duration;

use quorate_core::{Ballot, ClusterId, LogId, LogIndex, NodeId, RolledBackEntries, Term};
use quorate_kv::Revision;
use quorate_machine::TransferReason;
use quorate_replication::WriteStatus;
use quorate_sim_engine::{Seat, SeatSet};

/// Something that a node did and that the checks look at, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NodeAction {
    /// It sent a granted vote.
    GrantedVote {
        term: Term,
        to: Seat,
    },
    /// It became leader.
    BecameLeader {
        term: Term,
    },
    /// Its journal reports these records as durable.
    Ballot(Ballot),
    Entries(Vec<LogId>),
    /// The last entry of a snapshot and the digest of its state. The record of a witness or of a streamed snapshot has no
    /// state.
    Snapshot(LogId, Option<u64>),
    Commit(LogIndex),
    /// The node belongs to this cluster, or heard that it exists.
    Bootstrapped {
        cluster: ClusterId,
        /// The first members, if the node knows them.
        members: Option<SeatSet>,
    },
    /// A change in its gossip view.
    Member(quorate_membership::Event),
    /// It sent a datagram; `over` if that is longer than allowed.
    Datagram {
        over: bool,
    },
    /// It received a datagram of another cluster.
    ForeignDatagram {
        refused: bool,
    },
    /// It voted for another node although it had just heard the leader of `term`.
    VotedAgainstLeader {
        term: Term,
        to: NodeId,
        ago: Duration,
    },
    /// As leader it sent `TimeoutNow` to a node that should hold the log up to `tip`.
    SentTimeoutNow {
        term: Term,
        to: Seat,
        tip: LogId,
    },
    /// It began to transfer leadership.
    TransferringLeadership {
        to: NodeId,
        why: TransferReason,
    },
    /// It answered, or forwarded, the status of a write and the nodes that hold it.
    ReportedStatus(WriteStatus),
    /// It acknowledged, or forwarded, a write with level eventual: one of these disks holds it.
    AckedEventual {
        id: LogId,
        holders: Vec<NodeId>,
    },
    /// It saved entries that its log is about to drop.
    RolledBack(RolledBackEntries),
    /// It deleted the record of rolled-back entries.
    ForgotRolledBack(LogId),
    /// A snapshot replaced its state.
    Installed,
    /// Its state did not match its digest.
    FoundDamage,
    /// It reached a situation that counts for coverage.
    Reached(&'static str),
    /// A local read returned `revision`, and the one before it `before`.
    ReadLocally {
        revision: Revision,
        before: Revision,
    },
    /// It sent a message of the rollback check, or (`Some`) a message that its disk does not
    /// permit: X10.
    RollbackMessage(Option<String>),
    /// Its journal refused a record that the node itself wrote.
    JournalRefused(String),
    /// It wrote a record that its kind of node must not hold: X13.
    WroteForbidden(String),
    /// It forwarded a request under this number.
    Forwarded(u64),
    /// It answered a request twice, or one that was never sent.
    AnsweredTwice(u64),
    /// It served a linearizable read; `confirmed` if a majority confirmed its leadership after the
    /// read began.
    ServedRead {
        confirmed: bool,
    },
}
