//! Carries out the commands of the world.

use super::Sim;
use crate::engine_command::EngineCommand;
use crate::event_queue::Event;
use crate::plan::DiskLoss;
use crate::seat::{Seat, SeatSet};
use crate::world::World;

impl<W: World> Sim<'_, W> {
    pub(super) fn run_commands(&mut self) {
        // A command may lead to further ones.
        while let Some(command) = self.context.commands.pop_front() {
            self.run_command(command);
        }
    }

    fn run_command(&mut self, command: EngineCommand) {
        match command {
            EngineCommand::Start(seat) => {
                self.crash(seat, DiskLoss::Nothing, u64::MAX);
                let node = &mut self.nodes[seat.index()];
                node.is_gone = false;
                let life = node.life;
                self.boot(seat, life);
                self.connect_all();
            }
            EngineCommand::Remove(seat, disk) => {
                self.nodes[seat.index()].is_gone = true;
                self.crash(seat, disk, u64::MAX);
            }
            EngineCommand::Restart(seat, down) => self.exit(seat, down),
            EngineCommand::Partition(seats) => {
                self.partitioned = seats;
                self.apply_network_faults();
                self.schedule_timeouts();
                self.connect_all();
            }
            EngineCommand::Mount(seat, disk) => {
                let node = &mut self.nodes[seat.index()];
                if node.program.is_some() {
                    let own = std::mem::replace(&mut node.disk, disk);
                    node.own_disk.get_or_insert(own);
                }
            }
        }
    }

    /// Opens all streams that can be open. Until both ends have redialled, a connection would otherwise be accepted and
    /// then reset, which a working network never does.
    fn connect_all(&mut self) {
        let alive = self.context.alive;
        for from in alive.iter() {
            for to in alive.minus(SeatSet::only(from)).iter() {
                if !self.nodes[from.index()].is_paused() && !self.network.is_cut(from, to) {
                    self.connect_at_once(from, to);
                }
            }
        }
    }

    fn connect_at_once(&mut self, from: Seat, to: Seat) {
        let life = self.nodes[to.index()].life;
        let old = self.network.stream(from, to);
        if old.is_up && old.life == life {
            return;
        }
        if old.is_up {
            self.lost(from, to, old.number, true);
        }
        let stream = self.network.stream_mut(from, to);
        stream.number += 1;
        stream.life = life;
        let number = stream.number;
        self.queue.add(self.time, Event::Connected { from, to, stream: number });
    }
}
