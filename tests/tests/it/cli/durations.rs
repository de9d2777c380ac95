//! Durations in the arguments of `quoratectl`.

use crate::common::{ctl_at, ctl_json, ctl_ok, single_node};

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

#[test]
fn a_duration_means_the_same_as_in_an_option_and_a_capital_m_is_refused() {
    let cluster = single_node();
    let api = cluster.api_address(0);
    for ambiguous in ["10M", "1h30M", "1M5s"] {
        let (code, text) = ctl_at(api, &format!("kv put k v --ttl {ambiguous}"));
        assert!(code == 64 && text.contains("`m` for minutes"), "{ambiguous}: {text}");
    }
    for spelling in ["10m", "10MIN", "600", "600.0", "600000MS", "9m60S"] {
        ctl_ok(api, &format!("kv put k v --ttl {spelling}"));
        let left = ctl_json(api, "kv ttl k")["ttl_ms"].as_u64().expect("a TTL");
        assert!((500_000..=600_000).contains(&left), "{spelling}: {left}");
    }
}
