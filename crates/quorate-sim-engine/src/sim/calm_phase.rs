//! The calm phase: ends all faults inside a core of nodes and gives the others a permanent fault.

use super::Sim;
use crate::event_queue::Event;
use crate::plan::{Direction, DiskLoss};
use crate::seat::{Seat, SeatSet};
use crate::trace::event::TraceKind;
use crate::world::World;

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
        let fate = self.rngs.calm.below(5);
        self.record(|_| {
            let what = match fate {
                0 => "is down",
                1 => "is paused",
                2 => "is partitioned",
                3 => "receives nothing",
                _ => "sends nothing",
            };
            TraceKind::LeftOut { seat, text: format!("{seat} {what} for the rest of the run") }
        });
        match fate {
            0 => {
                self.nodes[seat.index()].is_gone = true;
                self.crash(seat, DiskLoss::All, u64::MAX);
            }
            1 => {
                // A shutdown that was already requested may still stop this process. It must not
                // restart.
                self.nodes[seat.index()].is_gone = true;
                self.pause(seat, u64::MAX);
            }
            // Unreachable in one or both directions: the node stays alive and may disturb the core.
            2 => self.cut_between(one, others, Direction::Both),
            3 => self.cut_between(one, others, Direction::In),
            _ => self.cut_between(one, others, Direction::Out),
        }
    }
}
