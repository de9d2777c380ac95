//! The calm phase: ends all faults inside a core of nodes and gives the others a permanent fault.

use super::Sim;
use crate::event_queue::Event;
use crate::plan::{Direction, DiskLoss};
use crate::seat::{Seat, SeatSet};
use crate::trace::event::TraceKind;
use crate::world::World;

/// What happens to a node outside the core.
#[derive(Clone, Copy)]
enum PermanentFault {
    Down,
    Paused,
    Partitioned,
    ReceivesNothing,
    SendsNothing,
}

const PERMANENT_FAULTS: [PermanentFault; 5] = [
    PermanentFault::Down,
    PermanentFault::Paused,
    PermanentFault::Partitioned,
    PermanentFault::ReceivesNothing,
    PermanentFault::SendsNothing,
];

impl<W: World> Sim<'_, W> {
    pub(super) fn calm(&mut self) {
        self.end_faults();
        self.context.is_calm = true;
        if !self.world.is_recoverable() {
            self.context.mark("too many disks are damaged to require progress");
            self.is_over = true;
            return;
        }
        let core = self.world.core(self.plan.nodes, &mut self.rngs.calm);
        self.record(|_| TraceKind::Calm { core });
        for seat in self.seats().minus(core).iter() {
            self.leave_out(seat);
        }
        for seat in core.iter() {
            let node = &mut self.nodes[seat.index()];
            if node.program.is_none() {
                self.queue.add(self.time, Event::Restart { seat, life: node.life });
            } else if node.is_paused() {
                node.paused_until = self.time;
                self.queue.add(self.time, Event::Resume { seat });
            }
        }
        self.schedule_timeouts();
        self.release_held();
        self.world.calm(core, &mut self.context);
    }

    /// Gives a node outside the core a permanent fault.
    fn leave_out(&mut self, seat: Seat) {
        let one = SeatSet::only(seat);
        let others = self.seats().minus(SeatSet::only(seat));
        let fault = PERMANENT_FAULTS[self.rngs.calm.below(PERMANENT_FAULTS.len() as u64) as usize];
        self.record(|_| {
            let what = match fault {
                PermanentFault::Down => "is down",
                PermanentFault::Paused => "is paused",
                PermanentFault::Partitioned => "is partitioned",
                PermanentFault::ReceivesNothing => "receives nothing",
                PermanentFault::SendsNothing => "sends nothing",
            };
            TraceKind::LeftOut { seat, text: format!("{seat} {what} for the rest of the run") }
        });
        match fault {
            PermanentFault::Down => {
                self.nodes[seat.index()].is_gone = true;
                self.crash(seat, DiskLoss::All, u64::MAX);
            }
            PermanentFault::Paused => {
                // A shutdown that was already requested may still stop this process. It must not
                // restart.
                self.nodes[seat.index()].is_gone = true;
                self.pause(seat, u64::MAX);
            }
            // Unreachable in one or both directions: the node stays alive and may disturb the core.
            PermanentFault::Partitioned => self.cut_between(one, others, Direction::Both),
            PermanentFault::ReceivesNothing => self.cut_between(one, others, Direction::In),
            PermanentFault::SendsNothing => self.cut_between(one, others, Direction::Out),
        }
    }
}
