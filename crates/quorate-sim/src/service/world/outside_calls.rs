//! Carries calls to the outside world, and their answers back.

use quorate_sim_engine::internal::shorten;
use quorate_sim_engine::{Context, Latency, OperationOutcome, Seat, SeatSet, TraceKind};

use super::ServiceWorld;
use crate::service::outside::{Answer, Call};

/// A call on its way to the outside world, or its answer on the way back.
pub(super) struct Travelling {
    call: u64,
    seat: Seat,
    /// The number of its process.
    life: u32,
    what: Parcel,
}

enum Parcel {
    Call(Call),
    Answer(Answer),
}

/// A latency fault.
pub(super) struct Slow {
    pub(super) from: SeatSet,
    pub(super) to: SeatSet,
    pub(super) latency: Latency,
    pub(super) until: u64,
}

impl ServiceWorld<'_> {
    /// A call has left the process number `life` of `seat`.
    pub(super) fn depart(&mut self, seat: Seat, life: u32, call: Call, cx: &mut Context<Answer>) {
        self.calls += 1;
        let operation = self.calls;
        cx.note(|| TraceKind::Began {
            operation,
            client: seat.to_string(),
            label: format!("outside call at {}", call.place),
        });
        self.send(Travelling { call: operation, seat, life, what: Parcel::Call(call) }, cx);
    }

    /// Delivers the call or the answer whose timer has fired, if there is one.
    pub(super) fn deliver(&mut self, token: u64, cx: &mut Context<Answer>) {
        let Some(Travelling { call, seat, life, what }) = self.travelling.remove(&token) else {
            return;
        };
        match what {
            Parcel::Call(arriving) => {
                let what = Parcel::Answer(self.arrive(call, arriving, cx));
                self.send(Travelling { call, seat, life, what }, cx);
            }
            Parcel::Answer(answer) if self.lives.get(&seat) == Some(&life) => {
                cx.ask(seat, call, answer);
            }
            Parcel::Answer(_) => cx.note(|| TraceKind::Ended {
                operation: call,
                outcome: OperationOutcome::Unknown,
                label: "its process has crashed".to_owned(),
            }),
        }
    }

    /// Sends a call or an answer on its way.
    fn send(&mut self, travelling: Travelling, cx: &mut Context<Answer>) {
        let is_call = matches!(travelling.what, Parcel::Call(_));
        let seat = travelling.seat;
        let is_slow = |slow: &&Slow| {
            let seats = if is_call { slow.from } else { slow.to };
            slow.until > cx.time() && seats.contains(seat)
        };
        let latency = self.slow.iter().rfind(is_slow).map_or(self.latency, |slow| slow.latency);
        let token = travelling.call << 1 | u64::from(is_call);
        let delay = latency.draw(cx.rng());
        cx.after(delay, token);
        self.travelling.insert(token, travelling);
    }

    /// A call takes effect.
    fn arrive(&mut self, operation: u64, call: Call, cx: &mut Context<Answer>) -> Answer {
        let answer = self.machine.run(cx.time(), || (call.act)(&mut *self.outside));
        self.arrived += 1;
        let order = self.arrived;
        let outside = &self.outside;
        cx.note(|| TraceKind::TookEffect {
            operation,
            order,
            object: shorten(format!("{outside:?}")),
        });
        self.found = self.violated(cx.time());
        answer
    }
}
