//! The tokio driver of [`Replicated`]: it connects the state machine to sockets, a clock and a
//! journal, and returns a [`Running`] handle.
//!
//! Rolled-back writes stay in files named `rejected-..`, which this driver neither reads nor deletes.

use std::sync::Arc;

use quorate_core::{
    Ballot, Clock as _, Configuration, Durability, Identity, Instant, MasterSource, NodeId,
    RawStateMachine, Record, Recovered, Rng,
};
use quorate_tokio::internal::{
    EndGuard, MainLoop, MemberEvent, MemberEvents, Origin, next_identity,
};
use quorate_tokio::{
    BootClock, FileDisk, Journal, JournalOptions, PeerEvent, StorageThread, TransportConfig,
    WithPermit, entropy,
};
use tokio::sync::mpsc;

use crate::config::Config;
use crate::consensus::leadership::Leadership;
use crate::named_master::Mastership;
use crate::replicated::Replicated;
use crate::replicated::io::{ReplicatedInput, ReplicatedMessage};

mod consistency_level;
mod error;
mod handle;
mod joining_mark;
mod member;
mod options;
mod peer_addresses;
mod perform;

pub use consistency_level::Written;
pub use error::{End, ProposeError, ReadError, ReplicationStartError};
pub use handle::Running;
pub use options::Options;

use handle::Shared;
use joining_mark::JoiningMark;
use member::{Member, MemberInput};
use peer_addresses::PeerAddresses;
use perform::Performer;

impl<S: RawStateMachine + 'static> Replicated<S> {
    /// Opens the data directory and the port and replicates `state` on the current tokio runtime,
    /// under the master that `source` names. It runs until [`stop`](Running::stop) is called or the
    /// last handle is dropped.
    ///
    /// `state` is the state before the first command. The commands in the data directory are
    /// applied to it.
    ///
    /// # Errors
    ///
    /// [`ReplicationStartError`]; its text names the fix. Nothing runs then.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future before it is ready leaves nothing running.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with time and network.
    pub async fn start(
        options: Options,
        state: S,
        source: impl MasterSource + 'static,
    ) -> Result<Running<S>, ReplicationStartError> {
        let pace = options.pace;
        let mastership =
            |me: &NodeId, ballot, rng, now| Mastership::new(me.clone(), pace, ballot, rng, now);
        let running = Running::start(options, state, mastership).await?;
        tokio::spawn(follow(source, running.shared.clone()));
        Ok(running)
    }
}

impl<S: RawStateMachine + 'static, L: Leadership> Running<S, L> {
    /// As [`Replicated::start`], with any leadership. `lead` creates it for this node, with the ballot
    /// from its disk.
    ///
    /// # Errors
    ///
    /// [`ReplicationStartError`]; its text names the fix. Nothing runs then.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future before it is ready leaves nothing running.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with time and network.
    pub async fn start(
        options: Options,
        state: S,
        lead: impl FnOnce(&NodeId, Ballot, Rng, Instant) -> L,
    ) -> Result<Self, ReplicationStartError> {
        check_config(&options.config)?;
        let opening = tokio::task::spawn_blocking(move || (open_journal(&options), options));
        let joined = opening.await.map_err(|error| ReplicationStartError::Disk(error.to_string()));
        let (opened, options) = joined?;
        let Opened { journal, recovered, identity, joining, origin } = opened?;
        let first_members = options.first_configuration();
        let newcomer = options.newcomer();
        let config = TransportConfig {
            boot: identity.boot,
            disk: identity.disk,
            datagrams: false,
            seed: entropy(),
            advertise: options.members.get(&options.me).cloned().unwrap_or_default(),
            ..TransportConfig::new(options.me.clone(), options.cluster_name, options.bind)
        };
        let (transport, events) = origin.bind(config, newcomer, options.members.clone()).await?;
        let now = BootClock.now();
        let me = options.me;
        let rng = Rng::stream(entropy(), me.as_str());
        let leadership = lead(&me, recovered.ballot.clone(), rng, now);
        let node = (me, identity.disk);
        let mut machine =
            Replicated::led_by(leadership, node, options.config, &recovered, state, now)?;
        if joining.is_some() {
            machine.set_joining();
        }

        let (main, inputs, stop) = MainLoop::new(INPUTS_MAX);
        let failed = main.failed.clone();
        let persisted = inputs.clone();
        let disk_failed = failed.clone();
        let storage = StorageThread::start(journal, Durability::Fsync, move |done| match done {
            // The main loop never waits for this thread, so this thread may wait for the main loop.
            Ok(token) => drop(persisted.blocking_send(ReplicatedInput::Persisted(token).into())),
            Err(error) => drop(disk_failed.try_send(End::Disk(error.to_string()))),
        })
        .map_err(|error| ReplicationStartError::Disk(error.to_string()))?;
        let local = transport.local_addr();
        let shared = Arc::new(Shared::new(identity.node, identity.disk, inputs, failed, local));
        let receiving =
            tokio::spawn(receive_events(events, first_members, shared.clone())).abort_handle();
        let addresses = PeerAddresses::new(shared.me.clone(), options.members, &transport);
        let performer =
            Performer::new(shared.clone(), transport, addresses, storage, joining, origin);
        let ended = shared.clone();
        let ending = EndGuard::new(End::Panicked, End::RuntimeEnded, move |end| {
            ended.retire();
            ended.ended.set(end);
        });
        let running = tokio::spawn(run(ending, Member(machine), performer, main));
        tokio::spawn(async move {
            // An error is a panic, for example in the state machine.
            let _ = running.await;
            receiving.abort();
        });
        Ok(Self { shared, stop })
    }
}

/// Checks that the limits are consistent, and that the largest append fits into a message.
fn check_config(config: &Config) -> Result<(), ReplicationStartError> {
    config.validate()?;
    let bytes = config.command_bytes.max(config.batch_bytes);
    if bytes > APPEND_BYTES_MAX {
        return Err(ReplicationStartError::AppendTooLarge { bytes });
    }
    Ok(())
}

struct Opened {
    journal: Journal,
    recovered: Recovered,
    identity: Identity,
    joining: Option<JoiningMark>,
    origin: Origin,
}

/// Opens the journal and writes this node's identity and the number of this start.
fn open_journal(options: &Options) -> Result<Opened, ReplicationStartError> {
    let disk = Box::new(FileDisk::open(&options.data_dir)?);
    let (mut journal, recovered) = Journal::open(disk, JournalOptions::default())?;
    let identity = next_identity(&options.me, recovered.identity.as_ref())
        .map_err(|theirs| ReplicationStartError::OtherNode { ours: options.me.clone(), theirs })?;
    let written = journal.write(&Record::Identity(identity.clone())).and_then(|()| journal.sync());
    written.map_err(|error| ReplicationStartError::Disk(error.to_string()))?;
    let joining = JoiningMark::open(options, &mut journal, &recovered)
        .map_err(|error| ReplicationStartError::Disk(error.to_string()))?;
    let has_log = recovered.snapshot.is_some() || !recovered.entries.is_empty();
    let origin = Origin::open(&options.data_dir, has_log.then_some(recovered.ballot.term))
        .map_err(|error| ReplicationStartError::Disk(error.to_string()))?;
    Ok(Opened { journal, recovered, identity, joining, origin })
}

/// Passes the source's nominations to the machine until the node ends.
async fn follow<S: RawStateMachine + 'static>(
    source: impl MasterSource + 'static,
    shared: Arc<Shared<S, Mastership>>,
) {
    let inputs = shared.inputs.clone();
    let mut forwarding = tokio::spawn(forward_named_masters(source, inputs));
    tokio::select! {
        biased;
        _ = shared.ended.wait() => forwarding.abort(),
        ended = &mut forwarding => {
            // Without the source the last named master would stay forever.
            if ended.is_err_and(|error| error.is_panic()) {
                shared.fail(End::Panicked);
            }
        }
    }
}

async fn forward_named_masters(
    mut source: impl MasterSource,
    inputs: mpsc::Sender<MemberInput<Mastership>>,
) {
    loop {
        let nomination = source.named().await;
        tracing::info!(epoch = nomination.epoch.0, owner = %nomination.owner, "the source named a master");
        if inputs.send(ReplicatedInput::Named(nomination).into()).await.is_err() {
            return;
        }
    }
}

/// Turns transport events into inputs.
async fn receive_events<S, L: Leadership>(
    mut events: MemberEvents<ReplicatedMessage<L::Message>>,
    first_members: Configuration,
    shared: Arc<Shared<S, L>>,
) {
    while let Some(event) = events.next().await {
        let input = match event {
            MemberEvent::Peer(event) => peer_input(event, &shared),
            MemberEvent::Admitted(admission) => {
                admission.is_first_member.then(|| MemberInput::Bootstrap(first_members.clone()))
            }
            MemberEvent::DiskFailed(error) => {
                shared.fail(End::Disk(error.to_string()));
                None
            }
        };
        if let Some(input) = input
            && shared.inputs.send(input).await.is_err()
        {
            return;
        }
    }
}

fn peer_input<S, L: Leadership>(
    event: PeerEvent<ReplicatedMessage<L::Message>>,
    shared: &Shared<S, L>,
) -> Option<MemberInput<L>> {
    Some(match event {
        PeerEvent::Message { from, disk, message, room } => {
            let input = ReplicatedInput::Received { from, disk, message };
            MemberInput::Event(WithPermit::new(input, room))
        }
        PeerEvent::Connected(peer) => {
            shared.connected.lock().insert(peer.clone());
            ReplicatedInput::PeerConnected(peer).into()
        }
        PeerEvent::Lost { peer, .. } => {
            shared.connected.lock().remove(&peer);
            ReplicatedInput::PeerLost(peer).into()
        }
        PeerEvent::DuplicateId => {
            shared.fail(End::DuplicateId);
            return None;
        }
    })
}

/// Runs the machine until it is stopped or fails. `ending` is the first argument so that it is
/// dropped last, after a turn that may still publish results.
async fn run<S: RawStateMachine, L: Leadership>(
    ending: EndGuard<End>,
    mut machine: Member<S, L>,
    mut performer: Performer<S, L>,
    mut main: MainLoop<MemberInput<L>, End>,
) {
    let end = main.run(&mut machine, &mut performer).await.err().unwrap_or(End::Asked);
    // No further request can arrive, and the storage thread does not wait for this loop.
    drop(main.inputs);
    performer.finish().await;
    // The disk may have failed while it wrote the last promises.
    ending.set(match (end, main.failure.try_recv()) {
        (End::Asked, Ok(why @ End::Disk(_))) => why,
        (end, _) => end,
    });
}

impl<N, M> From<WithPermit<Self>> for ReplicatedInput<N, M> {
    fn from(held: WithPermit<Self>) -> Self {
        held.release()
    }
}

/// The largest append, in bytes. A message of the transport holds 8 MiB, including other fields.
const APPEND_BYTES_MAX: usize = 7 << 20;

/// The most inputs that may wait for the machine. Further senders must wait.
const INPUTS_MAX: usize = 4_096;
