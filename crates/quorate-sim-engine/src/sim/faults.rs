//! Injects and ends the faults of a plan.

use quorate_storage::Fault as DiskFault;

use super::Sim;
use super::node::{DiskStage, PendingCrash, Starved};
use crate::event_queue::Event;
use crate::fault_kind::{FaultKind, FaultSet};
use crate::plan::{CrashPoint, Direction, DiskLoss, Fault, PartitionShape, Target};
use crate::seat::{Seat, SeatSet};
use crate::trace::event::TraceKind;
use crate::world::{Input, Program, World};

/// An active fault that lasts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Active {
    index: u32,
    /// The affected node, if the fault has a single target.
    seat: Option<Seat>,
}

impl<W: World> Sim<'_, W> {
    pub(super) fn fault(&mut self, index: u32) {
        let plan = self.plan;
        let Some(planned) = plan.faults.get(index as usize) else { return };
        if self.context.is_calm {
            return;
        }
        let fault = &planned.fault;
        let seat = match fault.target() {
            Some(target) => match self.resolve(target) {
                Some(seat) => Some(seat),
                None => return,
            },
            None => None,
        };
        if let Some(seat) = seat
            && fault.harms_disk()
            && !self.world.permits(seat, fault)
            && !matches!(fault, Fault::Crash { .. } | Fault::CrashAtPoint { .. })
        {
            return;
        }
        self.record_fault(index, fault, seat);
        self.world.struck(fault, seat, &mut self.context);
        if !fault.is_mild() {
            let until = self.time.saturating_add(fault.extent(self.plan.nodes));
            self.context.disturbed_until = self.context.disturbed_until.max(until);
        }
        if let Some(lasting) = fault.lasting() {
            self.active.push(Active { index, seat });
            self.queue.add(self.time.saturating_add(lasting), Event::End { index });
        }
        self.apply(index, fault, seat);
        self.mark_active();
    }

    pub(super) fn fault_ends(&mut self, index: u32) {
        let Some(place) = self.active.iter().position(|active| active.index == index) else {
            return;
        };
        let Active { seat, .. } = self.active.remove(place);
        let fault = &self.plan.faults[index as usize].fault;
        let kind = fault.kind();
        self.record(|_| TraceKind::FaultEnded { index, kind });
        match (fault, seat) {
            (Fault::Full { .. }, Some(seat)) => self.nodes[seat.index()].disk.set_capacity(None),
            (Fault::Busy { .. }, Some(seat)) => {
                self.nodes[seat.index()].cost = 0;
                self.catch_up(seat);
            }
            (Fault::Starve { .. }, Some(seat)) => {
                self.nodes[seat.index()].starved_of = None;
                self.catch_up(seat);
            }
            (Fault::Freeze { .. } | Fault::Suspend { .. }, Some(seat)) => {
                self.nodes[seat.index()].clock.thaw(self.time);
                self.clock_changed(seat);
            }
            // These faults end by their own events.
            (Fault::Pause { .. } | Fault::Stall { .. }, _) => {}
            _ => self.apply_network_faults(),
        }
        self.mark_active();
    }

    /// A rolling crash reaches the next node.
    pub(super) fn roll(&mut self, index: u32, seat: Seat) {
        let fault = self.plan.faults.get(index as usize).map(|planned| &planned.fault);
        if let Some(Fault::CrashAll { disk, down, .. }) = fault
            && !self.context.is_calm
        {
            self.crash(seat, *disk, *down);
        }
    }

    /// A strobing clock catches up and freezes again.
    pub(super) fn strobe(&mut self, index: u32, seat: Seat) {
        let is_active = self.active.iter().any(|active| active.index == index);
        if let Some(Fault::Freeze { strobe, .. }) =
            self.plan.faults.get(index as usize).map(|planned| &planned.fault)
            && is_active
        {
            self.nodes[seat.index()].clock.jump(self.time, *strobe);
            self.clock_changed(seat);
            self.queue.add(self.time + (*strobe).max(1), Event::Strobe { index, seat });
        }
    }

    fn mark_active(&mut self) {
        let kinds = self
            .active
            .iter()
            .map(|active| FaultSet::only(self.plan.faults[active.index as usize].fault.kind()));
        let active = kinds.fold(self.clock_faults, FaultSet::union);
        self.context.tally.set_active(active);
    }

    fn resolve(&mut self, target: Target) -> Option<Seat> {
        let leads = |seat: &Seat| self.nodes[seat.index()].program.as_ref().map(Program::leads);
        let seats = (0..self.plan.nodes).map(Seat);
        let fitting: Vec<Seat> = match target {
            Target::Seat(seat) => seats.filter(|known| *known == seat).collect(),
            Target::Leader => seats.filter(|seat| leads(seat) == Some(true)).collect(),
            Target::Follower => seats.filter(|seat| leads(seat) == Some(false)).collect(),
        };
        self.rngs.targets.pick(&fitting).copied()
    }

    fn apply(&mut self, index: u32, fault: &Fault, seat: Option<Seat>) {
        match (fault, seat) {
            // These faults are counted per affected message.
            (Fault::Loss { .. } | Fault::Reorder { .. } | Fault::Copies { .. }, _) => {
                self.apply_network_faults();
            }
            (Fault::Corrupt { .. } | Fault::Overflow { .. }, _) => self.apply_network_faults(),
            (Fault::Delay { .. } | Fault::SlowLink { .. } | Fault::Clog { .. }, _) => {
                self.context.tally.struck(fault.kind());
                self.apply_network_faults();
            }
            (Fault::Partition { .. }, _) => {
                self.context.tally.struck(FaultKind::Partition);
                self.apply_network_faults();
                self.schedule_timeouts();
            }
            // The world carries it out.
            (Fault::Members { .. }, _) => {}
            (Fault::CrashAll { gap, .. }, _) => {
                self.context.tally.struck(FaultKind::CrashAll);
                for seat in self.seats().iter() {
                    let moment = self.time.saturating_add(gap.saturating_mul(seat.0.into()));
                    self.queue.add(moment, Event::Roll { index, seat });
                }
            }
            (Fault::Freeze { strobe, .. }, Some(seat)) => {
                if *strobe > 0 {
                    self.queue.add(self.time + strobe, Event::Strobe { index, seat });
                }
                self.apply_to(fault, seat);
            }
            (_, Some(seat)) => self.apply_to(fault, seat),
            (_, None) => {}
        }
    }

    /// Injects a fault with a single target. It has no effect on a node that is down.
    fn apply_to(&mut self, fault: &Fault, seat: Seat) {
        let Some(program) = &self.nodes[seat.index()].program else { return };
        let leads = program.leads();
        let time = self.time;
        let node = &mut self.nodes[seat.index()];
        match fault {
            Fault::Crash { down, .. } => return self.inject_crash(seat, fault, *down, leads),
            Fault::Restart { down, .. } => return self.request_stop(seat, *down),
            Fault::Move { down, .. } => return self.move_node(seat, fault, *down),
            // Counted when the crash point is reached.
            Fault::CrashAtPoint { point, down, .. } => {
                return self.arm_crash_point(seat, fault, *point, *down);
            }
            Fault::Pause { lasting, .. } => {
                let until = time.saturating_add(*lasting).max(time + 1);
                self.queue.add(until, Event::Resume { seat });
                self.pause(seat, until);
                if leads {
                    self.context.mark("pause of a leader");
                }
            }
            Fault::Busy { cost, .. } => node.cost = *cost,
            Fault::Starve { timers, .. } => {
                node.starved_of = Some(if *timers { Starved::Timers } else { Starved::Messages });
            }
            Fault::Suspend { lasting, counted, .. } => {
                let until = time.saturating_add(*lasting).max(time + 1);
                if !counted {
                    node.clock.freeze(time);
                }
                self.queue.add(until, Event::Resume { seat });
                self.pause(seat, until);
            }
            Fault::Freeze { .. } => node.clock.freeze(time),
            Fault::Reset { half, .. } => self.reset_streams(seat, *half),
            Fault::BitRot { bits, .. } => self.flip_bits(seat, *bits),
            // The following faults are counted when the disk triggers them. The disk counts as
            // harmed from now on. Otherwise the world might permit the same fault on too many other
            // disks.
            Fault::Misdirect { to, .. } => {
                node.disk.inject(DiskFault::WriteMisdirected { to: *to });
                return self.world.harmed(seat);
            }
            Fault::SyncLies { .. } => {
                node.disk.inject(DiskFault::SyncLies);
                return self.world.harmed(seat);
            }
            // The world carries it out.
            Fault::MemoryCorruption { .. } => self.world.harmed(seat),
            Fault::SyncFails { .. } => return node.disk.inject(DiskFault::SyncFails),
            Fault::NamesFail { .. } => return node.disk.inject(DiskFault::NameSyncFails),
            Fault::IoFails { reading: false, .. } => {
                return node.disk.inject(DiskFault::WriteFails);
            }
            Fault::IoFails { reading: true, .. } => {
                node.fails_reading = true;
                return;
            }
            Fault::Full { room, .. } => {
                let used = node.disk.used();
                node.disk.set_capacity(Some(used + room));
            }
            Fault::Stall { lasting, .. } => {
                node.stalled_until = node.stalled_until.max(time.saturating_add(*lasting));
                if leads {
                    self.context.mark("stalled disk of a leader");
                }
            }
            Fault::Skew { by, .. } | Fault::Jump { by, .. } => {
                node.clock.jump(time, *by);
                self.clock_changed(seat);
            }
            Fault::Drift { millionths, .. } => {
                node.clock.drift(time, *millionths);
                self.clock_changed(seat);
            }
            Fault::Loss { .. }
            | Fault::Delay { .. }
            | Fault::Reorder { .. }
            | Fault::Copies { .. }
            | Fault::Partition { .. }
            | Fault::Clog { .. }
            | Fault::SlowLink { .. }
            | Fault::Corrupt { .. }
            | Fault::Overflow { .. }
            | Fault::Members { .. }
            | Fault::CrashAll { .. } => return,
        }
        if let Fault::Skew { .. } | Fault::Drift { .. } = fault {
            self.clock_faults = self.clock_faults.union(FaultSet::only(fault.kind()));
        }
        self.context.tally.struck(fault.kind());
    }

    fn inject_crash(&mut self, seat: Seat, fault: &Fault, down: u64, leads: bool) {
        let disk = self.permitted_loss(seat, fault);
        self.context.tally.struck(FaultKind::Crash);
        if leads {
            self.context.mark("crash of a leader");
        }
        self.crash(seat, disk, down);
    }

    /// Asks the process to shut down, and schedules its end for when the grace period is over.
    fn request_stop(&mut self, seat: Seat, down: u64) {
        let life = self.nodes[seat.index()].life;
        let deadline = self.time.saturating_add(self.world.stop_within());
        self.queue.add(deadline, Event::Stopped { seat, life, down });
        self.context.mark("a process was asked to stop");
        if !self.nodes[seat.index()].is_paused() {
            self.step(seat, |program, now, out| program.input(now, Input::Stop, out));
        }
    }

    /// Restarts the process at another address, if the world permits that.
    fn move_node(&mut self, seat: Seat, fault: &Fault, down: u64) {
        if !self.world.permits(seat, fault) {
            return;
        }
        self.context.tally.struck(FaultKind::Move);
        self.world.moved(seat, &mut self.rngs.harm);
        self.crash(seat, DiskLoss::Nothing, down);
    }

    /// Makes the process crash when it next reaches `point`.
    fn arm_crash_point(&mut self, seat: Seat, fault: &Fault, point: CrashPoint, down: u64) {
        let disk = self.permitted_loss(seat, fault);
        let node = &mut self.nodes[seat.index()];
        if let CrashPoint::DiskChanges { count } = point {
            node.disk.cut_power_after(u64::from(count));
        }
        node.pending_crash = Some(PendingCrash { point, disk, down });
    }

    /// Breaks all streams to and from `seat`, or leaves them half-open.
    fn reset_streams(&mut self, seat: Seat, half_open: bool) {
        for peer in self.seats().iter().filter(|peer| *peer != seat) {
            if half_open {
                self.half_open(seat, peer);
                self.half_open(peer, seat);
            } else {
                self.break_stream(self.time, seat, peer, true);
                self.break_stream(self.time, peer, seat, true);
            }
        }
    }

    /// Flips random bits on the disk of `seat` (bit rot).
    fn flip_bits(&mut self, seat: Seat, bits: u32) {
        let disk = &mut self.nodes[seat.index()].disk;
        let mut is_detectable = true;
        for _ in 0..bits {
            let place = disk.flip_random_bit(&mut self.rngs.harm);
            is_detectable &= place.is_some_and(|place| disk.has_synced_behind(&place));
        }
        self.world.rotted(seat, is_detectable);
    }

    /// The disk loss of a crash on `seat`, reduced to unsynced writes if the world does not permit
    /// more.
    fn permitted_loss(&self, seat: Seat, fault: &Fault) -> DiskLoss {
        match fault {
            Fault::Crash { disk, .. } | Fault::CrashAtPoint { disk, .. }
                if !disk.harms() || self.world.permits(seat, fault) =>
            {
                *disk
            }
            _ => DiskLoss::All,
        }
    }

    /// Computes the next wake again, because the clock may now reach the deadline earlier.
    fn clock_changed(&mut self, seat: Seat) {
        self.nodes[seat.index()].wake_at = u64::MAX;
        if self.nodes[seat.index()].is_paused() {
            return;
        }
        self.step(seat, |_, _, _| {});
    }

    /// Applies all active faults to the network.
    pub(super) fn apply_network_faults(&mut self) {
        let plan = self.plan;
        let all = self.seats();
        self.clear_network();
        for place in 0..self.active.len() {
            let Active { index, seat } = self.active[place];
            match &plan.faults[index as usize].fault {
                Fault::Loss { from, to, chance, .. } => self.network.set_loss(*from, *to, *chance),
                Fault::Overflow { from, to, room, .. } => self.network.set_room(*from, *to, *room),
                Fault::Corrupt { chance, harm, .. } => {
                    self.network.corrupt = Some((*chance, *harm));
                }
                Fault::Clog { way, .. } => {
                    let seat = seat.map_or(SeatSet::NONE, SeatSet::only);
                    if *way != Direction::In {
                        self.network.clogged_from = self.network.clogged_from.union(seat);
                    }
                    if *way != Direction::Out {
                        self.network.clogged_to = self.network.clogged_to.union(seat);
                    }
                }
                Fault::Delay { from, to, latency, .. } | Fault::SlowLink { from, to, latency } => {
                    self.network.set_latency(*from, *to, *latency);
                }
                Fault::Reorder { chance, by, .. } => self.network.reorder = Some((*chance, *by)),
                Fault::Copies { chance, by, .. } => self.network.copies = Some((*chance, *by)),
                Fault::Partition { shape, way, hold, .. } => {
                    self.network.holds |= hold;
                    self.cut_along(*shape, *way, seat, all);
                }
                _ => {}
            }
        }
        self.release_held();
    }

    /// Removes all network faults, except the partition that the world has ordered.
    fn clear_network(&mut self) {
        self.network.clear();
        if !self.partitioned.is_empty() {
            self.network.holds = true;
            let others = self.seats().minus(self.partitioned);
            self.cut_between(self.partitioned, others, Direction::Both);
        }
    }

    fn cut_along(
        &mut self,
        shape: PartitionShape,
        way: Direction,
        seat: Option<Seat>,
        all: SeatSet,
    ) {
        match (shape, seat) {
            (PartitionShape::Halves { left }, _) => self.cut_between(left, all.minus(left), way),
            (PartitionShape::One { .. }, Some(one)) => {
                let one = SeatSet::only(one);
                self.cut_between(one, all.minus(one), way);
            }
            (PartitionShape::Bridge { left, .. }, Some(bridge)) => {
                let bridge = SeatSet::only(bridge);
                self.cut_between(left.minus(bridge), all.minus(left).minus(bridge), way);
            }
            (PartitionShape::Ring, _) => {
                let count = self.plan.nodes;
                for seat in all.iter() {
                    let next = Seat((seat.0 + 1) % count);
                    let before = Seat((seat.0 + count - 1) % count);
                    self.network.block(seat, all.minus(SeatSet::only(next).with(before)));
                }
            }
            (PartitionShape::Clients { cut }, _) => {
                if way != Direction::Out {
                    self.network.clients_in = self.network.clients_in.union(cut);
                }
                if way != Direction::In {
                    self.network.clients_out = self.network.clients_out.union(cut);
                }
            }
            (PartitionShape::One { .. } | PartitionShape::Bridge { .. }, None) => {}
        }
    }

    /// Blocks messages between the two sets. `way` is the direction as seen from `one`.
    pub(super) fn cut_between(&mut self, one: SeatSet, other: SeatSet, way: Direction) {
        let all = self.seats();
        let one = one.within(all);
        let other = other.within(all);
        if way != Direction::In {
            for seat in one.iter() {
                self.network.block(seat, other);
            }
        }
        if way != Direction::Out {
            for seat in other.iter() {
                self.network.block(seat, one);
            }
        }
    }

    /// Ends all active faults.
    pub(super) fn end_faults(&mut self) {
        let active = std::mem::take(&mut self.active);
        for index in active.into_iter().map(|active| active.index) {
            let kind = self.plan.faults[index as usize].fault.kind();
            self.record(|_| TraceKind::FaultEnded { index, kind });
        }
        self.clock_faults = FaultSet::NONE;
        self.mark_active();
        self.clear_network();
        for seat in self.seats().iter() {
            let node = &mut self.nodes[seat.index()];
            node.disk.set_capacity(None);
            node.disk.disarm();
            // Work that has already run into a stall waits for its end.
            if node.stage != DiskStage::Idle {
                self.context.limit_calm_from(node.stalled_until);
            }
            node.stalled_until = 0;
            node.cost = 0;
            node.starved_of = None;
            node.fails_reading = false;
            node.clock.thaw(self.time);
            // The disk has already lost power, if it waits for such a crash point.
            match node.pending_crash.take() {
                Some(crash) if matches!(crash.point, CrashPoint::DiskChanges { .. }) => {
                    self.crash(seat, crash.disk, crash.down);
                }
                _ => {}
            }
            if !self.nodes[seat.index()].is_paused() {
                self.catch_up(seat);
            }
        }
    }
}
