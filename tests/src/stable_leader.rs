//! Runs test scenarios that need one leader for their whole duration.

use std::time::Duration;

use crate::clock::{PATIENCE, wait_until};
use crate::cluster::{Cluster, ClusterOptions};
use crate::unavailable::Unavailable;

/// How often a scenario runs at most.
const TRIES: usize = 4;

/// Five times the longest election timeout of the preset `wan`.
const ELECTION_MAX: Duration = Duration::from_secs(15);

/// Starts a cluster, and runs `scenario` with it and its leader.
///
/// A long pause of the machine can cause an election, during which a correct cluster leaves requests
/// unanswered. If the scenario returns [`Unavailable`] and the term has changed, it therefore runs
/// again with a new cluster. A panic is a wrong answer, and is never retried.
///
/// The scenario must not change the leader itself. Do that afterwards, with the returned cluster.
///
/// # Panics
///
/// If `scenario` panics, or if the cluster is unavailable without an election or in every try.
pub fn with_stable_leader(
    options: &ClusterOptions,
    scenario: impl Fn(&mut Cluster, usize) -> Result<(), Unavailable>,
) -> Cluster {
    for _ in 0..TRIES {
        let mut cluster = Cluster::start(options.clone()).expect("processes start");
        cluster.ready();
        let (leader, term) = current_leader(&cluster);
        let Err(error) = scenario(&mut cluster, leader) else { return cluster };
        // The election may still be under way.
        let elected =
            wait_until(ELECTION_MAX, || (current_leader(&cluster).1 > term).then_some(()));
        assert!(elected.is_some(), "unavailable without an election: {error}\n{}", cluster.logs());
        eprintln!("an election interrupted the test, so it runs again: {error}");
    }
    panic!("an election interrupted each of {TRIES} tries");
}

/// The node that claims leadership in the highest term, and that term.
fn current_leader(cluster: &Cluster) -> (usize, u64) {
    let claim = |node: usize| {
        let (_, info) = cluster.client(node).call("GET", "/v1/cluster", None)?;
        let leads = info["meta"]["leader"] == cluster.id(node);
        let term = info["meta"]["term"].as_u64()?;
        leads.then_some((node, term))
    };
    let newest = || cluster.running().into_iter().filter_map(claim).max_by_key(|(_, term)| *term);
    wait_until(PATIENCE, newest).unwrap_or_else(|| panic!("no leader\n{}", cluster.logs()))
}
