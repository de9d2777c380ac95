//! The node without sockets, disk and clock, for simulators and other drivers: [`NodeMachine`] with its inputs,
//! effects, requests and status.

pub use quorate_core::{
    ChangeRefused, Disk, DiskFile, DiskId, FixedMaster, LogIndex, MasterNomination, MasterSource,
    NamedMaster, Unanswered,
};
pub use quorate_kv::{
    Answer, ClientCall, ClientRequest, Command, Found, KeyWrite, LockOp, LockReply, NodeMessage,
    Op, OtherStateMachine, Query, Rejection, Reply, Request, Seen, SessionId, StateMachineOp, Tag,
    TicketState, WaitCall,
};
pub use quorate_machine::{
    AutopilotConfig, BackgroundWork, Effect, EventDescription, GossipStatus, MemberChanges,
    NamedStateMachine, NodeError, NodeEvent, NodeInput, NodeMachine, NodeSetup, NodeState,
    NodeStatus, PeerMessage, PeerStatus, ReplacedState, RequestId, StateImage, TransferReason,
    WorkResult, is_ephemeral, make_ephemeral,
};
pub use quorate_wire::CLIENT_VERSIONS;
