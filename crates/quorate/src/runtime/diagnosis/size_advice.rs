//! Advice about the number of members, for the log, the API and the dashboard.

use std::time::Duration;

use quorate_config::Config;
use quorate_core::{Configuration, Instant, MemberKind};

use crate::runtime::handles::Cluster;

impl Cluster {
    /// Advice about the number of members; empty if the number is fine. The node logs the same advice.
    #[must_use]
    pub fn size_advice(&self) -> Vec<String> {
        size_advice(&self.node.current_config(), &self.node.status().configuration)
    }
}

fn size_advice(config: &Config, members: &Configuration) -> Vec<String> {
    let voters = members.voters().count();
    let is_witness = |kind| kind == MemberKind::Witness;
    let data_nodes = members.members.values().filter(|member| !is_witness(member.kind)).count();
    let mut advice = Vec::new();
    if voters == 0 {
        return advice;
    }
    if let Some(preset) = config.ha.preset
        && members.members.len() < preset.nodes() as usize
    {
        let nodes = members.members.len();
        let wanted = preset.nodes();
        advice.push(format!(
            "the preset {preset} is for {wanted} nodes, but there are {nodes}: start the others"
        ));
    }
    if config.failover.enabled && data_nodes == 2 && !members.has_witness() {
        advice.push(
            "with two data nodes, automatic failover needs a witness (cluster.witness) or an arbiter"
                .to_owned(),
        );
    } else if voters == 1 {
        advice.push("one voter: its loss stops the cluster; use three voters".to_owned());
    } else if voters.is_multiple_of(2) {
        advice.push(format!("{voters} voters tolerate no more failures than {}", voters - 1));
    }
    advice
}

/// Logs the advice when it has stayed the same for a while, because the number of members changes step by
/// step while a cluster starts.
#[derive(Debug)]
pub(crate) struct SizeLog {
    checked_at: Instant,
    found: Vec<String>,
    found_at: Instant,
    is_logged: bool,
}

impl SizeLog {
    pub(crate) const fn new(now: Instant) -> Self {
        Self { checked_at: now, found: Vec::new(), found_at: now, is_logged: true }
    }

    pub(crate) fn check(&mut self, now: Instant, config: &Config, members: &Configuration) {
        if now.since(self.checked_at) < CHECK_EVERY {
            return;
        }
        self.checked_at = now;
        let found = size_advice(config, members);
        if found != self.found {
            *self = Self { checked_at: now, found, found_at: now, is_logged: false };
        }
        // A new member becomes a voter after `cluster.stabilisation`.
        if !self.is_logged && now.since(self.found_at) >= config.cluster.stabilisation * 2 {
            self.is_logged = true;
            for advice in &self.found {
                tracing::warn!("{advice}");
            }
        }
    }
}

const CHECK_EVERY: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use quorate_core::NodeId;

    use super::*;
    use quorate_config::Preset;

    #[test]
    fn advice_names_missing_nodes_and_even_votes() {
        let advice = |config: &Config, names: &[&str], witness: Option<&str>| {
            let ids = names.iter().map(|name| NodeId::new(name).unwrap());
            let mut members = Configuration::of_voters(ids);
            for (id, member) in &mut members.members {
                if Some(id.as_str()) == witness {
                    member.kind = MemberKind::Witness;
                }
            }
            size_advice(config, &members).join("; ")
        };
        let plain = Config::builder().build().unwrap();
        assert!(advice(&plain, &["a"], None).contains("use three voters"));
        assert!(advice(&plain, &["a", "b", "c", "d"], None).contains("no more failures than 3"));
        assert_eq!(advice(&plain, &["a", "b", "c"], None), "");
        let five = Config::builder().preset(Preset::Distributed).build().unwrap();
        assert!(advice(&five, &["a", "b", "c"], None).contains("for 5 nodes, but there are 3"));
        let two = Config::builder().preset(Preset::SimpleFailover).build().unwrap();
        assert!(advice(&two, &["a", "b"], None).contains("needs a witness"));
        assert_eq!(advice(&two, &["a", "b", "w"], Some("w")), "");
    }
}
