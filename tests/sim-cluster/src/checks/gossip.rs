//! Checks of the gossip view: incarnations, suspicion times and false deaths (M1, M2, M3, M7).

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{Instant, NodeId};
use quorate_membership::{Event, Incarnation, Info, State};
use quorate_sim_engine::{Seat, SeatSet, Violation};

use crate::node::program::NodeProgram;
use crate::settings::Settings;

/// The last state of each member in the gossip view of each node.
#[derive(Debug)]
pub(super) struct MembersCheck {
    views: Vec<BTreeMap<NodeId, MemberRecord>>,
    /// The shortest time from suspicion to death.
    suspicion: Duration,
}

#[derive(Debug, Clone, Copy)]
struct MemberRecord {
    incarnation: Incarnation,
    state: State,
    /// Since when the member has not answered, on the clock of the node with this view.
    silent_since: Option<Instant>,
}

impl MembersCheck {
    pub(super) fn new(settings: &Settings) -> Self {
        let views = vec![BTreeMap::new(); settings.ids.len()];
        Self { views, suspicion: settings.membership.pause_tolerance }
    }

    /// A new process starts with an empty view.
    pub(super) fn booted(&mut self, seat: Seat) {
        self.views[seat.index()].clear();
    }

    /// Checks M1, M2, M3 and M7. `quiet` has the live nodes, if the cluster had no faults for long
    /// except a little message loss.
    pub(super) fn changed(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        event: &Event,
        quiet: Option<SeatSet>,
    ) -> Result<(), Violation> {
        if let Event::Collected { id } = event {
            // A forgotten member may join again as if it was new.
            self.views[seat.index()].remove(id);
            return Ok(());
        }
        let (Event::Joined { id }
        | Event::Updated { id }
        | Event::Unreachable { id }
        | Event::Reachable { id }
        | Event::Dead { id }
        | Event::Left { id }
        | Event::Restarted { id }) = event
        else {
            return Ok(());
        };
        let Some(member) = program.machine.membership().member(id) else { return Ok(()) };
        let incarnation = member.info.incarnation;
        let state = member.state;
        let before = self.views[seat.index()].get(id).copied();
        let same = before.filter(|before| before.incarnation == incarnation);
        let silent_since = match state {
            State::Alive => None,
            _ => same.and_then(|before| before.silent_since).or(Some(program.now)),
        };
        let record = MemberRecord { incarnation, state, silent_since };
        self.views[seat.index()].insert(id.clone(), record);
        let Some(before) = before else { return Ok(()) };
        if incarnation < before.incarnation {
            let was = before.incarnation;
            let message = format!(
                "the view of {seat} goes back: it had {id} at {was:?}, now at {incarnation:?}"
            );
            return Err(Violation::new("M1", message));
        }
        let Some(before) = same else { return Ok(()) };
        if !before.state.is_live() && state.is_live() {
            let message = format!(
                "{seat} had {id} as {:?} and now has it as {state:?}, both at {incarnation:?}",
                before.state
            );
            return Err(Violation::new("M3", message));
        }
        if state == State::Dead && before.state.is_live() {
            let silent = before.silent_since.map(|since| program.now.since(since));
            if silent.is_none_or(|silent| silent < self.suspicion) {
                let message =
                    format!("{seat} declares {id} dead after a suspicion of only {silent:?}");
                return Err(Violation::new("M2", message));
            }
            if let Some(alive) = quiet
                && let Some(target) = program.seat_of(id)
                && alive.contains(target)
            {
                let message = format!(
                    "{seat} declares {id} dead, which is alive in a cluster without faults"
                );
                return Err(Violation::new("M7", message));
            }
        }
        Ok(())
    }
}

/// The errors in the gossip view of `program`: nodes of `core` that it does not call alive, or not with
/// the incarnation, address and tags in `own` (M8), and nodes of `gone` that it calls alive, or remembers
/// although it `must_forget` them (M6).
pub(crate) fn membership_errors(
    program: &NodeProgram,
    core: SeatSet,
    gone: SeatSet,
    must_forget: bool,
    own: &BTreeMap<Seat, Info>,
) -> (SeatSet, SeatSet) {
    let member = |seat: &Seat| program.machine.membership().member(program.id_of(*seat));
    let is_known = |seat: &Seat| {
        member(seat)
            .is_some_and(|it| it.state.is_live() && own.get(seat).is_none_or(|own| it.info == own))
    };
    let is_undead = |seat: &Seat| member(seat).is_some_and(|it| it.state.is_live() || must_forget);
    (core.iter().filter(|seat| !is_known(seat)).collect(), gone.iter().filter(is_undead).collect())
}
