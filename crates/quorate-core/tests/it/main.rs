//! The tests of quorate-core.
mod invariants;
mod rules;
