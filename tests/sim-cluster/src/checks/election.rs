//! Checks of the election: terms, votes, leaders and leadership transfers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_core::{Ballot, Configuration, DiskId, Instant, NodeId, Term};
use quorate_election::Role;
use quorate_machine::TransferReason;
use quorate_sim_engine::{Seat, SeatSet, Violation};

use super::configurations::ConfigurationView;
use super::majority;
use crate::node::program::NodeProgram;
use crate::settings::Settings;

#[derive(Debug)]
pub(super) struct ElectionCheck {
    leaders: BTreeMap<Term, (Seat, DiskId)>,
    /// The candidate that each voter granted its vote, by message.
    grants: BTreeMap<(Term, Seat, DiskId), Seat>,
    /// The candidate in each voter's durable ballot.
    ballots: BTreeMap<(Term, Seat, DiskId), NodeId>,
    nodes: Vec<NodeTerms>,
    /// How long a leader may lead without hearing a majority, in nanoseconds in which it ran.
    unheard_max: u64,
    heard: Vec<u64>,
    /// The nodes that believe they lead.
    leading: SeatSet,
    /// The nodes to which the leader of a term sent `TimeoutNow`.
    transfer_targets: BTreeSet<(Term, Seat)>,
    /// When each node began to lead, on its own clock.
    led_at: Vec<Instant>,
    election: quorate_election::Config,
    /// For each node, the earliest time at which it can have been without a majority for too long.
    /// No check is needed before.
    look_again: Vec<Instant>,
}

/// The terms of one node.
#[derive(Debug, Clone, Copy, Default)]
struct NodeTerms {
    /// The highest term in any message it sent, over all its lives.
    highest_sent_term: Term,
    /// Its term after the last step; zero in a new life.
    current: Term,
}

impl ElectionCheck {
    pub(super) fn new(settings: &Settings) -> Self {
        let timeout = settings.election.election_max + settings.election.heartbeat;
        Self {
            leaders: BTreeMap::new(),
            grants: BTreeMap::new(),
            ballots: BTreeMap::new(),
            nodes: vec![NodeTerms::default(); settings.ids.len()],
            unheard_max: 2 * timeout.as_nanos() as u64,
            heard: Vec::new(),
            leading: SeatSet::NONE,
            transfer_targets: BTreeSet::new(),
            led_at: vec![Instant::ZERO; settings.ids.len()],
            election: settings.election.clone(),
            look_again: vec![Instant::ZERO; settings.ids.len()],
        }
    }

    /// The disk of `seat` is replaced, so its earlier terms do not bind the node.
    pub(super) fn replaced(&mut self, seat: Seat) {
        self.nodes[seat.index()] = NodeTerms::default();
    }

    /// E5: a restart must keep every term that the node has sent.
    pub(super) fn booted(&mut self, seat: Seat, term: Term) -> Result<(), Violation> {
        let node = &mut self.nodes[seat.index()];
        node.current = term;
        self.leading = self.leading.minus(SeatSet::only(seat));
        self.look_again[seat.index()] = Instant::ZERO;
        if term < node.highest_sent_term {
            let message =
                format!("{seat} had sent {:?} and restarted in {term:?}", node.highest_sent_term);
            return Err(Violation::new("E5", message));
        }
        Ok(())
    }

    /// Checks the terms after a step. Returns whether the node leads.
    pub(super) fn stepped(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        view: Option<&ConfigurationView>,
        since: Instant,
    ) -> Result<bool, Violation> {
        let node = &mut self.nodes[seat.index()];
        let voter = program.machine.voter();
        node.highest_sent_term = node.highest_sent_term.max(program.highest_sent_term);
        if voter.term() < node.current {
            let message =
                format!("the term of {seat} fell from {:?} to {:?}", node.current, voter.term());
            return Err(Violation::new("E5", message));
        }
        node.current = voter.term();
        let leads = voter.role() == Role::Leader;
        if leads {
            if !self.leading.contains(seat) {
                // Votes may have arrived long before the election was won, so the time counts from
                // the start of the leadership.
                self.look_again[seat.index()] =
                    program.ran_until + Duration::from_nanos(self.unheard_max);
            }
            self.leading = self.leading.with(seat);
        } else {
            self.leading = self.leading.minus(SeatSet::only(seat));
            self.look_again[seat.index()] = Instant::ZERO;
        }
        if leads {
            self.check_disk(seat, program)?;
        }
        if leads && program.ran_until >= self.look_again[seat.index()] {
            self.check_quorum_heard(seat, program, view, since)?;
        } else if !leads && program.machine.replicator().is_leading() {
            let message = format!("{seat} has stepped down, but its log still leads");
            return Err(Violation::new("E11", message));
        }
        Ok(leads)
    }

    /// E11: a leader that hears no majority steps down.
    fn check_quorum_heard(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        view: Option<&ConfigurationView>,
        since: Instant,
    ) -> Result<(), Violation> {
        let now = program.ran_until;
        let Some(view) = view else { return Ok(()) };
        let mut silence = 0;
        for half in &view.halves {
            self.heard.clear();
            let peers = half.minus(SeatSet::only(seat));
            let heard = peers.iter().map(|peer| program.heard[peer.index()]);
            self.heard.extend(heard.map(|heard| now.since(heard).as_nanos() as u64));
            self.heard.sort_unstable();
            // A leader that votes counts itself, so this is the peer that completes a majority.
            let wanted = majority(*half) - usize::from(half.contains(seat));
            let completes = wanted.checked_sub(1).and_then(|place| self.heard.get(place));
            silence = silence.max(completes.copied().unwrap_or(0));
        }
        // New voters can be silent at most since they became voters.
        let silence = silence.min(now.since(since).as_nanos() as u64);
        if silence > self.unheard_max {
            let millis = silence / 1_000_000;
            let message =
                format!("{seat} still leads although it has heard no majority for {millis} ms");
            return Err(Violation::new("E11", message));
        }
        // Later messages can only postpone the next check.
        self.look_again[seat.index()] = now + Duration::from_nanos(self.unheard_max - silence);
        Ok(())
    }

    /// E11: a leader steps down if its disk hangs and another node could lead.
    fn check_disk(&self, seat: Seat, program: &NodeProgram) -> Result<(), Violation> {
        let election = &self.election;
        let hangs =
            program.disk_busy_since.map_or(Duration::ZERO, |since| program.ran_until.since(since));
        // A leader waits longer if the disks of the others are as slow.
        let patience = program.machine.disk_patience(program.now).max(election.election_max);
        if hangs <= patience * 2 + election.heartbeat {
            return Ok(());
        }
        let status = program.machine.status();
        let can_lead = |id: &NodeId| {
            let counts = *id != status.node && !status.another_disk.contains_key(id);
            let has_all = program.machine.replicator().could_lead(id);
            counts && has_all && status.configuration.is_electable(id)
        };
        if !status.connected.iter().any(can_lead) {
            return Ok(());
        }
        let message =
            format!("{seat} still leads although its disk has been hanging for {hangs:?}");
        Err(Violation::new("E11", message))
    }

    /// The leader of `term` sent `TimeoutNow` to `to`.
    pub(super) fn sent_timeout_now(&mut self, term: Term, to: Seat) {
        self.transfer_targets.insert((term, to));
    }

    /// Whether the leader of `term`, or of a later term, sent `TimeoutNow` to `to`.
    pub(super) fn was_sent_timeout_now(&self, term: Term, to: Seat) -> bool {
        self.transfer_targets.range((term, Seat(0))..).any(|(_, told)| *told == to)
    }

    /// E9: a leader transfers leadership automatically only to a node of higher priority, and only after the
    /// stabilisation time.
    pub(super) fn check_transfer(
        &self,
        seat: Seat,
        program: &NodeProgram,
        members: Option<&Configuration>,
        to: &NodeId,
        why: TransferReason,
    ) -> Result<(), Violation> {
        let Some(target) = program.seat_of(to) else { return Ok(()) };
        let priority =
            |id| members.and_then(|members| members.member(id)).map_or(0, |member| member.priority);
        let own = priority(program.id());
        let other = priority(to);
        if why != TransferReason::Preferred {
            return Ok(());
        }
        if other <= own {
            let message = format!(
                "{seat} with priority {own} transfers leadership to {target} with priority {other}"
            );
            return Err(Violation::new("E9", message));
        }
        let led_for = program.now.since(self.led_at[seat.index()]);
        if own > 0 && led_for < self.election.stabilisation {
            let message = format!("{seat} transferred leadership after only {led_for:?}");
            return Err(Violation::new("E9", message));
        }
        Ok(())
    }

    /// Whether another node still believes that it leads.
    pub(super) const fn another_leads(&self, seat: Seat) -> bool {
        !self.leading.minus(SeatSet::only(seat)).is_empty()
    }

    pub(super) fn granted(
        &mut self,
        (seat, disk): (Seat, DiskId),
        term: Term,
        to: Seat,
    ) -> Result<(), Violation> {
        let earlier = *self.grants.entry((term, seat, disk)).or_insert(to);
        if earlier != to {
            let message = format!("{seat} granted its vote in {term:?} to {earlier} and to {to}");
            return Err(Violation::new("E3", message));
        }
        Ok(())
    }

    pub(super) fn ballot(
        &mut self,
        (seat, disk): (Seat, DiskId),
        ballot: &Ballot,
    ) -> Result<(), Violation> {
        let Some(vote) = &ballot.vote else { return Ok(()) };
        let earlier = self.ballots.entry((ballot.term, seat, disk)).or_insert_with(|| vote.clone());
        if earlier != vote {
            let term = ballot.term;
            let message =
                format!("in {term:?} {seat} stored a vote for {earlier}, then for {vote}");
            return Err(Violation::new("E3", message));
        }
        Ok(())
    }

    pub(super) fn became_leader(
        &mut self,
        program: &NodeProgram,
        seat: Seat,
        term: Term,
        view: Option<&ConfigurationView>,
        may_lead: bool,
    ) -> Result<(), Violation> {
        self.led_at[seat.index()] = program.now;
        let Some(view) = view else {
            let message = format!("{seat} leads {term:?} without a configuration");
            return Err(Violation::new("E6", message));
        };
        if !may_lead {
            let message = format!("{seat} leads {term:?} and is not a voter");
            return Err(Violation::new("E7", message));
        }
        if let Some(earlier) = self.leaders.insert(term, (seat, program.disk())) {
            let message = format!("{earlier:?} led {term:?}, and now {seat} leads it, too");
            return Err(Violation::new("E1", message));
        }
        // A single voter sends no message for its own vote: it is only in its ballot.
        let votes: SeatSet = self
            .grants
            .range((term, Seat(0), DiskId::NONE)..(term.next(), Seat(0), DiskId::NONE))
            .filter(|((_, voter, disk), to)| {
                **to == seat && view.configuration.accepts_disk(program.id_of(*voter), *disk)
            })
            .map(|((_, voter, _), _)| *voter)
            .collect();
        if !view.configuration.accepts_disk(program.id(), program.disk()) {
            let message = format!("{seat} leads {term:?} from a disk that the members do not name");
            return Err(Violation::new("S9", message));
        }
        let votes = votes.with(seat);
        if !view.has_quorum(votes) {
            let halves = &view.halves;
            let message = format!(
                "{seat} leads {term:?} with the votes of {votes:?} only; the voters are {halves:?}"
            );
            return Err(Violation::new("E6", message));
        }
        Ok(())
    }
}
