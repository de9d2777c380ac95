//! What a node concludes from the tags of the others.

use quorate_config::Config;

use super::{id, three};
use crate::internal::{lacks_command, shared_facts};

fn config(options: &str) -> Config {
    Config::builder().enable_failover().file(&format!("[failover]\n{options}")).build().unwrap()
}

#[test]
fn a_candidate_lacks_only_the_command_of_another_candidate_in_its_group() {
    for (own, other, lacks) in [
        ("", "command = 'serve'", true),
        ("group = 'shop'", "command = 'serve'\ngroup = 'shop'", true),
        ("", "", false),
        ("command = 'serve --port 1'", "command = 'serve'", false),
        ("role = 'standby'", "command = 'serve'", false),
        ("enabled = false", "command = 'serve'", false),
        ("", "command = 'serve'\nrole = 'standby'", false),
        ("group = 'shop'", "command = 'serve'", false),
    ] {
        let tags = shared_facts(&id("b"), &config(other), None);
        let facts = three().dead("b").with_peers("b", |peer| {
            peer.tags.extra.extend(tags.iter().map(|(name, it)| ((*name).to_owned(), it.clone())));
        });
        assert_eq!(lacks_command(&config(own), &facts.status), lacks, "{own} beside {other}");
    }
}
