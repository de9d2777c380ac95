//! Leader election without a log: a fixed configuration, and the term as fencing token.

use quorate_core::{
    Ballot, Configuration, Instant, LogId, LogIndex, LogView, Machine, NodeId, Outbox, Rng,
};

use crate::config::Config;
use crate::voter::Voter;
use crate::voter_io::{Input, Output};

/// A log without entries, with a configuration that never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EmptyLog {
    configuration: Configuration,
}

impl EmptyLog {
    /// An empty log with the given configuration.
    #[must_use]
    pub const fn new(configuration: Configuration) -> Self {
        Self { configuration }
    }
}

impl LogView for EmptyLog {
    fn tip(&self) -> LogId {
        LogId::ZERO
    }

    fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    fn commit(&self) -> LogIndex {
        LogIndex::ZERO
    }
}

/// A [`Voter`] on top of an [`EmptyLog`], as a state machine.
///
/// ```
/// use quorate_core::{Ballot, Configuration, Instant, Machine, NodeId, Outbox, Rng, Term};
/// use quorate_election::{Config, Input, Output, Role, StandaloneElection};
///
/// let me = NodeId::new("a")?;
/// let members = Configuration::of_voters([me.clone()]);
/// let config = Config::lan();
/// let ballot = Ballot::default();
/// let rng = Rng::seeded(1);
/// let now = Instant::ZERO;
/// let mut election = StandaloneElection::new(me, config, members, ballot, rng, now);
/// let mut out = Outbox::new();
/// election.wake(Instant::from_millis(300), &mut out); // the election timeout has passed
/// let vote = election.voter().ballot().clone(); // ordered by `Output::Persist`
/// election.handle(Instant::from_millis(301), Input::Persisted(vote), &mut out);
/// assert_eq!((election.voter().role(), election.voter().term()), (Role::Leader, Term(1)));
/// # Ok::<(), quorate_core::InvalidNodeId>(())
/// ```
#[derive(Debug)]
pub struct StandaloneElection {
    voter: Voter,
    log: EmptyLog,
}

impl StandaloneElection {
    /// Creates the voter `me` of `configuration`, like [`Voter::new`].
    ///
    /// # Panics
    ///
    /// If `config` does not [`validate`](Config::validate).
    #[must_use]
    pub fn new(
        me: NodeId,
        config: Config,
        configuration: Configuration,
        ballot: Ballot,
        rng: Rng,
        now: Instant,
    ) -> Self {
        Self { voter: Voter::new(me, config, ballot, rng, now), log: EmptyLog::new(configuration) }
    }

    /// As [`Voter::skipping_stalls`].
    #[must_use]
    pub fn skipping_stalls(self, now: Instant) -> Self {
        Self { voter: self.voter.skipping_stalls(now), ..self }
    }

    /// The voter.
    #[must_use]
    pub const fn voter(&self) -> &Voter {
        &self.voter
    }
}

impl Machine for StandaloneElection {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input, out: &mut Outbox<Output>) {
        // Without a log, the transfer target has always caught up.
        let target = match &input {
            Input::TransferLeadership { to } => Some(to.clone()),
            _ => None,
        };
        self.voter.step(now, input, &self.log, out);
        if let Some(peer) = target.filter(|target| self.voter.transfer_target() == Some(target)) {
            self.voter.step(now, Input::CaughtUp { peer }, &self.log, out);
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
        self.voter.wake(now, &self.log, out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.voter.deadline()
    }
}
