//! The tests of quorate-membership.
mod broadcasts;
#[cfg(feature = "srv")]
mod dns_server;
mod hostile;
mod id_conflicts;
mod invariants;
mod lossy;
mod merge;
mod mutants;
mod net;
#[cfg(feature = "tokio")]
mod running;
mod scenarios;
mod script;

#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/loopback.rs"]
mod loopback;
