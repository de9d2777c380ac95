//! Liveness: the progress that the cluster must make in the calm phase, after the faults have ended.
//!
//! A known failure: if all nodes move to new addresses within one second, gossip may not converge in time.

use quorate_core::LogView as _;
use quorate_sim_engine::{Program as _, Seat, SeatSet, Violation};

use super::Cluster;
use crate::checks::membership_errors;
use crate::clients::final_checks::FinalChecks;
use crate::node::program::NodeProgram;

impl Cluster {
    /// Notes whether `seat` has the final write and, if it leads, whether it reports no replication lag.
    pub(super) fn track_progress(&mut self, seat: Seat, program: &NodeProgram) {
        let Some(final_checks) = &mut self.final_checks else { return };

        // A witness is checked only if a committed configuration has it. Its leader serves it earlier.
        let members = self.checks.members();
        let joined = match self.checks.configuration() {
            Some(committed) => committed.ids().filter_map(|id| self.settings.seat(id)).collect(),
            None => members,
        };
        let data = self.settings.with_data(members);
        final_checks.set_members(data.union(members.within(joined)));

        if let Some(written) = final_checks.written
            && program.machine.log().commit() >= written.index
        {
            self.caught_up = self.caught_up.with(seat);
        }

        self.knows_progress = self.knows_progress.minus(SeatSet::only(seat));
        if program.leads() {
            let core: SeatSet = final_checks.core().iter().copied().collect();
            if final_checks.is_done() && self.checks.reports_no_lag(program, core) {
                self.knows_progress = self.knows_progress.with(seat);
            }
        }
    }

    /// Notes the errors in the gossip view of `seat`, if the run waits for the views to converge.
    pub(super) fn track_gossip_view(&mut self, seat: Seat, program: &NodeProgram, alive: SeatSet) {
        let Some(final_checks) = &self.final_checks else { return };
        if !self.waits_for_gossip {
            return;
        }
        let core: SeatSet = final_checks.core().iter().copied().collect();
        let gone = SeatSet::first(self.settings.ids.len() as u8).minus(alive);
        let own = program.machine.membership().own();
        if self.descriptions.get(&seat) != Some(own) {
            self.descriptions.insert(seat, own.clone());
        }
        let (missed, undead) = membership_errors(program, core, gone, &self.descriptions);
        let undead = undead.union(self.departures.remembered(program, gone));
        self.membership_errors.retain(|(known, _)| *known != seat);
        if !missed.is_empty() || !undead.is_empty() || !core.contains(seat) {
            self.membership_errors.push((seat, (missed, undead)));
        }
    }

    /// Whether the cluster has made all the progress that the calm phase requires.
    pub(super) fn has_recovered(&self) -> bool {
        let Some(final_checks) = &self.final_checks else { return false };
        let core = || final_checks.core().iter();
        if self.is_blocked {
            return true;
        }
        final_checks.is_done()
            && self.lock_clients.missing().is_none()
            && core().all(|seat| self.caught_up.contains(*seat))
            && self.has_best_leader(final_checks)
            && core().any(|seat| self.knows_progress.contains(*seat))
            && !core().any(|seat| self.membership_errors.iter().any(|(known, _)| known == seat))
    }

    /// The violation to report if the calm phase ends before the cluster has recovered.
    pub(super) fn missing_progress(&self) -> Violation {
        let Some(final_checks) = &self.final_checks else {
            return Violation::new("E8", "the calm phase did not begin");
        };
        let Some(at) = final_checks.written else {
            return Violation::new("E8", "no write was acknowledged in the calm phase");
        };
        let core = final_checks.core();
        let behind = core.iter().filter(|seat| !self.caught_up.contains(**seat));
        let missing: Vec<String> = behind.map(ToString::to_string).collect();
        if !missing.is_empty() {
            return Violation::new("E8", format!("the final write {at} did not reach {missing:?}"));
        }
        if !final_checks.is_done() {
            return Violation::new("E8", "a read in the calm phase was not answered");
        }
        if !self.has_best_leader(final_checks) {
            return self.leader_violation(final_checks);
        }
        if !core.iter().any(|seat| self.knows_progress.contains(*seat)) {
            let message = "the leader does not report the position of every running node";
            return Violation::new("R10", message);
        }
        let name = self.lock_clients.missing();
        if name.is_some() {
            return Violation::new("L10", format!("a new client did not get the lock {name:?}"));
        }
        self.gossip_violation(final_checks)
    }

    /// The violation to report when the gossip views do not agree in time.
    fn gossip_violation(&self, final_checks: &FinalChecks) -> Violation {
        let core = |seat: &Seat| final_checks.core().contains(seat);
        let list = |seats: SeatSet| {
            let names: Vec<String> = seats.iter().map(|seat| seat.to_string()).collect();
            names.join(", ")
        };
        match self.membership_errors.iter().find(|(seat, _)| core(seat)) {
            Some((seat, (missed, _))) if !missed.is_empty() => Violation::new(
                "M8",
                format!(
                    "{seat} does not list {} as alive with the present address and tags",
                    list(*missed)
                ),
            ),
            Some((seat, (_, undead))) => {
                Violation::new("M6", format!("{seat} still lists {}, which is gone", list(*undead)))
            }
            None => Violation::new("M8", "the gossip views did not become equal"),
        }
    }

    /// The priority of `seat` in the newest configuration; `None` if it may not lead.
    fn priority(&self, seat: Seat) -> Option<u8> {
        let id = &self.settings.ids[seat.index()];
        let Some(members) = self.checks.configuration() else {
            return Some(self.settings.priorities[seat.index()]);
        };
        let member = members.member(id)?;
        members.may_lead(id).then_some(member.priority)
    }

    /// The highest priority in the core.
    fn best(&self, final_checks: &FinalChecks) -> u8 {
        final_checks.core().iter().filter_map(|seat| self.priority(*seat)).max().unwrap_or(0)
    }

    /// Whether the leader has the highest priority, or declines to transfer leadership for now.
    fn has_best_leader(&self, final_checks: &FinalChecks) -> bool {
        let best = self.best(final_checks);
        self.leading.iter().any(|(seat, keeps)| {
            let priority = self.priority(*seat).unwrap_or(0);
            final_checks.core().contains(seat) && (priority == best || (*keeps && priority > 0))
        })
    }

    fn leader_violation(&self, final_checks: &FinalChecks) -> Violation {
        let led = self.leading.iter().find(|(seat, _)| final_checks.core().contains(seat));
        let Some((seat, _)) = led else {
            return Violation::new("E8", "there is no leader at the end of the calm phase");
        };
        let priority = self.priority(*seat).unwrap_or(0);
        let best = self.best(final_checks);
        let invariant = if priority == 0 { "E7" } else { "E9" };
        let message = format!(
            "{seat} keeps leadership with priority {priority}, although another node has {best}"
        );
        Violation::new(invariant, message)
    }
}
