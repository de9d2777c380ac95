//! Simulates any [`Machine`](quorate_core::Machine). You define how it starts, how bytes become its
//! inputs, how its outputs become actions, and which invariants must hold.
//!
//! The engine adds a checksum to each message, as all transports of quorate do. Persisted records
//! go through the journal of `quorate-storage` to the simulated disk. An action that follows a
//! persisted record waits until the record is durable, as [`Machine`](quorate_core::Machine)
//! requires. Every step checks that a wake before the deadline has no effect, and that a wake moves
//! an expired deadline. One process in eight runs beside an identical copy, to check that the
//! machine is deterministic. A panic counts as a violation.
//!
//! # Example
//!
//! The nodes tell each other the highest number that any client sent:
//!
//! ```
//! use std::{collections::BTreeMap, time::Duration};
//! use quorate_core::{Instant, Machine, Outbox};
//! use quorate_sim_engine::machine::{self, MachineEvent, MachineWorld, Start, Actions};
//! use quorate_sim_engine::{Swarm, hunt};
//!
//! struct Highest { number: u32, next: Instant }
//! enum Input { Heard(u32), Asked(u64, u32) }
//! #[derive(Debug)]
//! enum Output { Tell(u32), Save(u32), Confirm(u64, u32) }
//!
//! impl Machine for Highest {
//!     type Input = Input;
//!     type Output = Output;
//!     fn handle(&mut self, _: Instant, input: Input, out: &mut Outbox<Output>) {
//!         let (Input::Heard(number) | Input::Asked(_, number)) = input;
//!         if number > self.number {
//!             self.number = number;
//!             out.push(Output::Save(number));
//!         }
//!         if let Input::Asked(id, _) = input {
//!             out.push(Output::Confirm(id, self.number)); // sent when the saved number is durable
//!         }
//!     }
//!     fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
//!         if now >= self.next {
//!             self.next = now + Duration::from_millis(100);
//!             out.push(Output::Tell(self.number));
//!         }
//!     }
//!     fn deadline(&self) -> Option<Instant> { Some(self.next) }
//! }
//!
//! // All that the simulation adds:
//! fn number(bytes: &[u8]) -> Option<u32> { Some(u32::from_le_bytes(bytes.try_into().ok()?)) }
//! fn world() -> MachineWorld<Highest> {
//!     let start = |start: &Start| Highest {
//!         number: start.saved().and_then(number).unwrap_or(0),
//!         next: start.now,
//!     };
//!     let input = |happened: MachineEvent<'_>| match happened {
//!         MachineEvent::Message { bytes, .. } => Some(Input::Heard(number(bytes)?)),
//!         MachineEvent::Asked { id, number } => Some(Input::Asked(id, number)),
//!         _ => None,
//!     };
//!     let output = |output, actions: &mut Actions| match output {
//!         Output::Tell(number) => actions.send_all(number.to_le_bytes()),
//!         Output::Save(number) => actions.save(number.to_le_bytes()),
//!         Output::Confirm(id, number) => actions.reply(id, number.to_le_bytes()),
//!     };
//!     let mut confirmed = BTreeMap::new();
//!     MachineWorld::new(start, input, output)
//!         .always("confirmed numbers are durable", move |live| {
//!             confirmed.extend(live.answers().iter().map(|a| (a.seat, number(&a.answer))));
//!             live.iter().all(|(seat, node)| confirmed.get(&seat) <= Some(&Some(node.number)))
//!         })
//!         .eventually("all nodes know the highest number", |core| {
//!             core.iter().is_sorted_by(|(_, a), (_, b)| a.number == b.number)
//!         })
//! }
//! let hunt = hunt(machine::plans(&Swarm::default(), 0..10), |_| world());
//! assert!(hunt.found.is_none(), "{hunt}");
//! ```
//!
//! If a run fails, the text of `hunt` describes the violation. [`Found`](crate::Found) has the
//! minimised plan and an HTML page.

mod actions;
mod live;
mod node;
mod start;
mod workload;
mod world;

pub use actions::Actions;
pub use live::{ClientAnswer, LiveNodes};
pub use node::MachineNode;
pub use start::{MachineEvent, Start};
pub use workload::{Ask, plan, plans};
pub use world::MachineWorld;
