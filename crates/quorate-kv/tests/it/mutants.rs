//! Mutation tests: each seeded bug of the crate makes a scenario fail.

use std::panic::catch_unwind;

use quorate_core::{choose_mutant, mutant_reached};

use crate::{locks, scenarios, session_keys, shared_locks};

#[test]
fn each_seeded_bug_is_detected_by_a_scenario() {
    let retried = scenarios::a_retry_gets_the_first_answer_also_after_other_writes;
    let bugs: [(&str, fn()); 14] = [
        ("dedup-ignored", retried),
        (
            "dedup-not-in-image",
            scenarios::a_retry_gets_the_first_answer_from_a_store_restored_from_an_image,
        ),
        ("revision-not-restored", scenarios::revisions_continue_after_a_restore_from_an_image),
        (
            "session-expired-runs-again",
            scenarios::a_retry_in_an_expired_session_has_no_effect_and_an_unknown_outcome,
        ),
        (
            "cas-always-swaps",
            scenarios::a_compare_and_swap_changes_the_key_only_if_the_condition_is_true,
        ),
        ("lock-held-twice", locks::l3_a_lock_has_one_holder_until_it_expires),
        ("ticket-goes-back", locks::l1_tickets_rise_also_in_a_new_log_with_lower_indexes),
        ("lost-lock-writes", locks::a_write_under_a_lock_has_no_effect_after_the_lock_was_lost),
        ("txn-ignores-conditions", locks::a_transaction_changes_all_keys_in_one_revision_or_none),
        (
            "first-call-ends-ticket",
            shared_locks::a_lock_lasts_until_the_last_call_of_its_owner_has_ended,
        ),
        ("queue-expires-at-once", shared_locks::one_entry_lets_no_queue_expire),
        (
            "session-keys-stay",
            session_keys::a_key_ends_with_its_session_in_one_revision_with_the_others,
        ),
        ("written-key-ends-with-session", session_keys::a_later_write_makes_the_key_permanent),
        ("sessions-end-after-outage", session_keys::a_leader_can_spare_an_overdue_session),
    ];
    for (name, scenario) in bugs {
        choose_mutant(None);
        scenario();
        choose_mutant(Some(name));
        assert!(catch_unwind(scenario).is_err(), "{name} was not detected");
        assert!(mutant_reached() > 0, "{name} was not reached");
    }
    choose_mutant(None);
}
