//! Tests of the engine with small programs.

mod documentation;
mod exhaust;
mod faults;
mod invariants;
mod machine;
mod minimiser;
mod scenarios;
mod test_worlds;
