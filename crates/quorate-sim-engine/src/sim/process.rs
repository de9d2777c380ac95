//! The processes of a run: start, step, crash and pause.

use quorate_core::Instant;
use quorate_storage::CrashMode;

use super::Sim;
use super::node::{DiskStage, PendingCrash, Starved};
use crate::effects::{Effect, Effects};
use crate::event_queue::Event;
use crate::fault_kind::FaultKind;
use crate::plan::{CrashPoint, DiskLoss, Fault, Target};
use crate::seat::{Seat, SeatSet};
use crate::trace::event::TraceKind;
use crate::world::{Answer, Boot, BootRefused, Program, Violation, World};

/// How long a supervisor waits before it restarts a process that stopped itself.
const SUPERVISOR_DELAY: u64 = 1_000_000_000;

impl<W: World> Sim<'_, W> {
    pub(super) fn boot(&mut self, seat: Seat, life: u32) {
        let node = &mut self.nodes[seat.index()];
        if node.program.is_some() || node.life != life || node.is_gone {
            return;
        }
        node.life += 1;
        let boot = Boot {
            seat,
            nodes: self.plan.nodes,
            disk: node.disk.clone(),
            life,
            seed: self.rngs.boot.next_u64(),
            now: node.clock.show(self.time),
        };
        // A start on an empty disk reads nothing, so the fault would strike some later read instead.
        if std::mem::take(&mut node.fails_reading) && node.disk.used() > 0 {
            node.disk.inject(quorate_storage::Fault::ReadFails);
        }
        if self.keeps_images {
            node.image = Some(node.disk.image());
        }
        if life > 0 {
            self.context.tally.struck(FaultKind::Restart);
        }
        let life = node.life;
        let booted = self.world.boot(boot, &mut self.effects);
        self.count_disk_faults(seat);
        match booted {
            Ok(program) => {
                self.record(|_| TraceKind::Started { seat, life });
                if let Some(recorder) = &mut self.recorder {
                    recorder.forget(seat);
                }
                self.nodes[seat.index()].program = Some(program);
                self.context.alive = self.context.alive.with(seat);
                self.dial_all(seat);
                self.reset_stale(seat);
                self.finish_step(seat);
            }
            Err(BootRefused::Later(reason)) => {
                self.record(|_| TraceKind::CannotStart { seat, reason });
                self.effects.items.clear();
                self.queue.add(self.time + SUPERVISOR_DELAY, Event::Restart { seat, life });
            }
            Err(BootRefused::Damaged(reason)) => {
                self.record(|_| TraceKind::Damaged { seat, reason });
                self.effects.items.clear();
                self.context.mark("a damaged disk was refused");
                self.nodes[seat.index()].is_gone = true;
            }
            Err(BootRefused::Never(reason)) => {
                self.violation = Some(Violation::new("boot", format!("{seat}: {reason}")));
            }
        }
    }

    /// Lets the program on `seat` take a step and carries out its effects. Handles due timers
    /// first, as every driver does.
    pub(super) fn step(
        &mut self,
        seat: Seat,
        act: impl FnOnce(&mut W::Program, Instant, &mut Effects<Answer<W>>),
    ) {
        self.step_at_once(seat, act);
        let node = &mut self.nodes[seat.index()];
        if node.cost > 0 && node.program.is_some() && !node.is_paused() {
            node.paused_until = self.time + node.cost;
            self.queue.add(node.paused_until, Event::Resume { seat });
        }
    }

    /// As [`Self::step`], without the delay of a slow process.
    fn step_at_once(
        &mut self,
        seat: Seat,
        act: impl FnOnce(&mut W::Program, Instant, &mut Effects<Answer<W>>),
    ) {
        let node = &mut self.nodes[seat.index()];
        let Some(program) = &mut node.program else { return };
        let now = node.clock.show(self.time);
        if node.due.is_some_and(|due| due <= now) {
            program.wake(now, &mut self.effects);
        }
        act(program, now, &mut self.effects);
        self.finish_step(seat);
    }

    /// After a step: checks the invariants, carries out the effects, schedules the next wake.
    pub(super) fn finish_step(&mut self, seat: Seat) {
        // Checked before the effects, so that a step interrupted by a crash is checked, too.
        self.check(seat);
        self.observe(seat);
        let mut items = std::mem::take(&mut self.effects.items);
        for effect in items.drain(..) {
            if self.nodes[seat.index()].program.is_some() && !self.is_cut(seat) {
                self.carry_out(seat, effect);
            } else if let Effect::Send { bytes, .. } | Effect::Datagram { bytes, .. } = effect {
                self.effects.give_back(bytes);
            }
        }
        self.effects.items = items;
        let node = &mut self.nodes[seat.index()];
        let Some(program) = &node.program else { return };
        node.due = program.deadline();
        let Some(deadline) = node.due else { return };
        if node.wake_at != u64::MAX && node.wake_for == deadline {
            return;
        }
        if let Some(moment) = node.clock.when(deadline) {
            // An expired deadline is due now. If the deadline moved to a later time, the wake event
            // schedules the next one.
            let moment = moment.max(self.time);
            if moment < node.wake_at {
                node.wake_at = moment;
                node.wake_for = deadline;
                self.queue.add(moment, Event::Wake { seat });
            }
        }
    }

    /// Lets the world check its invariants after a step on `seat`.
    pub(super) fn check(&mut self, seat: Seat) {
        if let Some(program) = &mut self.nodes[seat.index()].program
            && let Err(violation) = self.world.stepped(seat, program, &mut self.context)
        {
            if self.violation.is_none() {
                self.violator = Some(seat);
            }
            self.violation.get_or_insert(violation);
        }
    }

    fn carry_out(&mut self, seat: Seat, effect: Effect<Answer<W>>) {
        match effect {
            Effect::Persist => self.request_disk(seat),
            Effect::Send { to, lane, copies, bytes } => {
                self.send(seat, to, lane, copies, bytes);
            }
            Effect::Datagram { to, bytes } => {
                self.send_datagram(seat, to, bytes);
            }
            Effect::Reply { id, answer } => self.reply(seat, id, answer),
            Effect::Hang { from } => {
                let moment = self.time + self.network.delay(seat, from);
                self.break_stream(moment, from, seat, true);
            }
        }
    }

    pub(super) fn wake(&mut self, seat: Seat) {
        let node = &mut self.nodes[seat.index()];
        if node.wake_at != self.time || node.program.is_none() {
            return;
        }
        node.wake_at = u64::MAX;
        if !node.is_paused() && node.starved_of != Some(Starved::Timers) {
            // `step` handles the timers that are due, and schedules the next wake.
            self.step(seat, |_, _, _| {});
        }
    }

    /// Whether a planned crash happens before the next effect.
    fn is_cut(&mut self, seat: Seat) -> bool {
        let Some(crash) = &mut self.nodes[seat.index()].pending_crash else { return false };
        let CrashPoint::Effects { count } = &mut crash.point else { return false };
        if *count > 0 {
            *count -= 1;
            return false;
        }
        let crash = *crash;
        self.crash_at_point(seat, crash, "crash between effects");
        true
    }

    pub(super) fn crash_at_point(&mut self, seat: Seat, crash: PendingCrash, mark: &'static str) {
        self.context.tally.struck(FaultKind::CrashAtPoint);
        self.context.mark(mark);
        self.crash(seat, crash.disk, crash.down);
    }

    /// Stops the process on `seat` and restarts it after `down`.
    pub(super) fn crash(&mut self, seat: Seat, disk: DiskLoss, down: u64) {
        if self.nodes[seat.index()].program.take().is_none() {
            return;
        }
        self.apply_disk_loss(seat, disk);
        let node = &self.nodes[seat.index()];
        match node.stage {
            DiskStage::Sync => self.context.mark("crash between write and sync"),
            DiskStage::Notify => self.context.mark("crash between sync and notification"),
            DiskStage::Idle | DiskStage::Write => {}
        }
        let node = &mut self.nodes[seat.index()];
        if let Some(own) = node.own_disk.take() {
            node.disk = own;
        }
        node.stage = DiskStage::Idle;
        node.disk_wanted = false;
        node.wake_at = u64::MAX;
        node.paused_until = 0;
        node.pending_crash = None;
        let backlog = std::mem::take(&mut node.backlog);
        for event in backlog {
            if let Event::Deliver { slot } = event
                && let Some(message) = self.take_message(slot)
            {
                self.effects.give_back(message.bytes);
            } else if let Event::Ask { slot } = event {
                self.asks.take(slot);
            }
        }
        let life = self.nodes[seat.index()].life;
        self.record(|_| {
            let down = (down != u64::MAX).then_some(down);
            TraceKind::Crashed { seat, life, disk, down }
        });
        self.queue.add(self.time.saturating_add(down), Event::Restart { seat, life });
        self.context.alive = self.context.alive.minus(SeatSet::only(seat));
        self.streams_end(seat, disk == DiskLoss::Nothing);
        self.world.crashed(seat, &mut self.context);
    }

    /// Applies a disk loss to the disk of a stopped process.
    fn apply_disk_loss(&mut self, seat: Seat, disk: DiskLoss) {
        // Asks the world again, because other disks may have lost data since the fault began.
        let planned = Fault::Crash { target: Target::Seat(seat), disk, down: 0 };
        let permitted = !disk.harms() || self.world.permits(seat, &planned);
        let disk = if permitted { disk } else { DiskLoss::All };
        let node = &mut self.nodes[seat.index()];
        let names = node.disk.names();
        let had_unsynced = node.disk.has_unsynced();
        let mode = match disk {
            DiskLoss::Nothing => CrashMode::LoseNone,
            DiskLoss::All | DiskLoss::Older | DiskLoss::Wiped => CrashMode::LoseAll,
            DiskLoss::Some => CrashMode::LoseSubset,
            DiskLoss::Torn => CrashMode::Torn,
        };
        node.disk.crash(&mut self.rngs.crash, mode);
        let lost_names = node.disk.names() != names;
        match disk {
            // Counted only if there were unsynced writes to lose.
            DiskLoss::All | DiskLoss::Some if had_unsynced => {
                self.context.tally.struck(FaultKind::Unsynced);
            }
            DiskLoss::Torn if had_unsynced => self.context.tally.struck(FaultKind::Torn),
            DiskLoss::Nothing | DiskLoss::All | DiskLoss::Some | DiskLoss::Torn => {}
            DiskLoss::Older => {
                if let Some(image) = &node.image {
                    node.disk.restore(image);
                }
                self.context.mark("restart on an older copy of the disk");
                self.world.set_back(seat);
            }
            DiskLoss::Wiped => {
                node.disk.wipe();
                self.context.mark("restart on an empty disk");
                self.world.wiped(seat);
            }
        }
        if lost_names {
            self.context.tally.struck(FaultKind::Names);
        }
    }

    /// Counts the injected disk faults that were triggered.
    pub(super) fn count_disk_faults(&mut self, seat: Seat) {
        use quorate_storage::Fault as DiskFault;
        for fault in self.nodes[seat.index()].disk.take_fired() {
            let kind = match fault {
                DiskFault::SyncFails => FaultKind::SyncFails,
                DiskFault::SyncLies => FaultKind::SyncLies,
                DiskFault::NameSyncFails => FaultKind::Names,
                DiskFault::WriteMisdirected { .. } => FaultKind::Misdirect,
                _ => FaultKind::IoFails,
            };
            self.context.tally.struck(kind);
        }
    }

    /// Stops a process that reported a fatal disk error. A supervisor restarts it.
    pub(super) fn halt(&mut self, seat: Seat, reason: &str) {
        self.record(|_| TraceKind::Halted { seat, reason: reason.to_owned() });
        self.context.mark("a process stopped itself");
        self.crash(seat, DiskLoss::Nothing, SUPERVISOR_DELAY);
    }

    /// Stops a process after its time for a clean shutdown.
    pub(super) fn stopped(&mut self, seat: Seat, life: u32, down: u64) {
        let node = &self.nodes[seat.index()];
        if node.life == life && node.program.is_some() {
            self.exit(seat, down);
        }
    }

    /// Ends a process that was asked to stop. If the faults have ended meanwhile, it restarts at once.
    pub(super) fn exit(&mut self, seat: Seat, down: u64) {
        let down = if self.context.is_calm { 0 } else { down };
        self.crash(seat, DiskLoss::Nothing, down);
    }

    pub(super) fn pause(&mut self, seat: Seat, until: u64) {
        let node = &mut self.nodes[seat.index()];
        node.paused_until = node.paused_until.max(until);
        let until = (node.paused_until != u64::MAX).then_some(node.paused_until);
        self.record(|_| TraceKind::Paused { seat, until });
    }

    pub(super) fn resume(&mut self, seat: Seat) {
        let node = &mut self.nodes[seat.index()];
        if !node.is_paused() || node.paused_until > self.time {
            return;
        }
        node.paused_until = 0;
        if node.cost == 0 {
            self.record(|_| TraceKind::Resumed { seat });
        }
        self.catch_up(seat);
    }

    /// Delivers the events that were set aside.
    pub(super) fn catch_up(&mut self, seat: Seat) {
        if self.nodes[seat.index()].starved_of == Some(Starved::Messages) {
            return self.step_at_once(seat, |_, _, _| {});
        }
        // A slow process handles one event at a time.
        while self.nodes[seat.index()].cost > 0
            && !self.nodes[seat.index()].is_paused()
            && let Some(event) = self.nodes[seat.index()].backlog.pop_front()
        {
            self.handle_event(event);
        }
        let node = &mut self.nodes[seat.index()];
        if node.is_paused() {
            return;
        }
        for event in node.backlog.drain(..) {
            self.queue.add(self.time, event);
        }
        self.step_at_once(seat, |_, _, _| {});
    }

    /// Sets `event` aside if the process on `seat` is paused or starved. Returns whether it did.
    pub(super) fn set_aside(&mut self, seat: Seat, event: Event) -> bool {
        let node = &mut self.nodes[seat.index()];
        let starved = node.starved_of == Some(Starved::Messages);
        let aside = (node.is_paused() || starved) && node.program.is_some();
        if aside {
            node.backlog.push_back(event);
        }
        aside
    }
}
