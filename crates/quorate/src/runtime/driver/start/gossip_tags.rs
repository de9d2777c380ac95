//! The gossip tags with which a node starts.

use quorate_config::Config;
use quorate_config::internal::ephemeral_replace_after;
use quorate_core::MemberKind;
use quorate_machine::internal::publish_state_cap;
use quorate_membership::Tags;

use crate::runtime::driver::peer_discovery;

pub(super) fn gossip_tags(config: &Config, api: Option<String>, has_peer_source: bool) -> Tags {
    let mut tags = Tags {
        priority: config.election.priority,
        api_address: api.or_else(|| config.api.advertise.clone()).unwrap_or_default(),
        zone: config.cluster.zone.clone().unwrap_or_default(),
        kind: match (config.cluster.witness, config.cluster.observer) {
            (true, _) => MemberKind::Witness,
            (false, true) => MemberKind::Observer,
            (false, false) => MemberKind::Voter,
        },
        ..Tags::default()
    };
    publish_state_cap(&mut tags, config.limits.state_bytes);
    if has_peer_source {
        peer_discovery::forbid_bootstrap(config, &mut tags);
    }
    if let Some(replace_after) = ephemeral_replace_after(config) {
        quorate_machine::make_ephemeral(&mut tags, replace_after);
    }
    tags
}
