//! Sends and delivers the messages between nodes, on streams and as datagrams.

use quorate_core::Lane;

use super::tracing::lane_name;
use super::{Message, Sim};
use crate::effects::Copies;
use crate::event_queue::Event;
use crate::fault_kind::FaultKind;
use crate::network::Fate;
use crate::plan::Corruption;
use crate::seat::Seat;
use crate::trace::event::{Carrier, MessageFate};
use crate::trace::hash::digest;
use crate::world::{Input, Program, World};

impl<W: World> Sim<'_, W> {
    pub(super) fn send_datagram(&mut self, from: Seat, to: Seat, bytes: Vec<u8>) {
        self.trace.mix(digest(&bytes));
        let tally = &mut self.context.tally;
        let count_fault = |kind| tally.struck(kind);
        let (at, again) = self.network.send_datagram(self.time, from, to, count_fault);
        let fate = at.map_or(MessageFate::Lost, |at| MessageFate::Travels { at });
        let number = self.record_sent(from, to, "datagram", Carrier::Datagram, &bytes, fate);
        let Some(at) = at else { return self.effects.give_back(bytes) };
        if let Some(again) = again {
            let mut copy = self.effects.spare.pop().unwrap_or_default();
            copy.extend_from_slice(&bytes);
            self.datagram_arrives(again, from, to, number, copy);
        }
        self.datagram_arrives(at, from, to, number, bytes);
    }

    fn datagram_arrives(&mut self, at: u64, from: Seat, to: Seat, number: u64, mut bytes: Vec<u8>) {
        let to = self.harm_datagram(to, &mut bytes);
        let message =
            Message { from, to, life: None, is_datagram: true, sent: self.time, number, bytes };
        let slot = self.messages.put(message);
        self.queue.add(at, Event::Deliver { slot });
    }

    /// Applies the corruption fault to a datagram. Returns the node that receives it.
    fn harm_datagram(&mut self, to: Seat, bytes: &mut Vec<u8>) -> Seat {
        let Some(harm) = self.network.harm(bytes, true) else { return to };
        self.context.tally.struck(FaultKind::Corrupt);
        match harm {
            Corruption::Flip | Corruption::Cut => to,
            Corruption::Stray => self.network.random_seat(),
            Corruption::Foreign => {
                self.world.estrange(bytes);
                to
            }
        }
    }

    pub(super) fn send(
        &mut self,
        from: Seat,
        to: Seat,
        lane: Lane,
        copies: Copies,
        mut bytes: Vec<u8>,
    ) {
        let stream = self.network.stream(from, to);
        if from == to || !stream.is_up || stream.is_half {
            return self.effects.give_back(bytes);
        }
        self.trace.mix(digest(&bytes));
        if self.network.harm(&mut bytes, false).is_some() {
            self.context.tally.struck(FaultKind::Corrupt);
        }
        let tally = &mut self.context.tally;
        let may_copy = copies == Copies::Any;
        let fate = self.network.send(self.time, from, to, may_copy, |kind| tally.struck(kind));
        let traced = match fate {
            Fate::Lost => MessageFate::Lost,
            Fate::Held => MessageFate::Held,
            Fate::Arrives { at, .. } => MessageFate::Travels { at },
        };
        let number = self.record_sent(from, to, lane_name(lane), Carrier::Stream, &bytes, traced);
        let life = Some(stream.life);
        let sent = self.time;
        let message = Message { from, to, life, is_datagram: false, sent, number, bytes };
        match fate {
            Fate::Lost => self.effects.give_back(message.bytes),
            Fate::Held => self.held.push(message),
            Fate::Arrives { at, again } => {
                if let Some(again) = again {
                    let mut bytes = self.effects.spare.pop().unwrap_or_default();
                    bytes.extend_from_slice(&message.bytes);
                    let copy = Message { life: None, bytes, ..message };
                    let slot = self.messages.put(copy);
                    self.queue.add(again, Event::Deliver { slot });
                }
                let slot = self.messages.put(message);
                self.queue.add(at, Event::Deliver { slot });
            }
        }
    }

    pub(super) fn deliver(&mut self, slot: u32) {
        let Some(message) = self.messages.get(slot) else { return };
        let from = message.from;
        let to = message.to;
        if self.set_aside(to, Event::Deliver { slot }) {
            return;
        }
        let Some(message) = self.take_message(slot) else { return };
        // A transport that survives the partition sends the data again afterwards. An answer from
        // before the partition can therefore arrive long after it.
        if message.life.is_some() && self.network.holds && self.network.is_blocked(from, to) {
            return self.held.push(message);
        }
        let node = &self.nodes[to.index()];
        let reached = node.program.is_some()
            && message.life.is_none_or(|life| life == node.life)
            && !self.network.is_blocked(from, to);
        self.record_arrival(&message, reached);
        if reached {
            // A datagram that a fault has delayed can bring a forgotten member back, so the fault ends only now.
            if message.is_datagram && message.sent < self.plan.calm_at && self.context.is_calm {
                self.context.limit_calm_from(self.time);
            }
            self.trace.mix(u64::from(from.0) << 8 | u64::from(to.0));
            // The content was hashed when the message was sent.
            self.trace.mix(message.sent);
            let bytes = &message.bytes;
            let input = if message.is_datagram {
                Input::Datagram { from, bytes }
            } else {
                Input::Message { from, bytes }
            };
            self.step(to, |program, now, out| program.input(now, input, out));
        }
        self.effects.give_back(message.bytes);
    }

    /// Removes a message from the network.
    pub(super) fn take_message(&mut self, slot: u32) -> Option<Message> {
        let message = self.messages.take(slot)?;
        if message.life.is_some() {
            self.network.left(message.from, message.to);
        }
        Some(message)
    }
}
