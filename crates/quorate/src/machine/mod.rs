//! The node without sockets, disk and clock, for simulators and other drivers: [`NodeMachine`] with its inputs,
//! effects, requests and status.

mod applier;
mod autopilot;
mod beginning;
mod bootstrapping;
mod copies;
mod disk_trust;
mod effect;
mod event;
mod expiry;
mod follower_reads;
mod forwards;
mod leadership_transfer;
mod levels;
mod members;
mod message;
mod node;
mod peers;
mod pending;
mod raft;
mod recent_tickets;
mod request;
mod requests;
mod rolled_back;
mod second_copy;
mod setup;
mod state;
mod status;
mod turn;
mod uptime;
mod vote_transfer;
mod witness;

#[cfg(feature = "tokio")]
pub(crate) use applier::Applier;
pub use applier::{DecodedState, EncodedState, ReplacedState, StateImage};
pub use effect::{Effect, NodeInput};
pub use event::{EventDescription, NodeEvent};
pub use leadership_transfer::TransferReason;
pub use message::PeerMessage;
pub use node::NodeMachine;
pub use request::RequestId;
#[cfg(feature = "tokio")]
pub(crate) use rolled_back::command;
pub use setup::{AutopilotConfig, NodeError, NodeSetup};
pub(crate) use status::CUT_OFF;
pub use status::{GossipStatus, MemberChanges, NodeState, NodeStatus, PeerStatus};
#[cfg(feature = "tokio")]
pub(crate) use witness::is_of_witness;

pub use crate::state_machine::NamedStateMachine;
pub use quorate_core::{
    ChangeRefused, Disk, DiskFile, DiskId, FixedMaster, LogIndex, MasterNomination, MasterSource,
    NamedMaster, Unanswered,
};
pub use quorate_dist_state::{
    Answer, ClientCall, ClientMessage, ClientRequest, Command, Commands, Found, KeyWrite, LockOp,
    LockReply, NodeMessage, Op, OtherStateMachine, Query, Rejection, Reply, Request, Seen,
    SequenceNumbers, SessionId, StateMachineOp, Tag, TicketState, WaitCall, lock_calls,
};
pub use quorate_wire::CLIENT_VERSIONS;
