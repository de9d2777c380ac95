//! Witness: a member that votes, applies no entries and holds no data. It forwards reads to the
//! leader.

use quorate_core::{Entry, Payload, Recovered, Snapshot};
use quorate_kv::{ReadLevel, Request};

use crate::setup::NodeError;

/// Whether the data directory is a witness's: its log has entries without their commands.
pub fn is_of_witness(recovered: &Recovered) -> bool {
    let withheld = |entry: &Entry| entry.payload == Payload::Withheld;
    recovered.snapshot.as_ref().is_some_and(Snapshot::is_without_state)
        || recovered.entries.iter().any(withheld)
}

/// Checks that a witness does not start on a data node's directory, nor a data node on a witness's.
/// A data node would mistake the witness's empty state for data, and a witness must not keep data.
pub(crate) fn check_kind(is_witness: bool, recovered: &Recovered) -> Result<(), NodeError> {
    if !is_witness {
        return if is_of_witness(recovered) { Err(NodeError::OfWitness) } else { Ok(()) };
    }
    let holds = |entry: &Entry| matches!(entry.payload, Payload::Command(_));
    let has_state =
        recovered.snapshot.as_ref().is_some_and(|snapshot| !snapshot.is_without_state());
    if has_state || recovered.entries.iter().any(holds) || !recovered.rejected.is_empty() {
        return Err(NodeError::HoldsData);
    }
    Ok(())
}

/// The request that a witness sends to the leader in place of `request`, since its own state is
/// empty. A local read keeps its level until it is forwarded.
pub(crate) fn for_witness(request: Request) -> Request {
    match request {
        Request::Read { query, level: ReadLevel::Bounded { .. } } => {
            Request::Read { query, level: ReadLevel::Lease }
        }
        // A linearizable read includes every revision that any client has seen.
        Request::Read { query, level: ReadLevel::Session { .. } } => {
            Request::Read { query, level: ReadLevel::Linearizable }
        }
        other => other,
    }
}
