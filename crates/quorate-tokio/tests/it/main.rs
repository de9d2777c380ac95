//! Tests of quorate-tokio with real sockets on loopback and real threads. They wait for conditions,
//! not for fixed times.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod clients;
mod drive;
mod duplicate_id;
mod hostile;
mod net;
mod packets;
mod resolver;
mod reused_address;
mod storage;
mod tls;
mod too_old;
mod transport;

#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
#[path = "../../../quorate-core/tests/support/loopback.rs"]
mod loopback;
