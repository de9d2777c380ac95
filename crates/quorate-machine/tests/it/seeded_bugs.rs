//! Shows that a test fails when the line that it guards is broken.

use quorate_core::{choose_mutant, mutant_reached};

pub(crate) fn assert_found(bug: &'static str, test: fn()) {
    choose_mutant(Some(bug));
    let is_found = std::panic::catch_unwind(test).is_err();
    let reached = mutant_reached();
    choose_mutant(None);
    assert!(is_found && reached > 0, "{bug} was not found, reached {reached} times");
}
