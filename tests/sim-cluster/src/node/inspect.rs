//! Extracts from messages, answers and records the parts that the checks need.

use quorate_core::{ClusterId, DiskId, Payload, Record, Term};
use quorate_kv::{Answer, ReadLevel, Request, UnknownOutcome};
use quorate_machine::PeerMessage;
use quorate_replication::{ConsistencyLevel, WriteState, WriteStatus};
use quorate_sim_engine::Copies;
use quorate_wire::{FrameKind, Versions, decode_frame};

use crate::node::action::NodeAction;

/// The part of a record that this node must not write: data on a witness, withheld entries
/// elsewhere (X13).
pub(crate) fn forbidden_record(is_witness: bool, record: &Record) -> Option<String> {
    match record {
        Record::Entries(entries) => {
            let wrong = entries.iter().find(|entry| match entry.payload {
                Payload::Command(_) => is_witness,
                Payload::Withheld => !is_witness,
                Payload::Noop
                | Payload::LeaseEnded
                | Payload::Compare(_)
                | Payload::Configuration(_)
                | Payload::Format3
                | Payload::Format4 => false,
            })?;
            Some(format!("the entry {}", wrong.id))
        }
        Record::Snapshot(snapshot) if is_witness != snapshot.is_without_state() => {
            Some(format!("the snapshot {} of {} bytes", snapshot.last, snapshot.state.len()))
        }
        Record::Rejected(tail) if is_witness => Some(format!("the rolled-back writes {}", tail.at)),
        _ => None,
    }
}

/// The write status that an answer reports.
pub(crate) fn write_status(answer: &Answer) -> Option<WriteStatus> {
    let (log_id, reached, acked) = match answer {
        Answer::Status(status) => return Some(status.clone()),
        Answer::Written { at, reached, acked, .. } => (*at, Some(*reached), acked.clone()),
        Answer::Unknown(UnknownOutcome::Indeterminate { log_id, reached, acked, .. }) => {
            (*log_id, *reached, acked.clone())
        }
        _ => return None,
    };
    let is_committed = reached >= Some(ConsistencyLevel::Quorum);
    let state = if is_committed { WriteState::Committed } else { WriteState::Pending };
    Some(WriteStatus { log_id, state, reached, acked, missing: Vec::new() })
}

/// The write that an answer confirms with level eventual, and that may still be lost.
pub(crate) fn eventual_ack(answer: &Answer) -> Option<NodeAction> {
    match answer {
        Answer::Written { at, reached: ConsistencyLevel::Eventual, acked, .. } => {
            Some(NodeAction::AckedEventual { id: *at, holders: acked.clone() })
        }
        _ => None,
    }
}

pub(crate) const fn is_linearizable(request: &Request) -> bool {
    matches!(request, Request::Read { level: ReadLevel::Linearizable, .. })
}

/// The term that the sender confirms, if `message` is a linearizable read with a confirmation.
pub(crate) const fn term_of_forwarded_read(message: &PeerMessage) -> Option<Term> {
    match message {
        PeerMessage::Forward {
            request: Request::Read { level: ReadLevel::Session { seen }, .. },
            ..
        } => Some(Term(seen.0)),
        _ => None,
    }
}

/// The message in a stream frame and the disk id of its sender; `None` if it is unreadable.
/// Simulated streams have no handshake, so each frame carries the disk id.
pub(crate) fn read_message(bytes: &[u8], cluster: ClusterId) -> Option<(DiskId, PeerMessage)> {
    let frame = decode_frame(bytes, cluster, Versions::SUPPORTED).ok()?;
    if frame.head.kind == FrameKind::Message { frame.read().ok() } else { None }
}

/// How often the network may deliver a message. A forwarded request is executed each time, so it
/// must not be repeated. The protocols tolerate repetition of all other messages.
pub(crate) const fn copies(message: &PeerMessage) -> Copies {
    match message {
        PeerMessage::Forward { .. } | PeerMessage::Answer { .. } => Copies::AtMostOnce,
        _ => Copies::Any,
    }
}
