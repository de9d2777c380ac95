//! Runs an election on tokio: sockets, clock and a data directory around the state machine.

use std::fmt;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{Clock as _, DiskId, Instant, Lane, NodeId, Outbox, Rng, Term, Token};
use quorate_tokio::internal::{
    EndGuard, Listeners, MainLoop, MemberEvent, MemberEvents, Newcomer, Origin, StopHandle,
};
use quorate_tokio::{
    BootClock, BoxedFuture, Ended, MemoryPermit, PeerEvent, Perform, Pulse, StateDir, Transport,
    TransportConfig, WithPermit, drive, entropy,
};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::time::timeout;

use crate::message::Message;
use crate::voter_io::{Event, Input};

mod ballot_file;
mod elector;
mod error;
mod options;

pub use error::{ElectionStartError, End};
pub use options::Options;

use ballot_file::BallotFile;
use elector::{Effect, Elector, ElectorInput};

/// A leader and its term. A term has at most one leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    /// The name of the leader.
    pub node: NodeId,
    /// The term. It rises from leader to leader, so it serves as a fencing token.
    pub term: Term,
}

/// A running leader election among a fixed set of voters. Clones are handles to the same election,
/// which ends when the last handle is dropped.
///
/// A paused or partitioned leader learns only later that another node leads. Resources that the
/// leader controls must therefore refuse any [`Leader::term`] below the highest that they have
/// seen.
///
/// All async methods are cancel safe unless they say otherwise.
#[derive(Clone)]
pub struct Election {
    shared: Arc<Shared>,
    stop: StopHandle,
}

struct Shared {
    me: NodeId,
    local: SocketAddr,
    inputs: mpsc::Sender<WithPermit<ElectorInput>>,
    leader: watch::Sender<Option<Leader>>,
    events: Listeners<Event>,
    ended: Ended<End>,
}

impl Shared {
    /// Reports the end to all handles.
    fn finish(&self, end: End) {
        self.leader.send_replace(None);
        self.events.close();
        self.ended.set(end);
    }
}

impl Election {
    /// Opens the data directory and the port, and joins the election on the current tokio runtime.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// use quorate_core::NodeId;
    /// use quorate_election::{Election, Options};
    ///
    /// # let data_dir = tempfile::tempdir()?;
    /// let me = NodeId::new("a")?;
    /// let options = Options::new("shop", me.clone(), data_dir.path()).voters([(me.clone(), "")]);
    /// let election = Election::start(options).await?;
    /// let leader = election.changed(None).await.expect("it runs").expect("one voter is a majority");
    /// assert_eq!(leader.node, me);
    /// election.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    ///
    /// The error says how to fix the problem. Nothing is left running.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped early, nothing keeps running, but the data directory stays in use
    /// until the disk has answered.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with time and network.
    pub async fn start(options: Options) -> Result<Self, ElectionStartError> {
        Self::starting(options).await
    }

    fn starting(options: Options) -> BoxedFuture<Result<Self, ElectionStartError>> {
        Box::pin(Self::launch(options))
    }

    async fn launch(options: Options) -> Result<Self, ElectionStartError> {
        options.config.validate()?;
        let me = options.me.clone();
        let voters = options.configuration();
        if voters.member(&me).is_none() {
            return Err(ElectionStartError::NoVoter { me });
        }
        let path = options.data_dir;
        let id = me.clone();
        let opened = tokio::task::spawn_blocking(move || open_data_dir(&path, id)).await;
        let (data_dir, saved, origin) = opened.map_err(std::io::Error::other)??;
        let seed = entropy();
        let config = TransportConfig {
            boot: saved.boot,
            // This election counts votes by node name only.
            disk: DiskId::NONE,
            datagrams: false,
            seed,
            ..TransportConfig::new(me.clone(), options.cluster_name, options.bind)
        };
        origin.set_members(voters.members.keys());
        let listed = voters.members.iter().map(|(id, member)| (id.clone(), member.address.clone()));
        let (transport, heard) =
            origin.bind(config, Newcomer::FixedVoter, listed.collect()).await?;
        for (id, member) in voters.members.iter().filter(|(id, _)| **id != me) {
            transport.set_peer(id.clone(), member.address.clone());
        }
        let config = options.config;
        let ballot = saved.ballot.clone();
        let transfer_max = config.election_max * 2;
        let rng = Rng::stream(seed, "election");
        let now = BootClock.now();
        let machine = Elector::new(me.clone(), config, voters, ballot.clone(), rng, now);

        let (main, inputs, stop) = MainLoop::new(INPUTS_MAX);
        let failed = main.failed.clone();
        let (ballots, written) = watch::channel((Token::default(), ballot));
        let ballot_writer =
            ballot_file::keep(data_dir, saved, written, inputs.clone(), failed.clone());
        let ballot_writer = tokio::spawn(ballot_writer);
        let listening =
            tokio::spawn(listen(me.clone(), heard, inputs.clone(), failed)).abort_handle();
        let shared = Arc::new(Shared {
            me,
            local: transport.local_addr(),
            inputs,
            leader: watch::Sender::new(None),
            events: Listeners::new(EVENTS_MAX),
            ended: Ended::new(),
        });
        let performer = Performer { shared: shared.clone(), transport, origin, ballots };
        let ended = shared.clone();
        let ending = EndGuard::new(End::Panicked, End::RuntimeEnded, move |end| ended.finish(end));
        tokio::spawn(async move {
            let end = run(machine, performer, main, transfer_max).await;
            listening.abort();
            // This frees the data directory. An error is a panic, which the runtime has reported.
            let _ = ballot_writer.await;
            ending.set(end);
        });
        Ok(Self { shared, stop })
    }

    /// The name of this node.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.shared.me
    }

    /// The address on which this node listens.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.shared.local
    }

    /// The current leader, as far as this node knows.
    #[must_use]
    pub fn leader(&self) -> Option<Leader> {
        self.shared.leader.borrow().clone()
    }

    /// The term that this node leads, if it believes that it is the leader.
    #[must_use]
    pub fn leads(&self) -> Option<Term> {
        let leader = self.shared.leader.borrow();
        leader.as_ref().filter(|leader| leader.node == self.shared.me).map(|leader| leader.term)
    }

    /// Waits until the leader differs from `known`, and returns it. `None` means that no leader is
    /// known. Leaders between two calls may be skipped.
    ///
    /// # Errors
    ///
    /// [`End`] once this node has ended.
    pub async fn changed(&self, known: Option<&Leader>) -> Result<Option<Leader>, End> {
        let mut leader = self.shared.leader.subscribe();
        tokio::select! {
            biased;
            end = self.ended() => Err(end),
            // `shared` holds the sender, so the wait never fails.
            leader = leader.wait_for(|leader| leader.as_ref() != known) => {
                Ok(leader.ok().and_then(|leader| leader.clone()))
            }
        }
    }

    /// The events from now on. A listener that lags behind by more than 256 events receives the
    /// number of missed events.
    #[must_use]
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.shared.events.subscribe()
    }

    /// Transfers leadership from this node to another voter. Returns whether the target was seen to
    /// lead before `within` elapsed. Until then this node continues to lead.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the transfer may still happen.
    pub async fn transfer_leadership(&self, to: &NodeId, within: Duration) -> bool {
        if self.leads().is_none() {
            return false;
        }
        let mut leader = self.shared.leader.subscribe();
        let input = ElectorInput::Election(Input::TransferLeadership { to: to.clone() });
        // An error means that the election has ended.
        let _ = self.shared.inputs.send(input.into()).await;
        let target_leads = |leader: &Option<Leader>| is_leader(leader.as_ref(), to);
        tokio::select! {
            biased;
            waited = timeout(within, leader.wait_for(target_leads)) => matches!(waited, Ok(Ok(_))),
            _ = self.ended() => false,
        }
    }

    /// Transfers leadership if this node leads, stops, and waits until the port and the data
    /// directory are free.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the election still stops.
    pub async fn stop(self) -> End {
        self.stop.stop();
        self.ended().await
    }

    /// Waits until this node has ended, and returns the reason.
    pub async fn ended(&self) -> End {
        self.shared.ended.wait().await
    }
}

impl fmt::Debug for Election {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Election").field("id", &self.shared.me).finish_non_exhaustive()
    }
}

fn is_leader(leader: Option<&Leader>, node: &NodeId) -> bool {
    leader.is_some_and(|leader| leader.node == *node)
}

/// Opens and locks the data directory. Blocks on the disk.
fn open_data_dir(
    path: &Path,
    me: NodeId,
) -> Result<(StateDir, BallotFile, Origin), ElectionStartError> {
    let (data_dir, saved) = ballot_file::open(path, me)?;
    let term = saved.ballot.term;
    let origin = Origin::open(path, (term > Term(0)).then_some(term))?;
    Ok((data_dir, saved, origin))
}

/// Turns transport events into inputs. An error of `failed` means that the election is ending already.
async fn listen(
    me: NodeId,
    mut events: MemberEvents<Message>,
    inputs: mpsc::Sender<WithPermit<ElectorInput>>,
    failed: mpsc::Sender<End>,
) {
    while let Some(event) = events.next().await {
        let (input, room) = match event {
            MemberEvent::Peer(PeerEvent::Message { from, message, room, .. }) => {
                (Input::Received { from, message }, room)
            }
            // The host reports that the process is gone, so there is no need for the timeout.
            MemberEvent::Peer(PeerEvent::Lost { peer, refused: true }) => {
                (Input::LeaderLost { leader: peer }, MemoryPermit::default())
            }
            MemberEvent::Peer(PeerEvent::Connected(_) | PeerEvent::Lost { .. }) => continue,
            MemberEvent::Peer(PeerEvent::DuplicateId) => {
                let _ = failed.try_send(End::DuplicateId);
                continue;
            }
            // New voters may be a majority, and must not elect a leader for a term that has had one.
            MemberEvent::Admitted(admission) => (
                Input::TermSeen { term: admission.term, from: me.clone() },
                MemoryPermit::default(),
            ),
            MemberEvent::DiskFailed(error) => {
                let _ = failed.try_send(End::Disk(error.to_string()));
                continue;
            }
        };
        if inputs.send(WithPermit::new(ElectorInput::Election(input), room)).await.is_err() {
            return;
        }
    }
}

impl From<WithPermit<Self>> for ElectorInput {
    fn from(held: WithPermit<Self>) -> Self {
        held.release()
    }
}

/// Runs the state machine until the election is stopped or cannot continue. Returns the reason.
async fn run(
    mut machine: Elector,
    mut performer: Performer,
    mut main: MainLoop<WithPermit<ElectorInput>, End>,
    transfer_max: Duration,
) -> End {
    let end = main.run(&mut machine, &mut performer).await.err().unwrap_or(End::Asked);
    if end == End::Asked && machine.leads() {
        let now = BootClock.now();
        let mut out = Outbox::new();
        let is_transferring = machine.transfer_before_stop(now, &mut out);
        for effect in out.drain() {
            // The election ends anyway.
            let _ = performer.perform(now, effect);
        }
        let me = performer.shared.me.clone();
        let mut leader = performer.shared.leader.subscribe();
        let has_moved = |leader: &Option<Leader>| !is_leader(leader.as_ref(), &me);
        let transferred = async {
            let wait = if is_transferring { transfer_max } else { Duration::ZERO };
            let _ = timeout(wait, leader.wait_for(has_moved)).await;
        };
        let inputs = &mut main.inputs;
        let pulse = Pulse::new();
        // If the transfer fails, the others elect a leader after their timeout.
        let _ = drive(&mut machine, &BootClock, inputs, &mut performer, &pulse, transferred).await;
    }
    drop(main.inputs);
    performer.shared.leader.send_replace(None);
    performer.transport.close(Transport::CLOSE_MAX).await;
    end
}

struct Performer {
    shared: Arc<Shared>,
    transport: Transport,
    /// Dropped before `ballots`, whose end releases the data directory.
    origin: Origin,
    ballots: watch::Sender<(Token, quorate_core::Ballot)>,
}

impl Perform<Elector> for Performer {
    type Error = End;

    fn perform(&mut self, _: Instant, effect: Effect) -> Result<(), Self::Error> {
        match effect {
            Effect::Persist(token, ballot) => {
                self.origin.raise_term(ballot.term);
                self.ballots.send_replace((token, ballot));
            }
            Effect::Send(to, message) => {
                self.transport.send_message(&to, Lane::Urgent, &message);
            }
            Effect::Notify(event) => {
                tracing::info!(?event);
                self.shared.events.send(event);
            }
        }
        Ok(())
    }

    fn turned(&mut self, _: Instant, machine: &Elector) -> Result<(), Self::Error> {
        let leader = machine.leader().map(|(node, term)| Leader { node, term });
        self.shared.leader.send_if_modified(|known| {
            let is_news = *known != leader;
            *known = leader;
            is_news
        });
        Ok(())
    }
}

/// The number of events by which a listener may lag behind.
const EVENTS_MAX: usize = 256;

/// The number of inputs that may wait for the state machine before senders must wait.
const INPUTS_MAX: usize = 1_024;
