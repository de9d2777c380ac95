//! [`DryRuns`]: asks the other members how their builds read a command of the state machine.
//!
//! A dry run looks like a forwarded command, but starts with bytes that no state machine can decode, so it never reaches
//! the log. 0.1.3 sends and expects this form.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::{BootClock, Clock as _, ConsistencyLevel, Instant, Lane, LogId, NodeId};
use quorate_kv::{Answer, Command, Op, Reply, Request, Revision, StateMachineOp};
use quorate_machine::internal::recode_command;
use quorate_machine::{NamedStateMachine, PeerMessage};
use quorate_tokio::Transport;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

const PREFIX: &[u8] = &[0xc1, 0xc1];

/// The IDs of forwarded requests stay far below this one.
const FIRST_ID: u64 = 1 << 63;

/// How long a node that has just started waits for a member before it assumes that the member is down.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// How long a member may leave all dry runs unanswered before it is assumed to hang.
pub(super) const SILENCE_MAX: Duration = Duration::from_millis(1500);

/// A member's response to a dry run.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Echo {
    build: u32,
    /// The highest version of the state machine that it supports.
    pub(super) supported: u32,
    /// The active version, as far as it knows.
    active: u32,
    /// The command after decoding and encoding; `None` if the member cannot read it.
    pub(super) command: Option<Bytes>,
}

/// A dry run that has no response yet.
#[derive(Debug)]
struct Waiting {
    peer: NodeId,
    caller: oneshot::Sender<Option<Echo>>,
}

/// The dry runs of a node with a state machine.
#[derive(Debug)]
pub(crate) struct DryRuns {
    /// The state machine, in its initial state.
    pub(crate) state_machine: NamedStateMachine,
    /// Identifies the executable and the type of the state machine.
    build: u32,
    active: AtomicU32,
    /// The peers that need no dry run on their current connection: they run this build, or a release without dry runs.
    trusted: Mutex<BTreeSet<NodeId>>,
    waiting: Mutex<BTreeMap<u64, Waiting>>,
    /// When each peer was first sent a dry run after its last response.
    silent_since: Mutex<BTreeMap<NodeId, Instant>>,
    next: AtomicU64,
    /// When a command first had the agreement of a quorum.
    first_wait: OnceLock<Instant>,
}

impl DryRuns {
    /// `seed` keeps responses to an earlier process from matching. The first call reads the executable.
    pub(crate) fn new(state_machine: NamedStateMachine, seed: u64) -> Self {
        let build =
            crc32c::crc32c_append(executable_checksum(), state_machine.type_name().as_bytes());
        let active = AtomicU32::new(0);
        let next = AtomicU64::new(FIRST_ID + (seed >> 16));
        Self {
            state_machine,
            build,
            active,
            trusted: Mutex::default(),
            waiting: Mutex::default(),
            silent_since: Mutex::default(),
            next,
            first_wait: OnceLock::new(),
        }
    }

    /// The highest version known to be active; 0 until the state machine has begun.
    pub(crate) fn active(&self) -> u32 {
        self.active.load(Ordering::Relaxed)
    }

    /// Records that `version` is active.
    pub(crate) fn saw_active(&self, version: u32) {
        self.active.fetch_max(version, Ordering::Relaxed);
    }

    /// Whether `peer` needs no dry run.
    pub(super) fn trusts(&self, peer: &NodeId) -> bool {
        self.trusted.lock().contains(peer)
    }

    /// Whether `peer` had been silent for [`SILENCE_MAX`] by the time `at`, and hasn't responded since.
    pub(super) fn hangs(&self, peer: &NodeId, at: Instant) -> bool {
        self.silent_since.lock().get(peer).is_some_and(|since| *since + SILENCE_MAX <= at)
    }

    /// Whether a member that hasn't responded can be assumed to be down. The time counts from the first call.
    pub(super) fn has_had_time_to_connect(&self) -> bool {
        let now = BootClock.now();
        now.since(*self.first_wait.get_or_init(|| now)) >= CONNECT_MAX
    }

    /// The connection to `peer` has changed, so it may run another build now, and its open dry runs are lost.
    pub(crate) fn forget(&self, peer: &NodeId) {
        self.trusted.lock().remove(peer);
        self.silent_since.lock().remove(peer);
        self.waiting.lock().retain(|_, run| run.peer != *peer);
    }

    /// Sends `command` to `peer`. The response is `None` if the peer takes no part in dry runs.
    pub(super) fn ask(
        &self,
        transport: &Transport,
        peer: &NodeId,
        command: &[u8],
    ) -> oneshot::Receiver<Option<Echo>> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        let mut waiting = self.waiting.lock();
        waiting.retain(|_, run| !run.caller.is_closed());
        waiting.insert(id, Waiting { peer: peer.clone(), caller: answer });
        drop(waiting);
        self.silent_since.lock().entry(peer.clone()).or_insert_with(|| BootClock.now());
        let name = self.state_machine.name().to_owned();
        let command = [PREFIX, command].concat().into();
        let command =
            Command { tag: None, op: Op::StateMachine(StateMachineOp::Apply { name, command }) };
        let request = Request::Write { command, level: ConsistencyLevel::Quorum };
        send(transport, peer, &PeerMessage::Forward { id, wait_ms: 0, request });
        answered
    }

    /// Handles `message` if it belongs to a dry run, and returns whether it did.
    pub(crate) fn handle(
        &self,
        transport: &Transport,
        from: &NodeId,
        message: &PeerMessage,
    ) -> bool {
        match message {
            PeerMessage::Forward { id, request: Request::Write { command, .. }, .. }
                if *id >= FIRST_ID =>
            {
                let Some(answer) = self.echo(&command.op) else { return false };
                send(transport, from, &PeerMessage::Answer { id: *id, answer });
            }
            PeerMessage::Answer { id, answer } if *id >= FIRST_ID => {
                // Even a response that comes too late shows that the peer doesn't hang.
                self.silent_since.lock().remove(from);
                let Some(Waiting { caller, .. }) = self.waiting.lock().remove(id) else {
                    return true;
                };
                let echo = match answer {
                    Answer::Written { reply: Reply::StateMachine { answer, .. }, .. } => {
                        quorate_raft::decode::<Echo>(answer).ok()
                    }
                    _ => None,
                };
                if echo.as_ref().is_none_or(|echo| echo.build == self.build) {
                    self.trusted.lock().insert(from.clone());
                }
                if let Some(echo) = &echo {
                    self.saw_active(echo.active);
                }
                // An error means that the caller has given up.
                let _ = caller.send(echo);
            }
            _ => return false,
        }
        true
    }

    fn echo(&self, op: &Op) -> Option<Answer> {
        let Op::StateMachine(StateMachineOp::Apply { name, command }) = op else { return None };
        if name != self.state_machine.name() {
            return None;
        }
        let command = command.strip_prefix(PREFIX)?;
        let recode =
            std::panic::AssertUnwindSafe(|| recode_command(&self.state_machine, command).ok());
        let command = std::panic::catch_unwind(recode).ok().flatten();
        let echo = Echo {
            build: self.build,
            supported: self.state_machine.supported_version(),
            active: self.active(),
            command,
        };
        let reply = Reply::StateMachine {
            answer: quorate_raft::encode(&echo).ok()?,
            revision: Revision(0),
        };
        Some(Answer::Written {
            reply,
            at: LogId::ZERO,
            reached: ConsistencyLevel::Quorum,
            acked: Vec::new(),
        })
    }
}

/// If the message is lost, the dry run times out and is repeated.
fn send(transport: &Transport, to: &NodeId, message: &PeerMessage) {
    if let Ok(bytes) = quorate_wire::encode(message) {
        let _ = transport.send(to, Lane::Live, bytes.into());
    }
}

/// If the executable cannot be read, this is a random number, so every command gets a dry run.
fn executable_checksum() -> u32 {
    static CHECKSUM: OnceLock<u32> = OnceLock::new();
    let read = || -> io::Result<u32> {
        // On Linux this is the running program, even if a deployment has replaced its file.
        let file = std::fs::File::open("/proc/self/exe");
        let mut file = file.or_else(|_| std::fs::File::open(std::env::current_exe()?))?;
        let mut checksum = 0;
        let mut buffer = vec![0; 1 << 20];
        while let length @ 1.. = file.read(&mut buffer)? {
            checksum = crc32c::crc32c_append(checksum, &buffer[..length]);
        }
        Ok(checksum)
    };
    *CHECKSUM.get_or_init(|| read().unwrap_or_else(|_| quorate_tokio::entropy() as u32))
}
