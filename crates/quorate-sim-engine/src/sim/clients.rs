//! Client requests and answers on their way between clients and nodes.

use super::Sim;
use crate::context::ClientMessage;
use crate::event_queue::Event;
use crate::seat::Seat;
use crate::trace::event::TraceKind;
use crate::world::{Answer, Input, Program, World};

/// The longest latency between a client and a node: 1 ms.
const CLIENT_DELAY_MAX: u64 = 1_000_000;

impl<W: World> Sim<'_, W> {
    pub(super) fn operation(&mut self, index: u32) {
        if let Some(planned) = self.plan.operations.get(index as usize) {
            self.world.operation(index, &planned.operation, &mut self.context);
        }
    }

    /// Carries out the requests, timers and trace records of the world.
    pub(super) fn carry_out_requests(&mut self) {
        if let Some(recorder) = &mut self.recorder
            && let Some(notes) = &mut self.context.notes
        {
            for what in notes.drain(..) {
                recorder.add(self.time, what);
            }
        }
        for (time, token) in self.context.timers.drain(..) {
            self.queue.add(time, Event::Timer { token });
        }
        for ask in self.context.asks.drain(..) {
            // The minimiser may have removed this node from the plan.
            if ask.seat.0 >= self.plan.nodes {
                continue;
            }
            let slot = self.asks.put(ask);
            let moment = self.time + self.rngs.clients.below(CLIENT_DELAY_MAX);
            self.queue.add(moment, Event::Ask { slot });
        }
    }

    pub(super) fn asked(&mut self, slot: u32) {
        let Some(&ClientMessage { seat, .. }) = self.asks.get(slot) else { return };
        if self.set_aside(seat, Event::Ask { slot }) {
            return;
        }
        let Some(ClientMessage { id, body: request, .. }) = self.asks.take(slot) else { return };
        self.trace.mix(id << 8 | u64::from(seat.0));
        if self.network.clients_in.contains(seat) {
            return;
        }
        if self.nodes[seat.index()].program.is_none() {
            self.record(|_| TraceKind::Refused { seat, request: id });
            return self.world.refused(id, &mut self.context);
        }
        self.record(|_| TraceKind::Asked { seat, request: id });
        self.step(seat, |program, now, out| {
            program.input(now, Input::Request { id, request }, out);
        });
    }

    pub(super) fn reply(&mut self, seat: Seat, id: u64, answer: Answer<W>) {
        if self.network.clients_out.contains(seat) {
            return;
        }
        let slot = self.answers.put(ClientMessage { seat, id, body: answer });
        let moment = self.time + self.rngs.clients.below(CLIENT_DELAY_MAX);
        self.queue.add(moment, Event::Answer { slot });
    }

    pub(super) fn answered(&mut self, slot: u32) {
        let Some(ClientMessage { seat, id, body: answer }) = self.answers.take(slot) else {
            return;
        };
        self.trace.mix(id << 8 | u64::from(seat.0));
        self.record(|_| TraceKind::Answered { seat, request: id });
        self.world.answered(id, answer, &mut self.context);
    }
}
