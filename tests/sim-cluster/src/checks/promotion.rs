//! X14: a node gets a vote only after it has caught up with the log.

use std::rc::Rc;

use quorate_core::LogId;
use quorate_sim_engine::{Seat, Violation};

use super::Checks;
use super::configurations::ConfigurationView;
use crate::node::program::NodeProgram;

impl Checks {
    /// X14: when a leader makes a node a voter, that node holds an entry of the current term.
    /// Checked when the leader appends the change.
    pub(super) fn promoted_are_caught_up(
        &self,
        seat: Seat,
        program: &NodeProgram,
    ) -> Result<(), Violation> {
        let before = self.configurations.before(seat);
        let now = self.configurations.of(seat);
        let Some(view) = now.filter(|now| before.is_none_or(|before| before.at != now.at)) else {
            return Ok(());
        };
        let configuration = &view.configuration;
        let Some(old) = &configuration.outgoing else { return Ok(()) };
        // The in-sync state may change within a joint change of an earlier leader.
        let votes_as_before = |before: &Rc<ConfigurationView>| {
            before.configuration.differs_only_in_sync(configuration)
        };
        if program.leads_term() != Some(view.at.term) || before.is_some_and(votes_as_before) {
            return Ok(());
        }
        let log = program.machine.log();
        let mut first = view.at.index;
        while log.term_at(first.previous()) == Some(view.at.term) {
            first = first.previous();
        }
        // The first entry of the term is compacted, so it is unknown.
        if log.term_at(first.previous()).is_none() {
            return Ok(());
        }
        let first = LogId { term: view.at.term, index: first };
        let voted = |id| old.get(id).is_some_and(|member| member.kind.votes());
        let members = configuration.members.iter();
        // A witness catches up at once, and no commit depends on it alone.
        for (id, _) in members.filter(|(id, member)| member.kind.leads() && !voted(*id)) {
            let Some(holder) = program.seat_of(id) else { continue };
            if !self.atlas.is_harmed(holder)
                && !self.holds_on_named_disk(holder, program, configuration, first)
            {
                let message =
                    format!("{seat} makes {holder} a voter, which does not hold {first} yet");
                return Err(Violation::new("X14", message));
            }
        }
        Ok(())
    }
}
