//! Follows what the processes do: for the coverage, the timeline, and the targets of faults.

use quorate_sim_engine::internal::{EngineCommand, send_command, shorten};
use quorate_sim_engine::{Context, Seat, TraceKind};

use super::{BOOTSTRAPS, CLUSTER_CALLS, EXITS, OUTSIDE_CALLS, ServiceWorld};
use crate::service::fault_plan::Variant;
use crate::service::outside::Answer;
use crate::service::process::{End, Process};
use crate::service::subscriber::Seen;

impl ServiceWorld<'_> {
    /// Points later faults at `seat`, if the plan aims at processes like it or has no target yet.
    fn aim(&mut self, variant: Variant, seat: Seat) {
        let is_wanted = variant.is_in(self.plan);
        if (is_wanted || !self.is_aimed) && self.is_service(seat) {
            self.surroundings.active.set(Some(seat));
            self.is_aimed = is_wanted;
        }
    }

    /// Whether `seat` runs the service, and not a client.
    pub(super) const fn is_service(&self, seat: Seat) -> bool {
        seat.0 < self.test.shape.processes
    }

    /// Counts a call to the outside world. Faults aim at the caller until the plan's own target has shown up.
    pub(super) fn called_outside(&self, seat: Seat, cx: &mut Context<Answer>) {
        if !self.is_service(seat) {
            return cx.cover("outside calls of clients");
        }
        cx.cover(OUTSIDE_CALLS);
        if !self.is_aimed {
            self.surroundings.active.set(Some(seat));
        }
    }

    pub(super) fn observe(&mut self, seat: Seat, seen: Seen, cx: &mut Context<Answer>) {
        match seen {
            Seen::Line(line) => {
                cx.note(|| TraceKind::Note { text: shorten(format!("{seat} logs: {line}")) });
            }
            Seen::Elected => {
                cx.cover("elections");
                self.aim(Variant::AimsAtLeader, seat);
            }
            Seen::Counted(what) => {
                self.bootstraps |= what == BOOTSTRAPS;
                cx.cover(what);
            }
            Seen::JobRun(name) => cx.cover(&format!("runs of the job {name}")),
            Seen::Call { outcome, holds_lock, label } => {
                cx.cover(CLUSTER_CALLS);
                if holds_lock {
                    self.aim(Variant::AimsAtHolder, seat);
                }
                // `readable` numbers these calls.
                if let Some(label) = label {
                    cx.note(|| TraceKind::Ended {
                        operation: 0,
                        outcome,
                        label: shorten(format!("{seat} {label}")),
                    });
                }
            }
        }
    }

    pub(super) fn observe_process(
        &mut self,
        seat: Seat,
        process: &Process,
        cx: &mut Context<Answer>,
    ) {
        let error = process.machine.wall.error(process.now);
        if self.clock_errors.insert(seat, error).unwrap_or(0) != error {
            cx.cover("steps of wall clocks");
            cx.note(|| TraceKind::Note {
                text: format!(
                    "the wall clock of {seat} is now off by {:+.1} s",
                    error as f64 / 1e9
                ),
            });
        }
        if let Some(disk) = process.calls.take_mounted() {
            send_command(cx, EngineCommand::Mount(seat, disk));
        }
        let starts = self.starts.entry(seat).or_default();
        starts.step(cx.time());
        match process.end() {
            Some(End::Done) if starts.finish() => {
                cx.note(|| TraceKind::Note { text: format!("the service of {seat} returns") });
            }
            Some(End::Failed(error)) if starts.fail(cx.time(), error) => cx.cover(EXITS),
            _ => {}
        }
        if process.end() == Some(&End::Done)
            && let Some(down) = self.stopping.remove(&seat)
        {
            send_command(cx, EngineCommand::Restart(seat, down));
        }
    }
}
