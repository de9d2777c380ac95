//! [`State`]: one handle to the shared state, whichever backend has it.
//!
//! Its link, [`Local`], leads either to the node in this process (`embedded`, and the files for its topics) or to any
//! other link (`erased`).

mod backup;
pub(crate) mod connect;
mod embedded;
mod erased;
mod local;
mod locks;
mod prefix_changes;
mod read_in_loop;
mod state_machine;
mod watches;
mod witness_polls;

use quorate_dist_state as running;

pub use self::backup::BackupError;
pub use self::connect::connect;
pub use self::local::{Local, Watch, adopt};
pub use self::state_machine::{ApplyError, StateMachineHandle};
pub(crate) use self::watches::NodeWatch;
pub(crate) use self::witness_polls::{poll_leader, serve_poll};

/// The shared state: of the [node in this process](crate::Node::state), or of a remote cluster or a PostgreSQL database
/// that you [`connect`](crate::connect) to.
///
/// Most services need only `collection`, `transact`, `job`, `runner` and `lock`. The page of
/// [the underlying type](crate::parts::State) lists all methods by topic, and these come first.
pub type State = running::State<Local>;

/// A session: its writes take effect once, however often they are retried.
pub type Session = running::Session<Local>;

/// Typed values under a common prefix: see [`State::collection`].
pub type Collection<T> = running::Collection<T, Local>;

/// The reads and writes of a transaction: see [`transact`](running::State::transact).
pub type Tx = running::Tx<Local>;

/// A held lock of the shared state, which is extended until it is released or dropped.
pub type Lock = quorate_lock::Lock<State>;

/// Runs the servers and tasks of a service, and shuts them down gracefully: see [`State::runner`].
pub type Runner = running::Runner<Local>;
