//! A model checker: visits every state of a small world.
//!
//! A [`SmallWorld`] lists the possible actions of a state and their results. [`explore`] visits all
//! reachable states in breadth-first order, counts them, and returns the shortest counterexample.
//! Machines that cannot be cloned are used through a [`TransitionCache`], which rebuilds them from
//! their inputs.
//!
//! # Example
//!
//! ```
//! use quorate_sim_engine::exhaust::{Limits, SmallWorld, explore, fingerprint};
//! use quorate_sim_engine::Violation;
//!
//! /// Two jugs of 3 and 5 litres: can the larger one hold exactly 4?
//! struct Jugs;
//! impl SmallWorld for Jugs {
//!     type State = [u8; 2];
//!     type Action = &'static str;
//!     fn initial(&mut self) -> [u8; 2] { [0, 0] }
//!     fn actions(&mut self, _: &[u8; 2], out: &mut Vec<&'static str>) {
//!         out.extend(["fill 5", "empty 3", "pour 5 into 3"]);
//!     }
//!     fn apply(&mut self, &[three, five]: &[u8; 2], action: &&'static str) -> Option<[u8; 2]> {
//!         let poured = five.min(3 - three);
//!         Some(match *action {
//!             "fill 5" => [three, 5],
//!             "empty 3" => [0, five],
//!             _ => [three + poured, five - poured],
//!         })
//!     }
//!     fn check(&self, state: &[u8; 2]) -> Result<(), Violation> {
//!         if state[1] == 4 { Err(Violation::new("J1", "four litres")) } else { Ok(()) }
//!     }
//!     fn describe(&self, action: &&'static str) -> String { action.to_string() }
//!     fn fingerprint(&mut self, state: &[u8; 2]) -> u128 { fingerprint(state) }
//! }
//! let found = explore(&mut Jugs, Limits::default(), |_| ());
//! assert_eq!(found.broken.unwrap().actions.len(), 6);
//! ```

mod explorer;
mod fingerprint;
mod report;
mod transition_cache;
mod visited_set;
mod world;

pub use explorer::{Limits, explore, replay};
pub use fingerprint::{Fingerprint, fingerprint};
pub use report::{Counterexample, Counts, Exploration};
pub use transition_cache::{Actor, Origin, Step, TransitionCache};
pub use world::SmallWorld;
