//! The disk of a node: write, sync, notification, with time for a crash in between.

use super::Sim;
use super::node::DiskStage;
use crate::event_queue::Event;
use crate::plan::CrashPoint;
use crate::seat::Seat;
use crate::trace::event::{DiskWork, TraceKind};
use crate::world::{Input, Program, World};

impl<W: World> Sim<'_, W> {
    pub(super) fn request_disk(&mut self, seat: Seat) {
        let node = &mut self.nodes[seat.index()];
        node.disk_wanted = true;
        if node.stage == DiskStage::Idle {
            node.stage = DiskStage::Write;
            // The storage thread starts after 1 µs.
            self.queue.add(self.time + 1_000, Event::Disk { seat, life: node.life });
        }
    }

    pub(super) fn disk_ready(&mut self, seat: Seat, life: u32) {
        let node = &mut self.nodes[seat.index()];
        if node.program.is_none() || node.life != life {
            return;
        }
        if node.stalled_until > self.time {
            let moment = node.stalled_until;
            return self.queue.add(moment, Event::Disk { seat, life });
        }
        // A paused process starts no new stage of disk work.
        if self.set_aside(seat, Event::Disk { seat, life }) {
            return;
        }
        let node = &mut self.nodes[seat.index()];
        let result = match node.stage {
            DiskStage::Idle => return,
            DiskStage::Write => {
                node.disk_wanted = false;
                node.stage = DiskStage::Sync;
                node.program.as_mut().map_or(Ok(()), Program::write)
            }
            DiskStage::Sync => {
                node.stage = DiskStage::Notify;
                node.program.as_mut().map_or(Ok(()), Program::sync)
            }
            DiskStage::Notify => return self.notify_persisted(seat, life),
        };
        let stage = node.stage;
        self.count_disk_faults(seat);
        let did = match (&result, stage) {
            (Err(_), _) => DiskWork::Failed,
            (Ok(()), DiskStage::Sync) => DiskWork::Written,
            (Ok(()), _) => DiskWork::Synced,
        };
        self.record(|_| TraceKind::Disk { seat, did });
        if let Err(halt) = result {
            self.check(seat);
            return match self.nodes[seat.index()].pending_crash {
                // The crash that a fault planned for this change of the disk.
                Some(crash) if matches!(crash.point, CrashPoint::DiskChanges { .. }) => {
                    self.crash_at_point(seat, crash, "crash during disk work");
                }
                _ => self.halt(seat, &halt.0),
            };
        }
        match (self.nodes[seat.index()].pending_crash, stage) {
            (Some(crash), DiskStage::Sync) if crash.point == CrashPoint::Write => {
                return self.crash_at_point(seat, crash, "crash after a write");
            }
            (Some(crash), DiskStage::Notify) if crash.point == CrashPoint::Sync => {
                return self.crash_at_point(seat, crash, "crash after a sync");
            }
            _ => {}
        }
        self.check(seat);
        let moment = self.time + self.plan.disk.draw(&mut self.rngs.disk);
        self.queue.add(moment, Event::Disk { seat, life });
    }

    /// Notifies the node that its records are durable, and starts the next write.
    fn notify_persisted(&mut self, seat: Seat, life: u32) {
        let node = &mut self.nodes[seat.index()];
        node.stage = if node.disk_wanted { DiskStage::Write } else { DiskStage::Idle };
        if node.disk_wanted {
            self.queue.add(self.time + 1_000, Event::Disk { seat, life });
        }
        if let Some(crash) = &mut node.pending_crash
            && let CrashPoint::Persisted { effects } = crash.point
        {
            crash.point = CrashPoint::Effects { count: effects };
        }
        self.record(|_| TraceKind::Disk { seat, did: DiskWork::Told });
        self.step(seat, |program, now, out| program.input(now, Input::Persisted, out));
    }
}
