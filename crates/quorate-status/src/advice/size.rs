//! Advice about the number of members.

use quorate_config::{Config, Timing};
use quorate_core::{Configuration, MemberKind};

/// What would make the cluster stronger; empty if the number of members is fine.
#[must_use]
pub fn size_advice(config: &Config, members: &Configuration) -> Vec<String> {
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
    if let Some(learner) = members.ids().find(|id| members.kind(id) == Some(MemberKind::Learner))
        && members.members.len() == 2
    {
        advice.push(format!(
            "writes wait for one disk only, because {learner} is a learner. If there won't be a third node, promote \
             it: `quoratectl promote {learner}`"
        ));
    }
    if config.failover.enabled && data_nodes == 2 && !members.has_witness() {
        let fix = third_vote(config, members);
        advice.push(format!(
            "with two data nodes, automatic failover needs a witness or a third node. {fix}"
        ));
    } else if voters == 2 && !members.has_witness() {
        advice.push(format!(
            "2 voters tolerate no more failures than 1. {}",
            third_vote(config, members)
        ));
    } else if voters == 1 {
        advice.push("one voter: its loss stops the cluster; use three voters".to_owned());
    } else if voters.is_multiple_of(2) {
        advice.push(format!("{voters} voters tolerate no more failures than {}", voters - 1));
    }
    advice
}

fn third_vote(config: &Config, members: &Configuration) -> String {
    if config.cluster.ephemeral {
        return "Start a third node".to_owned();
    }
    let mut seeds = config.cluster.seeds.clone();
    if seeds.is_empty() {
        seeds.extend(members.members.values().map(|member| member.address.clone()));
    }
    let timing = match config.election.timing {
        Timing::Lan | Timing::Dev => String::new(),
        other => format!("--preset {} ", other.name()),
    };
    format!(
        "Start a witness on a third machine, with the same cluster name, election and security options: `quorated \
         --witness {timing}--seeds {} --bind ADDRESS --data-dir DIRECTORY`",
        seeds.join(",")
    )
}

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
        let wan = Config::builder().option("election.timing", "wan").build().unwrap();
        assert!(advice(&wan, &["a", "b"], None).contains("--witness --preset wan --seeds"));
    }
}
