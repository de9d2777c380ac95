//! Replicates any state machine in the simulator, and checks every replica against a reference
//! copy.

use std::sync::{Arc, Mutex};

use quorate_core::{DiskId, RawStateMachine, Token};
use quorate_replication::ProposalId;
use quorate_sim_engine::machine::{Actions, MachineEvent, MachineWorld, Start};
use quorate_sim_engine::{Observation, Seat};

use super::reference_copy::{Audit, Audited, CheckReply, lock};
use super::replica::{Replica, ReplicaInput, ReplicaMessage, ReplicaOutput, id_of};

/// A world that replicates the state machine from `make` with the production voter, log, journal and
/// codec. `command` turns the number of a client request into a command.
///
/// After every step the world compares each replica with a reference copy of the state machine that
/// applied the same commands and never restored a snapshot:
///
/// - `K5`: each applied entry produced the same response and the same digest.
/// - `restore`: each restored snapshot has the digest of the reference copy at that entry.
/// - `R3`: all replicas apply the same entry at an index.
/// - `R9`: in the calm phase, all replicas that stay up apply the whole log of a leader.
///
/// Add more conditions with [`MachineWorld::always`].
///
/// The replicas are those of `quorate_raft::Raft`.
///
/// # Example
///
/// ```
/// use bytes::Bytes;
/// use quorate_core::{Applied, RestoreError, RawStateMachine};
/// use quorate_sim::cluster::replicas;
/// use quorate_sim::{Swarm, hunt, machine};
///
/// #[derive(Default)]
/// struct Sum(u64);
/// impl RawStateMachine for Sum {
///     fn apply(&mut self, _: Applied, command: &[u8]) -> Bytes {
///         self.0 += command.iter().map(|byte| u64::from(*byte)).sum::<u64>();
///         Bytes::from(self.0.to_string())
///     }
///     fn snapshot(&self) -> Bytes { self.0.to_le_bytes().to_vec().into() }
///     fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
///         let bytes = snapshot.try_into().map_err(|_| RestoreError("eight bytes".to_owned()))?;
///         self.0 = u64::from_le_bytes(bytes);
///         Ok(())
///     }
///     fn digest(&self) -> u64 { self.0 }
/// }
///
/// let world = || replicas(Sum::default, |number| vec![number as u8]);
/// let hunt = hunt(machine::plans(&Swarm::default(), 0..5), |_| world());
/// assert!(hunt.found.is_none(), "{hunt}");
/// ```
pub fn replicas<S: RawStateMachine + 'static>(
    make: impl Fn() -> S + 'static,
    command: impl Fn(u32) -> Vec<u8> + 'static,
) -> MachineWorld<Replica<S>> {
    compared_by(S::digest, |_| Ok(()), make, command)
}

/// As [`replicas`], with another digest for the comparison of the states, and a check of each reply.
pub(super) fn compared_by<S: RawStateMachine + 'static>(
    digest: fn(&S) -> u64,
    check_reply: CheckReply,
    make: impl Fn() -> S + 'static,
    command: impl Fn(u32) -> Vec<u8> + 'static,
) -> MachineWorld<Replica<S>> {
    let audit = Arc::new(Mutex::new(Audit::new(make(), digest, check_reply)));
    let shared = Arc::clone(&audit);
    let start =
        move |start: &Start| Replica::new(start, || Audited::new(make(), Arc::clone(&shared)));
    let input = move |event: MachineEvent<'_>| input(event, &command);
    MachineWorld::new(start, input, perform)
        .without_twins()
        .leads(Replica::leads)
        .shows(shows)
        .words(words)
        .check(move |_| lock(&audit).wrong.take().map_or(Ok(()), Err))
        .eventually("R9", |core| {
            let leader = core.iter().find(|(_, replica)| replica.leads());
            leader.is_some_and(|(_, leader)| {
                let tip = leader.tip();
                let has_it = |(_, replica): (Seat, &Replica<S>)| replica.applied() == tip;
                tip.term == leader.voter().term() && core.iter().all(has_it)
            })
        })
}

fn input(event: MachineEvent<'_>, command: &impl Fn(u32) -> Vec<u8>) -> Option<ReplicaInput> {
    Some(match event {
        MachineEvent::Message { from, bytes } => {
            let from = id_of(from);
            let message = quorate_wire::decode(bytes).ok()?;
            ReplicaInput::Received { from, disk: DiskId::NONE, message }
        }
        MachineEvent::Connected(peer) => ReplicaInput::PeerConnected(id_of(peer)),
        MachineEvent::Lost(peer) => ReplicaInput::PeerLost(id_of(peer)),
        MachineEvent::Persisted { records } => ReplicaInput::Persisted(Token(records)),
        // The other replicas see a clean stop as a crash.
        MachineEvent::Stopping => return None,
        MachineEvent::Asked { id, number } => {
            ReplicaInput::Propose { id: ProposalId(id), command: command(number).into() }
        }
    })
}

fn perform(output: ReplicaOutput, actions: &mut Actions) {
    match output {
        ReplicaOutput::Persist { record, .. } => actions.persist(record),
        ReplicaOutput::Send { to, message, .. } => {
            let Ok(to) = to.to_string().parse() else { return };
            let bytes = quorate_wire::encode(&message);
            let bytes = bytes.expect("a message of a simulated replica is within the limit");
            // The replica itself holds messages back until their records are durable.
            actions.send_now(to, bytes);
        }
        ReplicaOutput::Applied { id, answer, .. } => actions.reply(id.0, answer),
        // The audit reports a snapshot that cannot be restored.
        ReplicaOutput::Proposed { .. }
        | ReplicaOutput::Refused { .. }
        | ReplicaOutput::ChangeRefused { .. }
        | ReplicaOutput::Unknown { .. }
        | ReplicaOutput::Readable { .. }
        | ReplicaOutput::ReadRefused { .. }
        | ReplicaOutput::Distrusted { .. }
        | ReplicaOutput::Diverged { .. }
        | ReplicaOutput::Failed(_) => {}
    }
}

fn shows<S: RawStateMachine>(replica: &Replica<S>) -> Observation {
    let named = [
        ("applied up to", replica.applied().to_string()),
        ("last entry", replica.tip().to_string()),
        ("digest", format!("{:x}", replica.state().digest())),
    ];
    Observation {
        role: if replica.leads() { "leader" } else { "follower" }.to_owned(),
        leads: replica.leads(),
        term: Some(replica.voter().term().0),
        state: named.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
    }
}

fn words(bytes: &[u8]) -> String {
    let message = quorate_wire::decode::<ReplicaMessage>(bytes);
    message.map_or_else(|error| error.to_string(), |message| format!("{message:?}"))
}
