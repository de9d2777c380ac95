//! Checks the invariants after every step of a node.
//!
//! Each file covers one subject. The checks keep their own model of the logs and disks, instead of trusting what the
//! nodes report about themselves.

mod actions;
mod bootstrap;
mod configurations;
mod consistency_levels;
mod disks;
mod divergence;
mod election;
mod eventual_writes;
mod fault_atlas;
mod gossip;
pub(crate) mod locks;
mod log;
mod past_keys;
mod promotion;
mod reference_store;
mod replication_lag;
mod rollback;

use std::collections::BTreeSet;
use std::rc::Rc;

use bootstrap::BootstrapCheck;
use configurations::{ConfigurationView, Configurations};
use disks::Disks;
use election::ElectionCheck;
use eventual_writes::EventualWrites;
use gossip::MembersCheck;
use locks::LockBeliefs;
use log::LogCheck;
use quorate_core::{Configuration, DiskId, LogId, LogView as _, Member, NodeId, Recovered, Term};
use quorate_sim_engine::{Fault, Seat, SeatSet, Violation};

use crate::node::program::NodeProgram;
use crate::settings::Settings;
use divergence::States;
use fault_atlas::Atlas;
pub(crate) use gossip::membership_errors;
use past_keys::PastKeys;

/// All checks of all nodes. Each one looks only at the changes of a step.
#[derive(Debug)]
pub(super) struct Checks {
    election: ElectionCheck,
    log: LogCheck,
    bootstrap: BootstrapCheck,
    members: MembersCheck,
    disks: Disks,
    eventual_writes: EventualWrites,
    locks: LockBeliefs,
    configurations: Configurations,
    states: States,
    /// Nodes that led after their last step.
    leading: SeatSet,
    pub(super) atlas: Atlas,
    /// The numbers under which each node forwarded requests.
    forwarded: BTreeSet<(Seat, u64)>,
    /// Entries that a node reported as overwritten.
    overwritten: BTreeSet<LogId>,
    /// A violation found during a start, which cannot return it. The next step reports it.
    found: Option<Violation>,
    /// How often each invariant was checked, in the order of [`CHECKED`].
    counts: [u64; CHECKED.len()],
}

/// A write that was acknowledged.
#[derive(Debug)]
pub(crate) struct Acknowledged {
    /// Its log entry.
    pub(crate) at: LogId,
    /// The digest of its command.
    pub(crate) command: u64,
    /// The nodes that are said to hold it.
    pub(crate) holders: Vec<NodeId>,
}

/// The checked invariants, in the order of reports.
pub(super) const CHECKED: [&str; 53] = [
    "E1", "E2", "E3", "E4", "E5", "E6", "E7", "E8", "E9", "E10", "E11", "E12", "R1", "R2", "R3",
    "R4", "R5", "R6", "R10", "R11", "S9", "K1", "K2", "K5", "K3", "K9", "L1", "L2", "L3", "L4",
    "L7", "L10", "M1", "M2", "M3", "M4", "M5", "M6", "M7", "M8", "X1", "X4", "X5", "X6", "X8",
    "X9", "X10", "X12", "X13", "X14", "X20", "X21", "F1",
];

/// A coverage mark: a rare situation that a step can show.
pub(super) type Mark = &'static str;

/// Counts a check of each invariant. The position in the list is computed at compile time, because
/// this runs at every step.
macro_rules! count {
    ($checks:ident, $($invariant:literal),+) => {
        $({
            const PLACE: usize = place($invariant);
            $checks.counts[PLACE] += 1;
        })+
    };
}
use count;
use quorate_core::internal::is_detached;

/// The position of an invariant in [`CHECKED`].
const fn place(invariant: &str) -> usize {
    let mut at = 0;
    while at < CHECKED.len() {
        if is_equal(CHECKED[at].as_bytes(), invariant.as_bytes()) {
            return at;
        }
        at += 1;
    }
    panic!("this invariant is missing in CHECKED")
}

const fn is_equal(a: &[u8], b: &[u8]) -> bool {
    let mut at = 0;
    while at < a.len() && at < b.len() && a[at] == b[at] {
        at += 1;
    }
    at == a.len() && at == b.len()
}

impl Checks {
    pub(super) fn new(settings: &Settings) -> Self {
        let nodes = settings.ids.len();
        Self {
            election: ElectionCheck::new(settings),
            log: LogCheck::new(nodes, settings.limits.clone()),
            bootstrap: BootstrapCheck::new(nodes),
            members: MembersCheck::new(settings),
            disks: Disks::new(nodes),
            eventual_writes: EventualWrites::default(),
            locks: LockBeliefs::new(settings.is_steady),
            configurations: Configurations::new(nodes),
            states: States::default(),
            leading: SeatSet::NONE,
            atlas: Atlas::default(),
            forwarded: BTreeSet::new(),
            overwritten: BTreeSet::new(),
            found: None,
            counts: [0; CHECKED.len()],
        }
    }

    /// How often each invariant was checked.
    pub(super) fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        CHECKED.into_iter().zip(self.counts)
    }

    pub(super) fn count(&mut self, invariant: &str) {
        if let Some(place) = CHECKED.iter().position(|known| *known == invariant) {
            self.counts[place] += 1;
        }
    }

    /// A node started from its disk.
    pub(super) fn booted(&mut self, seat: Seat, program: &NodeProgram, recovered: &Recovered) {
        self.configurations.booted(seat);
        self.states.loaded(seat);
        self.check_old_copy(seat, program, recovered);
        let log = program.machine.log();
        if self.atlas.is_harmed(seat) && self.disks.has_lost(seat, recovered, log.commit()) {
            if self.atlas.may_lose_unnoticed(seat) {
                self.atlas.go_beyond();
            } else {
                let message = format!(
                    "{seat} lost synced data and did not notice, although later data was synced \
                     behind the damage"
                );
                self.found.get_or_insert_with(|| Violation::new("R5", message));
            }
            return;
        }
        let lost = self.disks.booted(seat, recovered, log.commit());
        let behind = self.election.booted(seat, program.machine.voter().term());
        self.eventual_writes.booted(seat, recovered);
        let eventual_writes = self.check_eventual_writes(seat);
        if let Err(violation) = lost.and(behind).and(eventual_writes) {
            self.found.get_or_insert(violation);
        }
        self.log.booted(seat);
        self.leading = self.leading.minus(SeatSet::only(seat));
        self.members.booted(seat);
        count!(self, "E5", "R5");
    }

    /// A node took a step.
    pub(super) fn stepped(
        &mut self,
        seat: Seat,
        program: &mut NodeProgram,
        quiet: Option<SeatSet>,
        mut mark: impl FnMut(Mark),
    ) -> Result<(), Violation> {
        if let Some(violation) = self.found.take() {
            return Err(violation);
        }
        // Read the new configurations first: all other checks need them for quorums.
        self.configurations.begin(seat);
        let has_changed = self.log.has_changed(seat, program);
        let newly_committed =
            if has_changed { self.check_log(seat, program, &mut mark)? } else { Vec::new() };
        let mut actions = std::mem::take(&mut program.actions);
        for action in actions.drain(..) {
            self.check_action(seat, program, action, quiet, &mut mark)?;
        }
        program.actions = actions;
        if program.put_aside.take().is_some() {
            mark("a damaged journal was moved aside");
        }
        if program.is_on_copy() {
            if program.machine.is_disk_trusted() {
                // None of the nodes that answered the rollback check remembered more.
                mark("an older copy of a disk was not detected");
                self.atlas.go_beyond();
            } else if program.is_known_old_copy() {
                mark("an older copy of a disk was detected");
            }
        }
        count!(self, "F1");
        if let Some(id) = program.overdue() {
            return Err(Violation::new("F1", format!("{seat} did not answer r{id} in time")));
        }
        self.check_leadership(seat, program, &mut mark)?;
        // A streamed snapshot is read back from the disk, so a harmed disk can spoil it.
        let may_fail =
            self.atlas.is_harmed(seat) && program.machine.log().snapshot().is_some_and(is_detached);
        if let Some(failure) = program.machine.failure()
            && !may_fail
        {
            return Err(Violation::new("R6", format!("{seat} cannot restore: {failure}")));
        }
        if has_changed {
            self.check_copies_and_state(seat, program, &newly_committed, &mut mark)?;
        }
        Ok(())
    }

    /// Checks the new entries and commits in the log of `seat`. Returns the entries that no node had committed before.
    fn check_log(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        mark: &mut impl FnMut(Mark),
    ) -> Result<Vec<LogId>, Violation> {
        count!(self, "R1", "X4", "X5", "X6");
        let (from, replaces) = self.log.entries(seat, program)?;
        if replaces {
            mark("entries that were not committed were replaced");
        }
        self.configurations.read_new(seat, program, from)?;
        let committed = self.log.commits(seat, program)?;
        for id in committed.iter().copied() {
            count!(self, "R3", "R4", "X1");
            self.check_not_overwritten(seat, id)?;
            self.check_logged_digest(program, id)?;
            if let Some((before, view)) = self.configurations.committed(id) {
                mark_member_changes(before.as_deref(), &view, mark);
            }
        }
        if !committed.is_empty() {
            count!(self, "R2");
            self.log.commits_own_term(seat, program)?;
        }
        self.configurations.check_in_force(seat, program, from, mark)?;
        count!(self, "X14");
        self.promoted_are_caught_up(seat, program)?;
        Ok(committed)
    }

    /// Checks the term of `seat` and, if it leads, its right to lead and its lease.
    fn check_leadership(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        mark: &mut impl FnMut(Mark),
    ) -> Result<(), Violation> {
        let view = self.configurations.of(seat).cloned();
        let since = self.configurations.since(seat);
        if self.election.stepped(seat, program, view.as_deref(), since)? {
            count!(self, "E11", "E7");
            self.configurations.check_removed_leader(seat, program)?;
            self.leading = self.leading.with(seat);
        } else if self.leading.contains(seat) {
            self.leading = self.leading.minus(SeatSet::only(seat));
            if view.is_some_and(|view| !view.voters().contains(seat)) {
                mark("a leader removed itself");
            }
        }
        if program.has_turned && program.holds_lease() {
            count!(self, "E2");
            mark("a leader holds a lease");
            self.log.check_lease(seat, program)?;
        }
        Ok(())
    }

    /// Checks that enough disks hold the newly committed entries, and that the state of `seat` follows from its log.
    /// Call this after the actions of the step, because they update the model of the disks.
    fn check_copies_and_state(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        newly_committed: &[LogId],
        mark: &mut impl FnMut(Mark),
    ) -> Result<(), Violation> {
        self.check_own_durable(seat, program)?;
        count!(self, "R5");
        for &id in newly_committed {
            self.held_by_a_quorum(seat, program, id)?;
            self.on_enough_data_disks(seat, program, id)?;
        }
        count!(self, "S9");
        self.check_match_indexes(seat, program)?;
        count!(self, "R6", "K5");
        let compared = self.log.applied(seat, program);
        self.check_divergence(seat, program, compared, mark)?;
        if program.leads_term().is_some() {
            count!(self, "R10");
            self.check_reported_lag(seat, program)?;
        }
        Ok(())
    }

    /// R4: a committed entry survives the loss of any minority of disks. A leader commits by the
    /// configuration that was in force before this step: a configuration that it appends in the
    /// step, after the commit of a joint one, may need fewer copies.
    fn held_by_a_quorum(
        &self,
        seat: Seat,
        program: &NodeProgram,
        id: LogId,
    ) -> Result<(), Violation> {
        let leads = program.leads_term().is_some();
        // Entries after a joint configuration may be committed by the next one, in the step that
        // ends the joint one.
        let counts = |before: &&Rc<ConfigurationView>| {
            leads && !(before.halves.len() > 1 && id.index > before.at.index)
        };
        let before = self.configurations.before(seat).filter(counts);
        let Some(view) = before.or_else(|| self.configurations.of(seat)) else { return Ok(()) };
        // The first configuration was not committed by a leader: every node starts with it.
        let founding = id.term == Term::ZERO;
        let holds =
            |holder: &Seat| self.holds_on_named_disk(*holder, program, &view.configuration, id);
        let holders: SeatSet = view.members.iter().filter(holds).collect();
        if founding || view.has_quorum(holders) {
            return Ok(());
        }
        let halves = &view.halves;
        let message = format!(
            "{seat} committed {id}, which only {holders:?} hold; the voters are {halves:?}"
        );
        Err(Violation::new("R4", message))
    }

    /// X12: where a witness votes, a majority of the in-sync data voters holds each entry that a
    /// leader commits. A data voter counts as out of sync only after that change is committed.
    fn on_enough_data_disks(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        id: LogId,
    ) -> Result<(), Violation> {
        if program.leads_term().is_none() || id.term == Term::ZERO {
            return Ok(());
        }
        let commit = program.machine.log().commit();
        let mut is_witnessed = false;
        for view in self.configurations.counted_by(seat, id.index, commit) {
            is_witnessed |= !view.in_sync.is_empty();
            let is_copied = view.in_sync.iter().all(|half| {
                let holds = |voter: &Seat| {
                    self.holds_on_named_disk(*voter, program, &view.configuration, id)
                };
                half.iter().filter(holds).count() >= majority(*half)
            });
            if is_copied {
                if is_witnessed {
                    count!(self, "X12", "X13");
                }
                return Ok(());
            }
        }
        let message = format!("{seat} committed {id}, but too few disks hold its content");
        Err(Violation::new("X12", message))
    }

    /// Whether the entry is on the disk that the configuration names for `holder`, or was there
    /// until that disk was replaced.
    fn holds_on_named_disk(
        &self,
        holder: Seat,
        program: &NodeProgram,
        configuration: &Configuration,
        id: LogId,
    ) -> bool {
        match configuration.disk(program.id_of(holder)) {
            Some(named) if named != DiskId::NONE && named != program.disk_of(holder) => {
                self.disks.held(holder, named, id)
            }
            Some(_) | None => self.disks.holds(holder, id),
        }
    }

    /// S9: the disk that the configuration names for a peer holds all that the leader believes.
    /// Only committed entries are checked: a later leader may have replaced the others.
    fn check_match_indexes(&self, seat: Seat, program: &NodeProgram) -> Result<(), Violation> {
        let machine = &program.machine;
        let log = machine.log();
        let configuration = machine.log().configuration();
        for peer in machine.replicator().progress() {
            let Some(holder) = program.seat_of(&peer.id) else { continue };
            let index = peer.durable.min(log.commit());
            let term = log.term_at(index).filter(|term| *term != Term::ZERO);
            let Some(id) = term.map(|term| LogId { term, index }) else { continue };
            if configuration.disk(&peer.id).is_some()
                && !self.atlas.is_harmed(holder)
                && !self.holds_on_named_disk(holder, program, configuration, id)
            {
                let message =
                    format!("{seat} believes that {holder} holds {id}, which is not on that disk");
                return Err(Violation::new("S9", message));
            }
        }
        Ok(())
    }

    /// R4: each entry that a node counts as its own durable copy is on its disk. So an early count
    /// is found without a crash.
    fn check_own_durable(&self, seat: Seat, program: &NodeProgram) -> Result<(), Violation> {
        let log = program.machine.log();
        let durable = log.durable();
        // A snapshot has only committed entries. It may be installed before it is durable.
        let founding = durable.term == Term::ZERO;
        let covered = durable.index < log.first_index();
        if founding || covered || self.disks.holds(seat, durable) {
            return Ok(());
        }
        let message = format!("{seat} counts {durable} as durable, but its disk does not hold it");
        Err(Violation::new("R4", message))
    }

    /// Whether every first member knows the cluster.
    fn all_bootstrapped(&self) -> bool {
        let knew = |seat| self.is_bootstrapped(seat) || self.disks.was_replaced(seat);
        self.bootstrap.members().iter().all(knew)
    }

    /// Whether `fault` may strike `seat` now.
    pub(super) fn permits(&self, settings: &Settings, seat: Seat, fault: &Fault) -> bool {
        let spared = |(whole, needed): &(SeatSet, usize)| {
            whole.contains(seat) && whole.len() <= *needed && !matches!(fault, Fault::Move { .. })
        };
        !self.undamaged_data_voters(settings).iter().any(spared)
            && self.atlas.permits(
                seat,
                fault,
                &self.undamaged_voters(settings),
                self.all_bootstrapped(),
            )
    }

    /// Where a witness votes: for each configuration that may be in force, its in-sync data voters
    /// with undamaged disks, and how many of them are needed so that one has every committed entry.
    pub(super) fn undamaged_data_voters(&self, settings: &Settings) -> Vec<(SeatSet, usize)> {
        let mut copies = Vec::new();
        for view in self.configurations.in_force() {
            let needed = |half: &SeatSet| half.len() + 1 - majority(*half);
            let in_sync = view.in_sync.iter();
            copies.extend(
                in_sync.map(|half| (self.undamaged_of(settings, view, *half), needed(half))),
            );
        }
        copies
    }

    /// The nodes of `half` that have undamaged disks with the ids that the configuration names.
    fn undamaged_of(
        &self,
        settings: &Settings,
        view: &ConfigurationView,
        half: SeatSet,
    ) -> SeatSet {
        let has_named_disk = |seat: &Seat| {
            let id = &settings.ids[seat.index()];
            view.configuration.accepts_disk(id, settings.disk_ids.genuine(*seat))
        };
        self.atlas.undamaged(half.iter().filter(has_named_disk).collect())
    }

    /// The node on `seat` moved its damaged data aside and started on an empty disk.
    pub(super) fn started_on_new_disk(&mut self, seat: Seat, gone: DiskId) {
        self.replaced(seat, gone);
        self.atlas.heal(seat);
    }

    /// An empty disk or an older copy replaces the disk `gone` of `seat`.
    pub(super) fn replaced(&mut self, seat: Seat, gone: DiskId) {
        self.disks.replaced(seat, gone);
        self.eventual_writes.replaced(seat);
        self.election.replaced(seat);
    }

    /// For each half of every configuration that may be in force: its voters, and those of them
    /// that have undamaged disks with the ids that the configuration names.
    pub(super) fn undamaged_voters(&self, settings: &Settings) -> Vec<(SeatSet, SeatSet)> {
        let mut halves = Vec::new();
        for view in self.configurations.in_force() {
            let all = view.halves.iter();
            halves.extend(all.map(|half| (*half, self.undamaged_of(settings, view, *half))));
        }
        if halves.is_empty() {
            let all = self.bootstrap.members();
            return vec![(all, self.atlas.undamaged(all))];
        }
        halves
    }

    /// All members of the configurations that may be in force; all nodes before the bootstrap.
    pub(super) fn members(&self) -> SeatSet {
        let configurations = self.configurations.in_force().map(|view| view.members);
        configurations.reduce(SeatSet::union).unwrap_or_else(|| self.bootstrap.members())
    }

    /// The newest committed configuration.
    pub(super) fn configuration(&self) -> Option<&Configuration> {
        self.configurations.newest().map(|view| &view.configuration)
    }

    /// Whether the configuration in force on `seat` is joint.
    pub(super) fn is_joint(&self, seat: Seat) -> bool {
        self.configurations.of(seat).is_some_and(|view| view.configuration.is_joint())
    }

    /// Whether the disk on `seat` holds the first configuration, so that its node knows the
    /// cluster.
    pub(super) fn is_bootstrapped(&self, seat: Seat) -> bool {
        self.disks.holds_any(seat)
    }

    /// The highest revision that any node has applied. No later read may return an older one.
    pub(super) const fn revision(&self) -> u64 {
        self.log.revision()
    }

    pub(super) const fn past_keys(&self) -> &PastKeys {
        self.log.past_keys()
    }

    /// Whether the command at `id` was applied, there or after it was submitted again.
    pub(super) fn was_applied(&self, id: LogId) -> bool {
        self.log.was_applied(id)
    }

    /// Checks at the end of the run that no committed entry was missed.
    pub(super) fn finished(&self) -> Result<(), Violation> {
        if self.log.has_seen_all() {
            return Ok(());
        }
        Err(Violation::new("R3", "a committed entry was in no log"))
    }

    /// R4: a client was told the entry of its write and the nodes that hold it.
    pub(super) fn acknowledged(
        &mut self,
        write: &Acknowledged,
        settings: &Settings,
    ) -> Result<(), Violation> {
        count!(self, "R4");
        let Acknowledged { at, command, holders } = write;
        self.log.acknowledged(*at, *command)?;
        for seat in holders.iter().filter_map(|id| settings.seat(id)) {
            // A harmed or replaced disk may have lost the entry.
            let may_lack = self.atlas.is_harmed(seat) || self.disks.was_replaced(seat);
            if !may_lack && !self.disks.holds(seat, *at) {
                let message = format!(
                    "{seat} was reported as a holder of the write {at}, but its disk does not hold it"
                );
                return Err(Violation::new("R4", message));
            }
        }
        Ok(())
    }
}

/// Sets coverage marks for the kinds of membership changes.
fn mark_member_changes(
    before: Option<&ConfigurationView>,
    view: &ConfigurationView,
    mark: &mut impl FnMut(Mark),
) {
    let Some(before) = before else { return };
    let old = &before.configuration;
    let new = &view.configuration;
    if new.is_joint() {
        return;
    }
    let old = old.outgoing.as_ref().unwrap_or(&old.members);
    let votes = |id: &NodeId| new.members.get(id).is_some_and(|member| member.kind.votes());
    let voted = old.iter().filter(|(_, member)| member.kind.votes());
    let came = new.members.keys().any(|id| !old.contains_key(id));
    let promoted = old.iter().any(|(id, member)| !member.kind.votes() && votes(id));
    let left = voted.clone().any(|(id, _)| !votes(id));
    let moved = |id: &NodeId, member: &Member| {
        new.members.get(id).is_some_and(|now| now.disk != member.disk)
    };
    let rejoined = old.iter().any(|(id, member)| moved(id, member));
    let regained =
        |id: &NodeId, member: &Member| !member.kind.votes() && votes(id) && member.disk.0 >> 8 > 0;
    let regained = old.iter().any(|(id, member)| regained(id, member));
    for (what, is_so) in [
        ("a node joined a running cluster", came),
        ("a learner became a voter", promoted),
        ("a member with a new disk joined again", rejoined),
        ("a member with a new disk votes again", regained),
        ("a voter left", left && !promoted && !rejoined),
        ("a voter was replaced", left && promoted),
    ] {
        if is_so {
            mark(what);
        }
    }
}

/// The size of a majority of `members`.
pub(super) const fn majority(members: SeatSet) -> usize {
    members.len() / 2 + 1
}
