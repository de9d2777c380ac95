//! Membership configurations as each node's log has them (X5, X6). All other checks use them for
//! quorums.
//!
//! The configurations are read from the log entries, not from the node's own report. This catches a node that
//! uses the wrong configuration.

use std::collections::BTreeMap;
use std::rc::Rc;

use quorate_core::{
    Configuration, Instant, LogId, LogIndex, LogView as _, Member, MemberKind, NodeId, Payload,
    Term,
};
use quorate_sim_engine::{Seat, SeatSet, Violation};

use super::{Mark, majority};
use crate::node::program::NodeProgram;

/// A configuration as sets of seats.
#[derive(Debug)]
pub(super) struct ConfigurationView {
    pub(super) at: LogId,
    pub(super) configuration: Configuration,
    /// The members of both halves.
    pub(super) members: SeatSet,
    /// The voters of the new half and, in a joint configuration, of the old half.
    pub(super) halves: Vec<SeatSet>,
    /// For each half with a witness: its data voters that are in sync.
    pub(super) in_sync: Vec<SeatSet>,
}

impl ConfigurationView {
    /// Whether `seats` have a majority of each half.
    pub(super) fn has_quorum(&self, seats: SeatSet) -> bool {
        self.halves.iter().all(|half| seats.within(*half).len() >= majority(*half))
    }

    /// The voters of both halves.
    pub(super) fn voters(&self) -> SeatSet {
        self.halves.iter().fold(SeatSet::NONE, |all, half| all.union(*half))
    }
}

/// The configurations in the log of one node.
#[derive(Debug, Default)]
struct NodeConfigurations {
    /// In the order of the log.
    views: Vec<Rc<ConfigurationView>>,
    /// The configuration in force at the end of the previous step.
    before: Option<Rc<ConfigurationView>>,
    /// Since when the newest configuration is in force, on the node's clock.
    since: Instant,
    /// How often the node reports that its configuration was replaced.
    changes: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Configurations {
    nodes: Vec<NodeConfigurations>,
    /// Every configuration that was in any log.
    seen: BTreeMap<LogId, Rc<ConfigurationView>>,
    committed: BTreeMap<LogIndex, Rc<ConfigurationView>>,
    /// The highest committed index.
    commit: LogIndex,
}

impl Configurations {
    pub(super) fn new(nodes: usize) -> Self {
        Self {
            nodes: (0..nodes).map(|_| NodeConfigurations::default()).collect(),
            seen: BTreeMap::new(),
            committed: BTreeMap::new(),
            commit: LogIndex::ZERO,
        }
    }

    pub(super) fn booted(&mut self, seat: Seat) {
        self.nodes[seat.index()] = NodeConfigurations::default();
    }

    /// The configuration in force on `seat`.
    pub(super) fn of(&self, seat: Seat) -> Option<&Rc<ConfigurationView>> {
        self.nodes[seat.index()].views.last()
    }

    /// The configuration that was in force on `seat` before this step.
    pub(super) fn before(&self, seat: Seat) -> Option<&Rc<ConfigurationView>> {
        self.nodes[seat.index()].before.as_ref()
    }

    /// Since when the current configuration is in force, on the node's own clock.
    pub(super) fn since(&self, seat: Seat) -> Instant {
        self.nodes[seat.index()].since
    }

    /// The newest committed configuration.
    pub(super) fn newest(&self) -> Option<&Rc<ConfigurationView>> {
        self.committed.last_key_value().map(|(_, view)| view)
    }

    /// The configuration in force at `index`, if it is committed.
    pub(super) fn committed_at(&self, index: LogIndex) -> Option<&Rc<ConfigurationView>> {
        self.committed.range(..=index).next_back().map(|(_, view)| view)
    }

    /// The configurations by which a leader on `seat` may have committed the entry at `index`: the
    /// one in force there, and later ones up to `commit`.
    pub(super) fn counted_by(
        &self,
        seat: Seat,
        index: LogIndex,
        commit: LogIndex,
    ) -> impl Iterator<Item = &Rc<ConfigurationView>> {
        let views = &self.nodes[seat.index()].views;
        let there = views.iter().rposition(|view| view.at.index <= index).unwrap_or(0);
        views[there..]
            .iter()
            .enumerate()
            .filter(move |(n, view)| *n == 0 || view.at.index <= commit)
            .map(|(_, view)| view)
    }

    /// The configurations committed after `index`.
    pub(super) fn committed_after(
        &self,
        index: LogIndex,
    ) -> impl Iterator<Item = &Rc<ConfigurationView>> {
        self.committed.range(index.next()..).map(|(_, view)| view)
    }

    /// All configurations that the next leader may use: the newest committed one, and those that
    /// may follow it.
    pub(super) fn in_force(&self) -> impl Iterator<Item = &Rc<ConfigurationView>> {
        let later = self.seen.values().filter(|view| view.at.index > self.commit);
        self.newest().into_iter().chain(later)
    }

    /// Begins the checks of a step of `seat`.
    pub(super) fn begin(&mut self, seat: Seat) {
        let known = &mut self.nodes[seat.index()];
        known.before = known.views.last().cloned();
    }

    /// Reads the new configurations in the log of `seat`, from index `from` on. Call this before
    /// the new commits are noted.
    pub(super) fn read_new(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        from: LogIndex,
    ) -> Result<(), Violation> {
        let log = program.machine.log();
        let views = &self.nodes[seat.index()].views;
        let mut before = views.iter().rfind(|view| view.at.index < from).cloned();
        for entry in log.entries(from..=log.tip().index) {
            let Payload::Configuration(configuration) = &entry.payload else { continue };
            let view = match self.seen.get(&entry.id) {
                Some(view) => Rc::clone(view),
                None => {
                    let view = Rc::new(view_of(entry.id, configuration, program));
                    check_successor(seat, before.as_deref(), &view)?;
                    check_one_at_a_time(seat, program, before.as_deref(), &view)?;
                    self.seen.insert(entry.id, Rc::clone(&view));
                    view
                }
            };
            before = Some(view);
        }
        Ok(())
    }

    /// X5: the node on `seat` uses the newest configuration in its log, which is new from `from`
    /// on. Call this after the new commits are noted.
    pub(super) fn check_in_force(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        from: LogIndex,
        mut mark: impl FnMut(Mark),
    ) -> Result<(), Violation> {
        let log = program.machine.log();
        let base = log.first_index().previous();
        let known = &mut self.nodes[seat.index()];
        let top = known.views.last().map(|view| view.at);
        if known.views.iter().any(|view| view.at.index >= from) {
            mark("an uncommitted configuration was truncated");
        }
        known.views.retain(|view| view.at.index < from && view.at.index > base);
        // A snapshot covers only committed entries, so normally a log has shown this configuration.
        // Otherwise the node received it and compacted it in one step.
        if let Some((_, view)) = self.committed.range(..=base).next_back() {
            known.views.insert(0, Rc::clone(view));
            if top.is_some_and(|top| top.index < view.at.index) {
                mark("a snapshot brought a new configuration");
            }
        } else if let Some(snapshot) = log.snapshot()
            && base > LogIndex::ZERO
        {
            let view = Rc::new(view_of(LogId::new(0, 1), &snapshot.configuration, program));
            known.views.insert(0, Rc::clone(&view));
            self.committed.insert(LogIndex(1), view);
        }
        for entry in log.entries(from..=log.tip().index) {
            known.views.extend(self.seen.get(&entry.id).cloned());
        }
        let now = known.views.last().map(|view| view.at);
        if now != top {
            known.since = program.ran_until;
        }
        let changes = Some(log.configuration_changes());
        if now == top && changes == known.changes {
            return Ok(());
        }
        known.changes = changes;
        let none = Configuration::default();
        let truth = known.views.last().map_or(&none, |view| &view.configuration);
        if log.configuration() != truth {
            let message =
                format!("{seat} does not use the newest configuration in its log, at {now:?}");
            return Err(Violation::new("X5", message));
        }
        Ok(())
    }

    /// Notes that the entry `id` is committed.
    pub(super) fn committed(
        &mut self,
        id: LogId,
    ) -> Option<(Option<Rc<ConfigurationView>>, Rc<ConfigurationView>)> {
        self.commit = self.commit.max(id.index);
        let view = Rc::clone(self.seen.get(&id)?);
        let before = self.newest().cloned();
        self.committed.insert(id.index, Rc::clone(&view));
        Some((before, view))
    }

    /// Whether `seat` may lead. It must be a voter, on the disk that the members name, in the
    /// newest configuration of its log or, while that is not committed, in an earlier one that may
    /// still apply.
    pub(super) fn may_lead(&self, seat: Seat, program: &NodeProgram) -> bool {
        let commit = program.machine.log().commit();
        let newest_first = self.nodes[seat.index()].views.iter().rev();
        for view in newest_first {
            let has_named_disk = view.configuration.accepts_disk(program.id(), program.disk());
            if view.voters().contains(seat) && has_named_disk {
                return true;
            }
            if view.at.index <= commit {
                break;
            }
        }
        false
    }

    /// E7: a leader without a vote in the committed configuration must transfer leadership.
    pub(super) fn check_removed_leader(
        &self,
        seat: Seat,
        program: &NodeProgram,
    ) -> Result<(), Violation> {
        let Some(view) = self.of(seat) else { return Ok(()) };
        let settled = view.halves.len() == 1 && view.at.index <= program.machine.log().commit();
        let gives_up = program.machine.replicator().is_transferring_leadership();
        if settled && !gives_up && !view.voters().contains(seat) {
            let message =
                format!("{seat} keeps leadership, but has not been a voter since {}", view.at);
            return Err(Violation::new("E7", message));
        }
        Ok(())
    }
}

fn view_of(at: LogId, configuration: &Configuration, program: &NodeProgram) -> ConfigurationView {
    let set = |members: &BTreeMap<NodeId, Member>, all: bool| {
        let some = members.iter().filter(|(_, member)| all || member.kind.votes());
        some.filter_map(|(id, _)| program.seat_of(id)).collect::<SeatSet>()
    };
    let halves = || std::iter::once(&configuration.members).chain(&configuration.outgoing);
    let of = |half: &BTreeMap<NodeId, Member>, kind: MemberKind| {
        let some = half.iter().filter(|(_, member)| member.kind == kind);
        some.filter_map(|(id, _)| program.seat_of(id)).collect::<SeatSet>()
    };
    let in_sync = halves().filter(|half| !of(half, MemberKind::Witness).is_empty()).map(|half| {
        let in_sync = of(half, MemberKind::Voter);
        if in_sync.is_empty() { of(half, MemberKind::Lagging) } else { in_sync }
    });
    ConfigurationView {
        at,
        configuration: configuration.clone(),
        members: halves().fold(SeatSet::NONE, |all, half| all.union(set(half, true))),
        halves: halves().map(|half| set(half, false)).collect(),
        in_sync: in_sync.collect(),
    }
}

/// X6: voters change only through a joint configuration.
fn check_successor(
    seat: Seat,
    before: Option<&ConfigurationView>,
    view: &ConfigurationView,
) -> Result<(), Violation> {
    let Some(before) = before else { return Ok(()) };
    let old = &before.configuration;
    let new = &view.configuration;
    if new.differs_only_in_sync(old) {
        return Ok(());
    }
    let is_valid = match (&old.outgoing, &new.outgoing) {
        (None, Some(outgoing)) => *outgoing == old.members,
        (Some(_), None) => new.members == old.members,
        (None, None) => before.halves == view.halves,
        (Some(_), Some(_)) => false,
    };
    if is_valid {
        return Ok(());
    }
    let message = format!(
        "in the log of {seat} the configuration {} is not a valid successor of {}",
        view.at, before.at
    );
    Err(Violation::new("X6", message))
}

/// X6: a leader makes one membership change at a time, and none before it has committed an entry of
/// its own term.
fn check_one_at_a_time(
    seat: Seat,
    program: &NodeProgram,
    before: Option<&ConfigurationView>,
    view: &ConfigurationView,
) -> Result<(), Violation> {
    let log = program.machine.log();
    // The in-sync state changes no quorum, so it may change at any time.
    if before.is_some_and(|before| before.configuration.differs_only_in_sync(&view.configuration)) {
        return Ok(());
    }
    let is_own = program.leads_term() == Some(view.at.term) && view.at.term > Term::ZERO;
    let commit = log.commit();
    let late = before.is_some_and(|before| before.at.index > commit);
    if is_own && (late || log.term_at(commit) != Some(view.at.term)) {
        let message = format!(
            "{seat} changes the members at {} too early: its commit index is {commit}",
            view.at
        );
        return Err(Violation::new("X6", message));
    }
    Ok(())
}
