//! A simple model of the journal: the list of written records.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::{
    Ballot, BootEpoch, BootstrapBallot, BootstrapPromise, BootstrapProposal, ClusterId,
    ClusterTime, Configuration, Entry, Identity, LogId, LogIndex, NodeId, Payload, Record,
    Recovered, Rng, RolledBackEntries, Snapshot, Term,
};

/// The state after `records`.
pub(crate) fn state_after(records: &[Record]) -> Recovered {
    let mut sum = Recovered::default();
    let mut log: BTreeMap<LogIndex, Entry> = BTreeMap::new();
    for record in records {
        match record.clone() {
            Record::Identity(identity) => sum.identity = Some(identity),
            Record::Ballot(ballot) => sum.ballot = ballot,
            Record::BootstrapPromise(promise) => sum.promise = promise,
            Record::Commit(index) => sum.commit = sum.commit.max(index),
            Record::Entries(entries) => {
                log.retain(|index, _| *index < entries[0].id.index);
                log.extend(entries.into_iter().map(|entry| (entry.id.index, entry)));
            }
            Record::Snapshot(snapshot) => {
                let last = snapshot.last;
                let kept = log.get(&last.index).is_some_and(|entry| entry.id == last);
                log.retain(|index, _| kept && *index > last.index);
                sum.commit = sum.commit.max(last.index);
                sum.snapshot = Some(snapshot);
            }
            Record::Rejected(new) => {
                if let Err(place) = sum.rejected.binary_search_by_key(&new.at, |old| old.at) {
                    sum.rejected.insert(place, new);
                }
            }
            Record::Settled(at) => sum.rejected.retain(|rejected| rejected.at != at),
            Record::Reset(identity) => {
                log.clear();
                let rejected = std::mem::take(&mut sum.rejected);
                sum = Recovered { identity: Some(identity), rejected, ..Recovered::default() };
            }
        }
    }
    sum.entries = log.into_values().collect();
    sum
}

/// Draws a random record that a node might write in the state `sum`.
pub(crate) fn random_record(rng: &mut Rng, sum: &Recovered, serial: u64) -> Record {
    let base = sum.snapshot.as_ref().map_or(LogId::ZERO, |snapshot| snapshot.last);
    let tip = sum.entries.last().map_or(base, |entry| entry.id);
    match rng.below(11) {
        10 => match rng.pick(&sum.rejected) {
            Some(old) if rng.chance(400_000) => Record::Settled(old.at),
            _ => {
                let entries = vec![command(serial, 1 + rng.below(9), rng.below(90) as usize)];
                Record::Rejected(RolledBackEntries { at: LogId::new(1 + rng.below(9), 7), entries })
            }
        },
        0 => ballot(serial),
        1 => Record::Identity(Identity {
            node: node("n1"),
            cluster: ClusterId(7),
            boot: BootEpoch(serial),
            disk: quorate_core::DiskId(1),
            lease: quorate_core::LeaseTiming::NONE,
        }),
        2 => Record::BootstrapPromise(BootstrapPromise {
            promised: BootstrapBallot { round: serial, priority: 1, proposer: Some(node("n2")) },
            accepted: rng.chance(500_000).then(|| {
                let cluster = ClusterId(u128::from(serial));
                let configuration = Configuration::of_voters(["n1", "n2", "n3"].map(node));
                (BootstrapBallot::default(), BootstrapProposal { cluster, configuration })
            }),
        }),
        3 => Record::Commit(LogIndex(rng.between(sum.commit.0.min(tip.index.0), tip.index.0))),
        4 => {
            // The snapshot ends in the log, after the log, or conflicts with it.
            let known = rng.pick(&sum.entries).map(|entry| entry.id);
            let ahead = LogId::new(serial, base.index.0 + 1 + rng.below(6));
            let last = match known {
                Some(known) if rng.chance(800_000) => known,
                _ => ahead,
            };
            snapshot(last, rng.below(700) as usize, serial)
        }
        _ => {
            let lowest = base.index.max(sum.commit.min(tip.index)).next();
            let first = match rng.chance(200_000) {
                true => rng.between(lowest.0, tip.index.0 + 1),
                false => tip.index.0 + 1,
            };
            let count = 1 + rng.below(4);
            let room = if rng.chance(50_000) { 5_000 } else { 60 };
            let entries = (first..first + count)
                .map(|index| command(serial, index, rng.below(room) as usize))
                .collect();
            Record::Entries(entries)
        }
    }
}

pub(crate) fn node(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

pub(crate) fn ballot(term: u64) -> Record {
    Record::Ballot(Ballot { term: Term(term), vote: Some(node("n2")) })
}

pub(crate) fn command(term: u64, index: u64, size: usize) -> Entry {
    Entry {
        id: LogId::new(term, index),
        time: ClusterTime(index),
        payload: Payload::Command(Bytes::from(vec![term as u8; size])),
    }
}

/// A record of entries `first..=last`.
pub(crate) fn entries(term: u64, first: u64, last: u64, size: usize) -> Record {
    Record::Entries((first..=last).map(|index| command(term, index, size)).collect())
}

pub(crate) fn snapshot(last: LogId, size: usize, fill: u64) -> Record {
    Record::Snapshot(Snapshot {
        last,
        time: ClusterTime(last.index.0),
        configuration: Configuration::of_voters([node("n1")]),
        state: Bytes::from(vec![fill as u8; size]),
    })
}
