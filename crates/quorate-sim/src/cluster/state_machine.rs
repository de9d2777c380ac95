//! Replicates a program's typed state machine in the simulator.

use std::hash::{DefaultHasher, Hasher as _};

use quorate_core::{Applied, ClusterTime, LogId, RawStateMachine as _};
use quorate_raft::{EncodedStateMachine, StateMachine, finalization};
use quorate_sim_engine::machine::MachineWorld;

use super::Replica;
use super::replicas::compared_by;

/// Like [`replicas`](super::replicas()), but for a [`quorate_raft::StateMachine`]. `first` is its initial state,
/// which is upgraded to its `VERSION` as in a new cluster.
///
/// # Example
///
/// ```
/// use quorate::StateMachine;
/// use quorate::state::Applied;
/// use quorate_sim::{Swarm, cluster, hunt, machine};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Serialize, Deserialize)]
/// struct Stock { left: u32 }
/// impl StateMachine for Stock {
///     type Command = u32;
///     type Reply = Option<u32>;
///     fn apply(&mut self, _: Applied, amount: u32) -> Option<u32> {
///         self.left = self.left.checked_sub(amount)?;
///         Some(self.left)
///     }
/// }
///
/// let world = || cluster::state_machine(Stock { left: 20 }, |number| number % 4)
///     .always("stock is only sold", |live| live.iter().all(|(_, replica)| replica.state().left <= 20));
/// let hunt = hunt(machine::plans(&Swarm::default(), 0..5), |_| world());
/// assert!(hunt.found.is_none(), "{hunt}");
/// ```
pub fn state_machine<S: StateMachine>(
    first: S,
    command: impl Fn(u32) -> S::Command + 'static,
) -> MachineWorld<Replica<EncodedStateMachine<S>>> {
    let mut first = EncodedStateMachine::new(first);
    let start = Applied { id: LogId::ZERO, time: ClusterTime::ZERO };
    first.apply(start, &finalization(S::VERSION));
    compared_by(
        digest,
        move || first.clone(),
        move |number| EncodedStateMachine::<S>::command(&command(number)),
    )
}

/// Hashes the encoded state, so that the simulator finds every difference between replicas. This also flags a
/// `HashMap` in the state, because its entries are encoded in a different order on each replica.
fn digest<S: StateMachine>(state: &EncodedStateMachine<S>) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(&state.snapshot());
    hasher.finish() ^ StateMachine::digest(&**state)
}
