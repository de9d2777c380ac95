//! Durations in the arguments of `quoratectl`.

use crate::common::{ctl_at, ctl_ok, single_node};

#[test]
fn a_duration_has_a_unit_or_counts_seconds() {
    let cluster = single_node();
    let api = cluster.api_address(0);
    ctl_ok(api, "lock l --wait 1m --ttl 24h --at-least 10ms -- true");
    ctl_ok(api, "lock l --wait +60 --ttl 86400 -- true");
    ctl_ok(api, "jobs --timeout 1m");
    for wrong in [
        "lock l --ttl 86401 -- true",
        "lock l --ttl 2999ms -- true",
        "lock l --wait soon -- true",
        "jobs --timeout 2m",
    ] {
        assert_eq!(ctl_at(api, wrong).0, 64, "{wrong}");
    }
}
