//! The end of a run: the work behaves, and everything must work and come to rest.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::Node;
use quorate::parts::{PeerSource as _, Registry};
use tokio::time::sleep;

use super::{Checked, FailedCheck, Operator, REPLICAS, failing_checks, planned_stops};
use crate::product::options::{CLIENT, JOBS, LOCKS, PRIMARY, REGISTRATION, SPREAD, TENANTS};
use crate::product::service::VISITS;
use crate::product::world::pods::Kind;
use crate::product::world::work::Name;
use crate::product::world::{Invariant, World, millis, seconds};

pub(super) async fn come_to_rest(operator: &mut Operator) -> Checked {
    // A fault may still cost the majority while the last pod leaves.
    let step_began = operator.step_began;
    operator.await_calm().await;
    operator.step_began = step_began;
    operator.world.lock().conditions.begin_rest();
    operator.settle(REPLICAS).await?;
    operator.world.lock().conditions.set_disaster(false);

    let since = operator.world.now();
    let checks = [
        expect_clients(operator, since).await,
        expect_work(operator, since).await,
        expect_requested_run(operator).await,
        expect_registrations(operator).await,
        expect_settled_shards(operator).await,
        expect_tenants(operator).await,
        expect_tidy_registry(operator).await,
        expect_convergence(operator).await,
        failing_checks::expect_role_to_follow(operator).await,
        failing_checks::expect_shards_to_follow(operator).await,
        operator.expect_steady_cluster().await,
        planned_stops::expect_approvals_to_hold(operator).await,
    ];
    for failed in checks.into_iter().filter_map(Result::err) {
        operator.report(&failed);
    }
    Ok(())
}

async fn expect_clients(operator: &Operator, since: Duration) -> Checked {
    let are_current = |world: &World| {
        let current = world.clusters.current();
        let console = world.data.registered.as_ref();
        let is_current = |app| {
            world.pods[app].probe(world.conditions.now()).is_some_and(|it| it.cluster == current)
        };
        console.is_some_and(|(at, cluster, _)| *at > since && Some(*cluster) == current)
            && world.pods.running(Kind::App).into_iter().all(is_current)
    };
    operator
        .expect((Invariant::Rest, "a client of a replaced cluster exits"), PATIENCE, are_current)
        .await
}

async fn expect_work(operator: &Operator, since: Duration) -> Checked {
    let works = [
        (JOBS, Name::Feed, "the continuous job works"),
        (JOBS, Name::Sweep, "the periodic job works"),
        (JOBS, Name::Report, "the cron job works"),
        (PRIMARY, Name::Primary, "the primary works"),
        (LOCKS, Name::Checkout, "requests get their lock"),
    ];
    for (_, name, claim) in works.into_iter().filter(|(option, ..)| operator.world.has(option)) {
        let has_written = |world: &World| {
            world
                .clusters
                .current()
                .is_some_and(|cluster| world.works.wrote_at(cluster, name) > since)
        };
        // A run by a clock that was ahead pauses a cron job until the other clocks reach that time.
        let lead = operator.world.lock().conditions.longest_clock_lead();
        let patience = if name == Name::Report { PATIENCE + lead } else { PATIENCE };
        operator.expect((Invariant::Rest, claim), patience, has_written).await?;
    }
    Ok(())
}

async fn expect_requested_run(operator: &Operator) -> Checked {
    let has_run = |world: &World| {
        world
            .clusters
            .current()
            .is_some_and(|cluster| world.works.owed(cluster, Name::Report).is_none())
    };
    operator.expect((Invariant::CommandsObeyed, "a requested run happens"), PATIENCE, has_run).await
}

async fn expect_registrations(operator: &Operator) -> Checked {
    if !operator.world.has(REGISTRATION) {
        return Ok(());
    }
    let kind = if operator.world.has(CLIENT) { Kind::App } else { Kind::Node };
    let are_registered = |world: &World| {
        let pods = world.pods.running(kind).into_iter();
        let names: BTreeSet<String> = pods.map(|pod| world.pods[pod].name.to_string()).collect();
        world.data.registered.as_ref().is_some_and(|(_, _, registered)| *registered == names)
    };
    operator
        .expect((Invariant::Rest, "the registrations follow the pods"), PATIENCE, are_registered)
        .await
}

/// The shards must be balanced, and then stay where they are for longer than any member needs to settle.
async fn expect_settled_shards(operator: &Operator) -> Checked {
    if !operator.world.has(SPREAD) {
        return Ok(());
    }
    let kind = if operator.world.has(CLIENT) { Kind::App } else { Kind::Node };
    let are_settled = |world: &World| {
        let pods = world.pods.running(kind);
        world.clusters.current().is_some_and(|cluster| world.shards.are_balanced(cluster, &pods))
            && world.shards.moved_at() + seconds(12) < world.conditions.now()
    };
    // A shard that its assignee didn't take in time returns after a minute, or two the second time.
    operator.expect((Invariant::Rest, "the shards settle evenly"), PATIENCE * 2, are_settled).await
}

async fn expect_tenants(operator: &Operator) -> Checked {
    if !operator.world.has(TENANTS) {
        return Ok(());
    }
    let since = operator.world.now();
    let do_match = |world: &World| {
        world
            .clusters
            .current()
            .is_some_and(|cluster| world.tenants.match_their_keys(cluster, since))
    };
    operator.expect((Invariant::Rest, "the jobs match their keys"), PATIENCE, do_match).await
}

/// Another cluster may get the addresses of retired pods, so the registry must forget them.
async fn expect_tidy_registry(operator: &Operator) -> Checked {
    let Some(number) = operator.template.registry else { return Ok(()) };
    let end = operator.world.now() + PATIENCE;
    while operator.world.now() < end {
        let registry = Registry::new(operator.world.lock().store.clone(), number.to_string());
        let count_peers = |node: Node| async move {
            let address = node.status().configuration.member(node.id())?.address.to_string();
            Some(registry.peers(node.id(), &address).await.ok()?.len())
        };
        let peers = operator.exec(operator.replicas()[0], count_peers).await.flatten();
        if peers.is_some_and(|peers| peers < REPLICAS) {
            return Ok(());
        }
        sleep(millis(500)).await;
    }
    Err(FailedCheck { invariant: Invariant::Rest, claim: "the registry forgets retired pods" })
}

/// All masters must agree on the multi-master counter, and have every addition that a majority has acknowledged.
async fn expect_convergence(operator: &Operator) -> Checked {
    let end = operator.world.now() + PATIENCE;
    while operator.world.now() < end {
        let mut counts = BTreeSet::new();
        for pod in operator.replicas() {
            let count =
                |node: Node| async move { node.merged().map_or(0, |data| data.count(VISITS)) };
            counts.insert(operator.exec(pod, count).await);
        }
        let possible = {
            let data = &operator.world.lock().data;
            data.merged_min..=data.merged_max
        };
        if counts.len() == 1
            && counts.iter().all(|count| count.is_some_and(|it| possible.contains(&it)))
        {
            return Ok(());
        }
        sleep(millis(500)).await;
    }
    Err(FailedCheck {
        invariant: Invariant::NothingLost,
        claim: "the multi-master counter converges",
    })
}

impl Operator {
    /// Expects that the running pods are soon ready for 5 s, without an election or a change of the members.
    pub(super) async fn expect_steady_cluster(&self) -> Checked {
        let unready_at = parking_lot::Mutex::new(self.world.now());
        let is_steady = |world: &World| {
            let now = world.conditions.now();
            let mut unready_at = unready_at.lock();
            if !world.pods.running(Kind::Node).into_iter().all(|pod| world.pods[pod].is_ready(now))
            {
                *unready_at = now;
            }
            world.clusters.changed_at().max(*unready_at) + seconds(5) < now
        };
        self.expect((Invariant::Rest, "the elections stop"), seconds(30), is_steady).await
    }
}

/// Covers the longest pause of a failed primary, and a client's search for its cluster.
const PATIENCE: Duration = seconds(75);
