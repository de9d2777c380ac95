//! Fixed and generated sample values for the tests.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_core::{
    Ballot, BootEpoch, BootstrapBallot, BootstrapPromise, BootstrapProposal, ClusterId,
    ClusterTime, Configuration, DiskId, Entry, Identity, LeaseTiming, LogId, LogIndex, Member,
    MemberKind, NodeId, Payload, Record, RolledBackEntries, Snapshot, StateDigest, Term,
};
use quorate_wire::{Hello, Versions};
use serde::{Deserialize, Serialize};

pub(crate) fn node(name: &str) -> NodeId {
    NodeId::new(name).expect("letters, digits and . _ - make an id")
}

pub(crate) const LEASE: LeaseTiming = LeaseTiming { nanos: 120_000_000, drift_millionths: 10_000 };

pub(crate) fn hello(name: &str) -> Hello {
    Hello {
        versions: Versions { min: 1, max: 2 },
        cluster_name: "shop".to_owned(),
        cluster: ClusterId(0x0011_2233_4455_6677_0123_4567_89ab_cdef),
        node: node(name),
        boot: BootEpoch(3),
        disk: DiskId(0xd15c),
        instance: u64::from(name.as_bytes()[0]),
        lease: LEASE,
        advertised: format!("{name}:7946"),
        client: false,
        more: Bytes::new(),
    }
}

/// A type with all serde types that the format supports.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct AllTypes {
    pub(crate) flag: bool,
    pub(crate) signed: (i8, i16, i32, i64, i128),
    pub(crate) unsigned: (u8, u16, u32, u64, u128),
    pub(crate) real: (f32, f64),
    pub(crate) letter: char,
    pub(crate) text: String,
    pub(crate) blob: Bytes,
    pub(crate) list: Vec<Option<u64>>,
    pub(crate) map: BTreeMap<String, Variants>,
    pub(crate) array: [u16; 3],
    pub(crate) nothing: (),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Variants {
    Empty,
    One(Term),
    Two(u8, String),
    Named { left: Option<Box<Self>>, right: Vec<u8> },
}

fn variants() -> impl Strategy<Value = Variants> {
    let leaf = prop_oneof![
        Just(Variants::Empty),
        any::<u64>().prop_map(|n| Variants::One(Term(n))),
        (any::<u8>(), ".{0,4}").prop_map(|(n, text)| Variants::Two(n, text)),
    ];
    leaf.prop_recursive(3, 6, 1, |inner| {
        (prop::option::of(inner), prop::collection::vec(any::<u8>(), 0..4))
            .prop_map(|(left, right)| Variants::Named { left: left.map(Box::new), right })
    })
}

pub(crate) fn all_types() -> impl Strategy<Value = AllTypes> {
    let numbers = (
        any::<(i8, i16, i32, i64, i128)>(),
        any::<(u8, u16, u32, u64, u128)>(),
        (-1e9..1e9_f32, -1e9..1e9_f64),
    );
    let parts = (
        any::<(bool, char)>(),
        ".{0,9}",
        bytes(),
        prop::collection::vec(any::<Option<u64>>(), 0..5),
        prop::collection::btree_map(".{0,3}", variants(), 0..4),
        any::<[u16; 3]>(),
    );
    (numbers, parts).prop_map(
        |((signed, unsigned, real), ((flag, letter), text, blob, list, map, array))| AllTypes {
            flag,
            signed,
            unsigned,
            real,
            letter,
            text,
            blob,
            list,
            map,
            array,
            nothing: (),
        },
    )
}

pub(crate) fn bytes() -> impl Strategy<Value = Bytes> {
    prop::collection::vec(any::<u8>(), 0..40).prop_map(Bytes::from)
}

fn id() -> impl Strategy<Value = NodeId> {
    "[a-c][0-9._-]{0,3}".prop_map(|name| node(&name))
}

fn log_id() -> impl Strategy<Value = LogId> {
    any::<(u64, u64)>().prop_map(|(term, index)| LogId::new(term, index))
}

fn members() -> impl Strategy<Value = BTreeMap<NodeId, Member>> {
    let kind = prop::sample::select(vec![
        MemberKind::Voter,
        MemberKind::Learner,
        MemberKind::Observer,
        MemberKind::Witness,
    ]);
    let member =
        (kind, any::<u8>(), ".{0,9}", any::<u64>()).prop_map(|(kind, priority, address, disk)| {
            Member { kind, priority, address, disk: DiskId(disk) }
        });
    prop::collection::btree_map(id(), member, 0..4)
}

fn configuration() -> impl Strategy<Value = Configuration> {
    (members(), prop::option::of(members()), prop::collection::vec(id(), 0..3))
        .prop_map(|(members, outgoing, removed)| Configuration { members, outgoing, removed })
}

fn entry() -> impl Strategy<Value = Entry> {
    let payload = prop_oneof![
        Just(Payload::Noop),
        Just(Payload::Format3),
        Just(Payload::Format4),
        bytes().prop_map(Payload::Command),
        configuration().prop_map(Payload::Configuration),
        prop::option::of(any::<(u64, u64)>()).prop_map(|said| {
            let digest = |(index, digest)| StateDigest { index: LogIndex(index), digest };
            Payload::Compare(said.map(digest))
        }),
    ];
    (log_id(), any::<u64>(), payload).prop_map(|(id, time, payload)| Entry {
        id,
        time: ClusterTime(time),
        payload,
    })
}

fn bootstrap_ballot() -> impl Strategy<Value = BootstrapBallot> {
    (any::<u64>(), any::<u8>(), prop::option::of(id()))
        .prop_map(|(round, priority, proposer)| BootstrapBallot { round, priority, proposer })
}

pub(crate) fn record() -> impl Strategy<Value = Record> {
    let proposal = (any::<u128>(), configuration()).prop_map(|(cluster, configuration)| {
        BootstrapProposal { cluster: ClusterId(cluster), configuration }
    });
    let accepted = prop::option::of((bootstrap_ballot(), proposal));
    prop_oneof![
        (id(), any::<u128>(), any::<u64>(), any::<u64>(), any::<(u64, u32)>()).prop_map(
            |(node, cluster, boot, disk, (nanos, drift_millionths))| {
                Record::Identity(Identity {
                    node,
                    cluster: ClusterId(cluster),
                    boot: BootEpoch(boot),
                    disk: DiskId(disk),
                    lease: LeaseTiming { nanos, drift_millionths },
                })
            }
        ),
        (any::<u64>(), prop::option::of(id()))
            .prop_map(|(term, vote)| Record::Ballot(Ballot { term: Term(term), vote })),
        (bootstrap_ballot(), accepted).prop_map(|(promised, accepted)| Record::BootstrapPromise(
            BootstrapPromise { promised, accepted }
        )),
        prop::collection::vec(entry(), 1..4).prop_map(Record::Entries),
        any::<u64>().prop_map(|index| Record::Commit(LogIndex(index))),
        (log_id(), any::<u64>(), configuration(), bytes()).prop_map(
            |(last, time, configuration, state)| {
                let time = ClusterTime(time);
                Record::Snapshot(Snapshot { last, time, configuration, state })
            }
        ),
        (log_id(), prop::collection::vec(entry(), 1..4))
            .prop_map(|(at, entries)| Record::Rejected(RolledBackEntries { at, entries })),
        log_id().prop_map(Record::Settled),
    ]
}
