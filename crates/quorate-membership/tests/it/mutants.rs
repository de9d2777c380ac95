//! The property tests in this directory find every seeded bug.

use quorate_core::{choose_mutant, mutant_reached};

use crate::broadcasts::reported_once;
use crate::id_conflicts::duplicate_id;
use crate::invariants::{
    isolated_node, leave_under_loss, long_tags, random_faults, two_cluster_names, without_seeds,
};
use crate::lossy::loss_only;

#[test]
#[ignore = "slow"]
fn every_seeded_bug_is_found() {
    type Property = fn(u64) -> Result<(), String>;
    let storm: Property = |seed| random_faults(seed).map(|_| ());
    for (name, property) in [
        ("membership-resurrects", storm),
        ("refutation-forgotten", storm),
        ("suspect-dies-at-once", storm),
        ("death-believed-at-once", storm),
        ("packet-overfilled", long_tags),
        ("views-not-compared", storm),
        ("deaf-node-accuses", isolated_node),
        ("foreign-name-accepted", two_cluster_names),
        ("lost-peers-forgotten", without_seeds),
        ("leave-becomes-dead", leave_under_loss),
        ("lone-accusation", loss_only),
        ("newcomer-not-vetted", duplicate_id),
        ("broadcast-told-twice", reported_once),
    ] {
        choose_mutant(Some(name));
        let found = (0..300).find_map(|seed| property(seed).err());
        let reached = mutant_reached();
        choose_mutant(None);
        let line = found.as_ref().and_then(|what| what.lines().next());
        println!("{name}: {line:?}, reached {reached} times");
        assert!(found.is_some() && reached > 0, "{name} was not found, reached {reached} times");
    }
}
