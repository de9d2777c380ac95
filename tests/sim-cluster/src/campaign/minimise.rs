//! Shrinks a failing plan to a small one that breaks the same invariant.

use quorate_sim_engine::{Minimised, Minimiser, Plan};

use crate::campaign::profile::Profile;
use crate::campaign::runner::run_world;
use crate::clients::operation::{Act, KvOperation};

/// Shrinks `plan` while `goes_on` returns true; `None` if the plan breaks no invariant.
pub fn minimise(
    plan: &Plan<KvOperation>,
    profile: &Profile,
    goes_on: impl FnMut() -> bool,
) -> Option<Minimised<KvOperation>> {
    let run = |plan: &Plan<KvOperation>| run_world(plan, profile, 0).0;
    Minimiser::new(run).simpler(simpler).goes_on(goes_on).minimise(plan)
}

/// Simpler operations to try in place of `operation`.
fn simpler(operation: &KvOperation) -> Vec<KvOperation> {
    let plain = KvOperation::plain(operation.client, operation.act, operation.key, 1_000);
    let first = KvOperation { client: 0, key: 0, ..plain.clone() };
    let set = KvOperation { act: Act::Set, ..first.clone() };
    let set = if operation.act == Act::Get { first.clone() } else { set };
    let one = |change: &dyn Fn(&mut KvOperation)| {
        let mut other = operation.clone();
        change(&mut other);
        other
    };
    vec![
        set,
        first,
        plain,
        one(&|operation| operation.retries = 0),
        one(&|operation| operation.stall_ms = 0),
        one(&|operation| operation.tagged = false),
        one(&|operation| operation.dies = false),
        one(&|operation| operation.strong = false),
        one(&|operation| operation.burst = false),
        one(&|operation| operation.client = 0),
        one(&|operation| operation.key = 0),
    ]
}
