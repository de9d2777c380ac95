//! Checks each [`NodeAction`] that a node reported during its step, such as a vote, a durable record or a reply.

use std::time::Duration;

use quorate_core::{LogId, LogView as _, NodeId, Term};
use quorate_kv::Revision;
use quorate_replication::ConsistencyLevel;
use quorate_sim_engine::{Seat, SeatSet, Violation};

use super::{Checks, Mark, count, place};
use crate::node::action::NodeAction;
use crate::node::program::NodeProgram;

impl Checks {
    pub(super) fn check_action(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        action: NodeAction,
        quiet: Option<SeatSet>,
        mark: &mut impl FnMut(Mark),
    ) -> Result<(), Violation> {
        match action {
            NodeAction::GrantedVote { term, to } => {
                count!(self, "E3");
                self.election.granted((seat, program.disk()), term, to)
            }
            NodeAction::Ballot(ballot) => {
                count!(self, "E3", "E10");
                self.disks.ballot(seat, &ballot);
                self.election.ballot((seat, program.disk()), &ballot)
            }
            NodeAction::BecameLeader { term } => self.check_new_leader(seat, program, term, mark),
            NodeAction::Bootstrapped { cluster, members } => {
                count!(self, "E12");
                self.bootstrap.bootstrapped(seat, cluster, members)
            }
            NodeAction::Member(event) => {
                count!(self, "M1", "M2", "M3");
                self.members.changed(seat, program, &event, quiet)
            }
            NodeAction::Datagram { over } => self.check_datagram_size(seat, over),
            NodeAction::ForeignDatagram { refused } => self.check_foreign_datagram(seat, refused),
            NodeAction::VotedAgainstLeader { term, to, ago } => {
                self.check_vote_against_leader(seat, program, term, &to, ago)
            }
            NodeAction::SentTimeoutNow { term, to, tip } => {
                self.check_timeout_now(seat, program, term, to, tip, mark)
            }
            NodeAction::TransferringLeadership { to, why } => {
                count!(self, "E9");
                let members = self.configurations.of(seat).map(|view| &view.configuration);
                self.election.check_transfer(seat, program, members, &to, why)
            }
            NodeAction::Entries(ids) => {
                self.disks.entries(seat, &ids);
                self.check_eventual_writes(seat)
            }
            NodeAction::Snapshot(last, digest) => self.check_durable_snapshot(seat, last, digest),
            NodeAction::Commit(index) => {
                self.disks.commit(seat, index);
                Ok(())
            }
            NodeAction::ReportedStatus(status) => {
                count!(self, "X9");
                if status.reached == Some(ConsistencyLevel::Strong) {
                    count!(self, "X8");
                }
                self.check_write_status(seat, program, &status)
            }
            NodeAction::RolledBack(tail) => {
                mark("writes were rolled back");
                self.eventual_writes.rejected(seat, &tail);
                Ok(())
            }
            NodeAction::ForgotRolledBack(at) => {
                self.eventual_writes.settled(seat, at);
                self.check_eventual_writes(seat)
            }
            NodeAction::AckedEventual { id, holders } => {
                count!(self, "R11");
                self.eventual_acknowledged(program, id, &holders)
            }
            NodeAction::Installed => {
                self.states.installed(seat);
                mark("snapshot installed");
                Ok(())
            }
            NodeAction::FoundDamage => self.check_found_damage(seat, mark),
            NodeAction::Reached(situation) => {
                mark(situation);
                Ok(())
            }
            NodeAction::ReadLocally { revision, before } => {
                self.check_local_read(seat, revision, before)
            }
            NodeAction::Forwarded(id) => self.check_forward_number(seat, id),
            NodeAction::AnsweredTwice(id) => {
                Err(Violation::new("F1", format!("{seat} answered r{id} twice")))
            }
            NodeAction::ServedRead { confirmed } => self.check_served_read(seat, confirmed),
            NodeAction::RollbackMessage(breach) => {
                count!(self, "X10");
                breach.map_or(Ok(()), |what| Err(Violation::new("X10", format!("{seat} {what}"))))
            }
            NodeAction::WroteForbidden(what) => {
                let message =
                    format!("{seat} stores {what}, which a node of its kind must not have");
                Err(Violation::new("X13", message))
            }
            NodeAction::JournalRefused(error) => {
                Err(Violation::new("R5", format!("{seat}: {error}")))
            }
        }
    }

    /// Checks the votes and the log of a node that has won an election.
    fn check_new_leader(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        term: Term,
        mark: &mut impl FnMut(Mark),
    ) -> Result<(), Violation> {
        count!(self, "E1", "E4", "E6", "E7", "S9");
        if self.election.another_leads(seat) {
            mark("two nodes lead in different terms");
        }
        let log = program.machine.log();
        if log.tip().index.0 > log.commit().0 + 1 {
            mark("a new leader has uncommitted entries");
        }
        let view = self.configurations.of(seat).cloned();
        let may_lead = self.configurations.may_lead(seat, program);
        self.election.became_leader(program, seat, term, view.as_deref(), may_lead)?;
        self.log.became_leader(seat, term, program)
    }

    /// E10: a node that still hears its leader votes only for the target of a leadership transfer.
    fn check_vote_against_leader(
        &self,
        seat: Seat,
        program: &NodeProgram,
        term: Term,
        to: &NodeId,
        ago: Duration,
    ) -> Result<(), Violation> {
        let was_asked =
            program.seat_of(to).is_some_and(|to| self.election.was_sent_timeout_now(term, to));
        if was_asked {
            return Ok(());
        }
        let message =
            format!("{seat} votes for {to} only {ago:?} after it heard the leader of {term:?}");
        Err(Violation::new("E10", message))
    }

    /// E9: a leader sends `TimeoutNow` only once its log is committed up to `tip`, and the target holds it.
    fn check_timeout_now(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        term: Term,
        to: Seat,
        tip: LogId,
        mark: &mut impl FnMut(Mark),
    ) -> Result<(), Violation> {
        count!(self, "E9");
        mark("a leader sent TimeoutNow");
        self.election.sent_timeout_now(term, to);
        let commit = program.machine.log().commit();
        let configuration = program.machine.log().configuration();
        let holds =
            self.atlas.is_harmed(to) || self.holds_on_named_disk(to, program, configuration, tip);
        if holds && commit >= tip.index {
            return Ok(());
        }
        let message =
            format!("{seat} sent TimeoutNow to {to}, which does not hold the log up to {tip}");
        Err(Violation::new("E9", message))
    }

    /// Adds a durable snapshot to the model of the disk, and checks it.
    fn check_durable_snapshot(
        &mut self,
        seat: Seat,
        last: LogId,
        digest: Option<u64>,
    ) -> Result<(), Violation> {
        self.disks.snapshot(seat, last);
        if let Some(digest) = digest {
            count!(self, "X21");
            self.check_snapshot_digest(seat, last, digest)?;
        }
        self.check_eventual_writes(seat)
    }

    /// K1: a leader serves a linearizable read only after a majority has confirmed its leadership.
    fn check_served_read(&mut self, seat: Seat, confirmed: bool) -> Result<(), Violation> {
        count!(self, "K1");
        if confirmed {
            return Ok(());
        }
        let message = format!("{seat} served a read before a majority confirmed its leadership");
        Err(Violation::new("K1", message))
    }

    /// K3: successive local reads at one node don't go back in time.
    fn check_local_read(
        &mut self,
        seat: Seat,
        revision: Revision,
        before: Revision,
    ) -> Result<(), Violation> {
        count!(self, "K3");
        if revision >= before || self.may_have_diverged() {
            return Ok(());
        }
        Err(Violation::new(
            "K3",
            format!("a local read at {seat} returned {revision:?} after {before:?}"),
        ))
    }

    /// M5: every datagram fits into one packet.
    fn check_datagram_size(&mut self, seat: Seat, is_too_long: bool) -> Result<(), Violation> {
        if is_too_long {
            return Err(Violation::new("M5", format!("{seat} sent a datagram that is too long")));
        }
        count!(self, "M5");
        Ok(())
    }

    /// M4: a node refuses the datagrams of other clusters.
    fn check_foreign_datagram(&mut self, seat: Seat, refused: bool) -> Result<(), Violation> {
        if !refused {
            let message = format!("{seat} accepted a datagram of another cluster");
            return Err(Violation::new("M4", message));
        }
        count!(self, "M4");
        Ok(())
    }

    /// F1: the numbers of forwarded requests are unique across restarts, because a response may arrive after a crash.
    fn check_forward_number(&mut self, seat: Seat, id: u64) -> Result<(), Violation> {
        if self.forwarded.insert((seat, id)) {
            return Ok(());
        }
        Err(Violation::new("F1", format!("{seat} forwarded two requests under the number {id}")))
    }
}
