//! Creates the trace records of messages, faults and node states.

use quorate_core::Lane;

use super::{Message, Sim};
use crate::plan::{Fault, PartitionShape};
use crate::seat::{Seat, SeatSet};
use crate::trace::event::{Carrier, MessageFate, TraceKind};
use crate::trace::fault_text::describe_fault;
use crate::trace::recorder::shorten;
use crate::world::World;

impl<W: World> Sim<'_, W> {
    /// Records that a message is sent, and returns its number.
    pub(super) fn record_sent(
        &mut self,
        from: Seat,
        to: Seat,
        way: &str,
        carrier: Carrier,
        bytes: &[u8],
        fate: MessageFate,
    ) -> u64 {
        self.sent += 1;
        let number = self.sent;
        self.record(|world| {
            let label = world.describe(bytes, carrier);
            TraceKind::Sent {
                number,
                from,
                to,
                way: way.to_owned(),
                label: label.short,
                text: shorten(label.text),
                routine: label.is_routine,
                fate,
            }
        });
        number
    }

    /// Records that a message arrives or is dropped.
    pub(super) fn record_arrival(&mut self, message: &Message, reached: bool) {
        let Message { from, to, sent, number, .. } = *message;
        self.record(|world| {
            if reached {
                let carrier = if message.is_datagram { Carrier::Datagram } else { Carrier::Stream };
                let label = world.describe(&message.bytes, carrier).short;
                TraceKind::Arrived { number, from, to, sent, label }
            } else {
                TraceKind::Missed { number, from, to, sent }
            }
        });
    }

    /// Records that a fault begins. `seat` is its target, if it has one.
    pub(super) fn record_fault(&mut self, index: u32, fault: &Fault, seat: Option<Seat>) {
        let all = self.seats();
        let time = self.time;
        self.record(|_| TraceKind::FaultBegan {
            index,
            kind: fault.kind(),
            name: fault.kind().name().to_owned(),
            seats: struck(fault, seat, all).within(all),
            until: fault.lasting().map(|lasting| time.saturating_add(lasting)),
            text: describe_fault(fault, seat, all),
        });
    }

    /// Records the state of the node on `seat`, if a trace is recorded.
    pub(super) fn observe(&mut self, seat: Seat) {
        if let Some(recorder) = &mut self.recorder
            && let Some(program) = &self.nodes[seat.index()].program
            && let Some(now) = self.world.observe(seat, program)
        {
            recorder.observe(self.time, seat, now);
        }
    }
}

/// The nodes that a fault affects.
const fn struck(fault: &Fault, seat: Option<Seat>, all: SeatSet) -> SeatSet {
    match (fault, seat) {
        (Fault::Partition { shape: PartitionShape::Bridge { left, .. }, .. }, Some(bridge)) => {
            left.minus(SeatSet::only(bridge))
        }
        (_, Some(seat)) => SeatSet::only(seat),
        (Fault::Loss { from, to, .. } | Fault::Delay { from, to, .. }, None) => from.union(*to),
        (Fault::Partition { shape: PartitionShape::Halves { left }, .. }, None) => *left,
        (Fault::Partition { shape: PartitionShape::Clients { cut }, .. }, None) => *cut,
        (_, None) => all,
    }
}

/// The name of a lane in traces.
pub(super) const fn lane_name(lane: Lane) -> &'static str {
    match lane {
        Lane::Urgent => "urgent",
        Lane::Ack => "ack",
        Lane::Live => "live",
        Lane::CatchUp => "catch up",
        Lane::Snapshot => "snapshot",
    }
}
