//! Replicates a program's typed state machine in the simulator.

use std::cell::Cell;
use std::hash::{DefaultHasher, Hasher as _};
use std::rc::Rc;

use quorate_core::{Applied, ClusterTime, LogId, RawStateMachine as _};
use quorate_raft::internal::{encode_command, finalization, with_enough_stack};
use quorate_raft::{EncodedStateMachine, StateMachine, decode};
use quorate_sim_engine::Violation;
use quorate_sim_engine::machine::MachineWorld;

use super::Replica;
use super::replicas::compared_by;

/// Like [`replicas`](super::replicas()), but for a [`quorate_raft::StateMachine`]. `first` is its initial state,
/// which is upgraded to its `VERSION` as in a new cluster. A command that real nodes would always refuse fails the run,
/// and so does a reply that can't be decoded.
///
/// All replicas start from one upgraded state and share the real clock, so this misses a nondeterministic `upgrade` and
/// an `apply` that reads the date. `cluster::upgrade` can find both, unless the date comes from `std::time`.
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
    let refusal = Rc::new(Cell::new(None));
    let noted = Rc::clone(&refusal);
    let encoded = move |number| {
        let command = command(number);
        if let Err(why) = check_command::<S>(&command) {
            noted.set(Some(Violation::new("nodes accept the commands", why)));
        }
        EncodedStateMachine::<S>::command(&command)
    };
    compared_by(digest, check_reply::<S>, move || first.clone(), encoded)
        .check(move |_| refusal.take().map_or(Ok(()), Err))
}

/// Fails if real nodes refuse `command` even when they all run `S` at its highest version.
pub(super) fn check_command<S: StateMachine>(command: &S::Command) -> Result<(), String> {
    let required = S::required_version(command);
    if required > S::VERSION.max(1) {
        return Err(format!("a command needs version {required}, but `VERSION` is {}", S::VERSION));
    }
    let encoded = encode_command::<S>(command, &[]);
    encoded.map(drop).map_err(|error| format!("a command cannot be encoded: {}", error.0))
}

/// Fails if the caller of a real node would get `UnreadableReply`.
pub(super) fn check_reply<S: StateMachine>(reply: &[u8]) -> Result<(), String> {
    let decoded = with_enough_stack(reply, decode::<S::Reply>);
    decoded.map(drop).map_err(|error| format!("a reply cannot be decoded: {}", error.0))
}

/// Hashes the encoded state, so that the simulator finds every difference between replicas. This also flags a
/// `HashMap` in the state, because its entries are encoded in a different order on each replica.
fn digest<S: StateMachine>(state: &EncodedStateMachine<S>) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(&state.snapshot());
    hasher.finish() ^ StateMachine::digest(&**state)
}
