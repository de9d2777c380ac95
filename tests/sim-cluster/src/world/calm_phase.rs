//! Liveness: the progress that the cluster must make in the calm phase, after the faults have ended.
//!
//! A known failure: if all nodes move to new addresses within one second, gossip may not converge in time.

use quorate_core::LogView as _;
use quorate_sim_engine::{Context, Program as _, Seat, SeatSet, Violation};

use super::Cluster;
use crate::checks::membership_errors;
use crate::clients::final_checks::FinalChecks;
use crate::node::program::{KvRequest, NodeProgram};

/// What the calm phase requires, in the order in which it is reported.
#[derive(Clone, Copy)]
pub(super) enum Goal {
    Write,
    Replication(Seat),
    Reads,
    BestLeader,
    KnownProgress,
    Lock,
    Gossip(Seat, SeatSet, SeatSet),
}

impl Cluster {
    /// Copying the entries from before the calm phase is progress, however long it takes. Later entries don't count,
    /// because clients that retry would add them forever.
    pub(super) fn track_backlog(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        cx: &mut Context<KvRequest>,
    ) {
        let tip = program.machine.log().tip();
        let furthest = self.furthest.entry(seat).or_insert(tip);
        if !cx.is_calm() {
            self.backlog_end = self.backlog_end.max(tip);
            *furthest = tip;
        } else if *furthest < tip && tip <= self.backlog_end {
            *furthest = tip;
            cx.advanced();
        }
    }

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
        let (missed, undead) =
            membership_errors(program, core, gone, self.forgets_soon, &self.descriptions);
        self.membership_errors.retain(|(known, _)| *known != seat);
        if !missed.is_empty() || !undead.is_empty() || !core.contains(seat) {
            self.membership_errors.push((seat, (missed, undead)));
        }
    }

    /// The first goal of the calm phase that the cluster has yet to reach.
    pub(super) fn open_goal(&self) -> Option<Goal> {
        let Some(final_checks) = self.final_checks.as_ref().filter(|it| it.written.is_some())
        else {
            return Some(Goal::Write);
        };
        let core = final_checks.core();
        if let Some(seat) = core.iter().find(|seat| !self.caught_up.contains(**seat)) {
            Some(Goal::Replication(*seat))
        } else if !final_checks.is_done() {
            Some(Goal::Reads)
        } else if !self.has_best_leader(core) {
            Some(Goal::BestLeader)
        } else if !core.iter().any(|seat| self.knows_progress.contains(*seat)) {
            Some(Goal::KnownProgress)
        } else if self.lock_clients.missing().is_some() {
            Some(Goal::Lock)
        } else {
            let wrong = self.membership_errors.iter().find(|(seat, _)| core.contains(seat));
            wrong.map(|(seat, (missed, undead))| Goal::Gossip(*seat, *missed, *undead))
        }
    }

    /// The violation to report if the calm phase ends before `goal` is reached.
    pub(super) fn missed(&self, goal: Goal) -> Violation {
        let list = |seats: SeatSet| Vec::from_iter(seats.iter().map(String::from)).join(", ");
        match goal {
            Goal::Write => Violation::new("E8", "no write was acknowledged in the calm phase"),
            Goal::Replication(seat) => {
                Violation::new("E8", format!("the final write did not reach {seat}"))
            }
            Goal::Reads => Violation::new("E8", "a read in the calm phase was not answered"),
            Goal::BestLeader => {
                self.leader_violation(self.final_checks.as_ref().map_or(&[], FinalChecks::core))
            }
            Goal::KnownProgress => Violation::new(
                "R10",
                "the leader does not report the position of every running node",
            ),
            Goal::Lock => {
                let name = self.lock_clients.missing();
                Violation::new("L10", format!("a new client did not get the lock {name:?}"))
            }
            Goal::Gossip(seat, missed, _) if !missed.is_empty() => Violation::new(
                "M8",
                format!(
                    "{seat} does not list {} as alive with the present address and tags",
                    list(missed)
                ),
            ),
            Goal::Gossip(seat, _, undead) => {
                Violation::new("M6", format!("{seat} still lists {}, which is gone", list(undead)))
            }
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
    fn best(&self, core: &[Seat]) -> u8 {
        core.iter().filter_map(|seat| self.priority(*seat)).max().unwrap_or(0)
    }

    /// Whether the leader has the highest priority, or declines to transfer leadership for now.
    fn has_best_leader(&self, core: &[Seat]) -> bool {
        let best = self.best(core);
        self.leading.iter().any(|(seat, keeps)| {
            let priority = self.priority(*seat).unwrap_or(0);
            core.contains(seat) && (priority == best || (*keeps && priority > 0))
        })
    }

    fn leader_violation(&self, core: &[Seat]) -> Violation {
        let led = self.leading.iter().find(|(seat, _)| core.contains(seat));
        let Some((seat, _)) = led else {
            return Violation::new("E8", "there is no leader at the end of the calm phase");
        };
        let priority = self.priority(*seat).unwrap_or(0);
        let best = self.best(core);
        let invariant = if priority == 0 { "E7" } else { "E9" };
        let message = format!(
            "{seat} keeps leadership with priority {priority}, although another node has {best}"
        );
        Violation::new(invariant, message)
    }
}
