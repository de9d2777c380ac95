//! The public names of the release `5ac82e6`: programs that use them keep compiling.

#![allow(deprecated, unused_imports, reason = "programs use the old names")]

use std::any::TypeId;

mod of_quorate_core {
    pub(super) use quorate_core::{
        ADDRESS_MAX, Applied, Ballot, BootEpoch, BoxFuture, Change, ChangeRefused, Clock,
        ClusterId, ClusterTime, Configuration, Disk, DiskFile, DiskId, Durability, Entry, Epoch,
        EpochOnly, EpochSource, FixedMaster, Hold, Identity, Instant, InvalidNodeId, Kind, Lane,
        LawBroken, LeaseTerms, LogId, LogIndex, LogView, Machine, Mandate, Member, NamedMaster,
        Need, NodeId, Outbox, Payload, Pledge, PledgeBallot, Proposal, Record, Recovered, Rejected,
        RestoreError, Rng, Snapshot, StateDigest, StateMachine, Tally, Term, TermGate, Token,
        VoteCertificate, VoteResult, check_laws, committed_index, goes_astray, is_address,
        majority, rare, vote_result,
    };
}

mod of_quorate_wire {
    pub(super) use quorate_wire::{
        ClientDoor, ClientGreeting, ClientHello, ClientRefusal, ClientWelcome, ClusterTag,
        DATAGRAM_HEADER_BYTES, DecodeError, EncodeError, Frame, FrameDecoder, FrameError,
        FrameKind, HEADER_BYTES, Head, Hello, Limit, Refusal, Rejections, Token, Versions, Welcome,
        confirm, decode, decode_datagram, decode_frame, encode, encode_datagram,
        encode_datagram_raw, encode_frame, encode_into, negotiate,
    };
}

mod of_quorate_dist_state {
    pub(super) use quorate_dist_state::{
        Bounded, Command, EXPIRE_MAX, Expected, Fate, Image, Item, Limits, Op, Page, Rejection,
        Reply, RestoreError, Revision, Session, SessionId, Store, Tag, WINDOW,
    };
}

mod of_quorate_storage {
    pub(super) use quorate_storage::{
        BitPlace, Cell, CellDisk, CellError, CrashMode, Damage, DiskCounters, DiskImage, Examined,
        Fault, FileDisk, FolderError, FolderView, Journal, OpenError, Opened, Options, PutAside,
        SimDisk, Torn, WriteError,
    };
}

mod of_quorate_tokio {
    pub(super) use quorate_tokio::{
        BindError, BootClock, Boxed, ClientAccess, ClientGone, ClientMemory, ClientStream,
        DecodeError, DriveEnd, EncodeError, Ended, FileDisk, FolderError, Held, IDLE_MAX, Journal,
        JournalError, JournalOptions, Key, KeyError, KeyId, Keyring, KeyringError, OpenError,
        PACKET_BYTES_MAX, Perform, Plain, Pulse, ReadError, Refusal, ResolveError, Resolver, Room,
        SealError, SendError, StateFolder, StorageEnded, StorageError, StorageStats, StorageThread,
        Transport, TransportConfig, TransportEvent, TransportLimits, TransportStats, boot_by_clock,
        decode, decode_packet, drive, encode, encode_packet, entropy, sleep_until,
    };
}

mod of_quorate_membership {
    pub(super) use quorate_membership::{
        Accusation, Body, Broadcast, Channel, Class, Config, ConfigError, Coordinate, Counters,
        End, Event, Events, HealthDigest, Incarnation, Info, Input, Key, Keyring, LeaveError,
        MemberSnapshot, MemberView, Members, Membership, Metrics, Options, OrderError, Output,
        Packet, Plain, Protocol, Running, Seed, StartError, State, Sum, Tags, TagsError, Told,
        TransportStats, Update,
    };
}

mod of_quorate_election {
    pub(super) use quorate_election::{
        Bootstrap, BootstrapConfig, BootstrapInput, BootstrapMessage, BootstrapOutput,
        BootstrapStatus, Candidate, Config, ConfigError, Election, EmptyLog, End, Event, Input,
        Leader, Message, Muster, MusterInput, MusterMessage, MusterOutput, Options, Output,
        Preference, Promised, Role, Sight, Solo, Standing, StartError, Voter,
    };
}

mod of_quorate_replication {
    pub(super) use quorate_replication::{
        Config, ConfigError, ConsistencyLevel, Distrust, End, EpochTable, Holder, Input, Lag, Log,
        Mastership, MastershipInput, MastershipMessage, MastershipOutput, Message, Options, Output,
        PeerState, Position, Progress, ProposalId, ProposeError, ProposeRefused, ReadError, ReadId,
        Replica, Replicated, ReplicatedInput, ReplicatedMessage, ReplicatedOutput, ReplicatedSetup,
        Replicator, Running, SnapshotHead, Stance, StartError, WriteState, WriteStatus, Written,
    };
}

mod of_quorate_client {
    pub(super) use quorate_client::{
        Client, ClientBuilder, ClientRefusal, Command, ConsistencyLevel, DialError, Doubt,
        Expected, Failure, Found, Item, LogId, NodeId, Op, Page, Query, Ran, ReadError, ReadLevel,
        Rejection, Reply, Revision, Session, SessionId, Staleness, Swapped, Tag, Unreachable,
        WriteError, WriteState, WriteStatus, Written,
    };
}

mod of_quorate {
    pub(super) use quorate::{
        Answer, ApiConfig, ArbiterConfig, AutopilotConfig, BindError, BootstrapStatus,
        CLIENT_VERSIONS, Change, ChangeRefused, ClientCall, ClientMessage, Cluster, ClusterConfig,
        ClusterId, ClusterInfo, Command, Config, ConfigBuilder, ConfigError, ConfigOption,
        Configuration, ConsistencyLevel, Disk, DiskFile, DiskId, Distrust, Doubt, Durability,
        Effect, ElectionConfig, EpochOnly, EpochSource, Expected, Failure, FixedMaster,
        FolderError, Found, GossipCounters, GossipState, GossipStatus, GossipTiming, HandOverError,
        HandOverReason, HandedOver, HealthDigest, Instant, Item, KeyError, KeyStatus, Keyring,
        KeyringError, Kind, Lag, LeaderNode, LogId, LogIndex, Member, MemberChanges, MemberEvent,
        NamedMaster, NeighbourStatus, Node, NodeBuilder, NodeConfig, NodeError, NodeEvent, NodeId,
        NodeInput, NodeLag, NodeMachine, NodeMessage, NodeSetup, NodeState, NodeStatus, Numbers,
        Op, OpenError, Origin, Page, PeerMessage, PeerState, PlainGossip, Position, Query, Ran,
        ReadError, ReadLevel, RejectedTail, RejectedTails, RejectedWrite, Rejection, Replica,
        Replication, ReplicationConfig, ReplicationMode, ReplicationStatus, Reply, Request,
        RequestId, Resubmitted, Revision, RingError, Role, Secret, Session, SessionId, Staleness,
        StartError, State, StateConfig, StateImage, StopGuard, StopReason, StorageConfig, Swapped,
        Tag, Tenure, Term, Timing, TransportStats, WriteError, WriteState, WriteStatus, Written,
    };
}

/// Programs match these variants, and a variant can have no second name.
#[test]
fn variants_keep_their_names() {
    use quorate::{NodeEvent, PeerMessage};
    use quorate_core::{LogId, Record};
    use quorate_election::Message;

    let is_old_message = |message: &PeerMessage| {
        matches!(message, PeerMessage::Muster(_) | PeerMessage::Election(Message::StandNow { .. }))
    };
    let is_old_event = |event: &NodeEvent| matches!(event, NodeEvent::SetBack { .. });
    let term = quorate_core::Term(1);
    let tip = LogId::ZERO;
    assert!(is_old_message(&PeerMessage::Election(Message::StandNow { term, tip })));
    assert!(!is_old_event(&NodeEvent::QuorumLost));
    let record = Record::Settled(LogId::ZERO);
    assert!(!matches!(record, Record::Pledge(_) | Record::Rejected(_) | Record::Anew(_)));
}

#[test]
fn an_old_name_of_the_fencing_token_still_builds_one() {
    let quorate::Ticket(number) = quorate_core::Ticket(7);
    assert_eq!(quorate_client::Ticket(number), quorate_dist_state::FencingToken(7));
}

#[test]
fn an_old_name_is_the_same_type_as_the_new_one() {
    let types = [
        (TypeId::of::<of_quorate::HandedOver>(), TypeId::of::<quorate::Transferred>()),
        (TypeId::of::<of_quorate_core::Kind>(), TypeId::of::<quorate_core::MemberKind>()),
        (TypeId::of::<of_quorate_client::Doubt>(), TypeId::of::<quorate::UnknownOutcome>()),
    ];
    assert!(types.iter().all(|(old, new)| old == new));
}
