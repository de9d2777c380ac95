//! Replays the journal of a simulated node, and checks E5, R5 and R11 for each record.

use quorate_core::{Entry, LogId, Payload, Record, Recovered};

/// The log that the records describe: the meaning of [`Record`], spelled out.
pub(crate) fn replay(journal: &[Record]) -> Recovered {
    let mut recovered = Recovered::default();
    for record in journal {
        match record {
            Record::Entries(entries) => {
                let first = entries[0].id.index;
                check_rolled_back(&recovered, |entry| entry.id.index < first);
                recovered.entries.retain(|entry| entry.id.index < first);
                recovered.entries.extend(entries.iter().cloned());
            }
            Record::Commit(index) => {
                assert!(*index >= recovered.commit, "R5: the commit index on disk fell to {index}");
                recovered.commit = *index;
            }
            Record::Snapshot(snapshot) => {
                let holds = recovered.entries.iter().any(|entry| entry.id == snapshot.last);
                // The journal does not show which earlier entries the snapshot contains.
                check_rolled_back(&recovered, |entry| {
                    holds || entry.id.index <= snapshot.last.index
                });
                recovered.entries.retain(|entry| holds && entry.id.index > snapshot.last.index);
                recovered.snapshot = Some(snapshot.clone());
            }
            Record::Rejected(tail) => recovered.rejected.push(tail.clone()),
            Record::Ballot(ballot) => {
                assert!(ballot.term >= recovered.ballot.term, "E5: the term on disk fell");
                recovered.ballot = ballot.clone();
            }
            Record::Identity(_)
            | Record::BootstrapPromise(_)
            | Record::Settled(_)
            | Record::Reset(_) => {}
        }
    }
    recovered
}

/// **R11**: the next record removes the entries for which `stay` is false. Those with commands must
/// have been written as rolled-back writes before.
fn check_rolled_back(recovered: &Recovered, stay: impl Fn(&Entry) -> bool) {
    for entry in recovered.entries.iter().filter(|entry| !stay(entry)) {
        let mut rejected = recovered.rejected.iter().flat_map(|tail| &tail.entries);
        let is_command = matches!(entry.payload, Payload::Command(_));
        assert!(!is_command || rejected.any(|it| it == entry), "R11: {} is lost", entry.id);
    }
}

/// The last entry that `record` stores.
pub(crate) fn last_entry(record: &Record) -> Option<LogId> {
    match record {
        Record::Entries(entries) => entries.last().map(|entry| entry.id),
        Record::Snapshot(snapshot) => Some(snapshot.last),
        _ => None,
    }
}
