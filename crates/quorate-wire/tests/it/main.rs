//! The tests of quorate-wire.
mod golden;
mod hostile;
mod invariants;
mod random_bytes;
mod samples;
mod scenarios;
