//! Starts the node of a pod, and reports on it as probes and `quoratectl status` would.

use quorate::config::ReplicationMode;
use quorate::offline::{Recovery, restore_to};
use quorate::parts::Registry;
use quorate::state::ConsistencyLevel;
use quorate::status::{Level, Problem, Verdict};
use quorate::{BoxError, Config, ConfigBuilder, Node};
use quorate_sim::service::{Me, SimDisk};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::Process;
use crate::product::Outside;
use crate::product::options::{CLIENT, FIXED, MULTI_MASTER, PRIMARY};
use crate::product::world::pods::{Exec, Kind, Probe, Repair};
use crate::product::world::trap::Trap;
use crate::product::world::{Action, Invariant, World, millis, seconds};

pub(super) async fn start(
    me: &Me<Outside>,
    process: &Process,
    mut commands: mpsc::UnboundedReceiver<Exec>,
) -> Result<Node, BoxError> {
    let Process { world, name, template, .. } = process;
    let disk = world.lock().pods[process.pod].disk.clone();
    repair(process, &disk)?;
    let mut builder = me.pod(config(me, process).build()?, name.as_str(), &disk);
    let store = world.lock().store.clone();
    if let Some(number) = template.registry {
        builder = builder.peers(Registry::new(store.clone(), number.to_string()));
    }
    if template.has_other_store {
        builder = builder.failover_over(store);
    }
    let node = builder.start().await?;
    tokio::spawn(probe(process.clone(), node.clone()));
    tokio::spawn(read_summaries(process.clone(), node.clone()));
    let target = node.clone();
    tokio::spawn(async move {
        while let Some(command) = commands.recv().await {
            tokio::spawn(command(target.clone()));
        }
    });
    Ok(node)
}

fn repair(process: &Process, disk: &SimDisk) -> Result<(), BoxError> {
    let repair = process.world.lock().pods[process.pod].repair.take();
    let (recovery, action) = match repair {
        None => return Ok(()),
        Some(Repair::Recover) => (Recovery::prepare(disk.attach(), 0)?, Action::Recover),
        Some(Repair::Restore(backup)) => {
            (restore_to(disk.attach(), process.name.clone(), &backup, 0, None)?, Action::Restore)
        }
    };
    recovery.carry_out()?;
    process.world.count(action);
    Ok(())
}

fn config(me: &Me<Outside>, process: &Process) -> ConfigBuilder {
    let template = process.template;
    let mut config =
        Config::builder().enable_state().insecure().flag("bind", &me.seeds()[me.index()]);
    if template.is_ephemeral {
        let voters = if template.has_five_voters { "5" } else { "3" };
        config = config.ephemeral().option("cluster.max_voters", voters);
    } else if me.option(FIXED) {
        config = config.option("cluster.replace_after", "10s");
    }
    config = if template.joins { config.join() } else { config.min_nodes(3) };
    if template.has_seeds {
        let mut seeds = me.seeds();
        // At first the seeds are just the first pods, because ordinary nodes wait for all of them.
        if process.world.lock().clusters.current().is_none() {
            seeds.truncate(3);
        }
        config = config.seeds(seeds);
    }
    if template.registry.is_some() {
        config = config.option("store.uses", "peers");
    }
    if template.has_other_cluster_name {
        config = config.cluster_name("renamed");
    }
    let has_service = process.kind == Kind::Node && !me.option(CLIENT);
    if has_service && me.option(PRIMARY) {
        config = config.enable_failover();
    }
    if has_service && me.option(MULTI_MASTER) && me.option(FIXED) {
        config = config.replication(ReplicationMode::MultiMaster, ConsistencyLevel::Quorum);
    }
    config
}

async fn probe(process: Process, node: Node) {
    loop {
        let status = node.status();
        let at = process.world.now();
        let is_ready = node.readiness().is_ok();
        process.report(Probe {
            at,
            is_ready,
            cluster: status.cluster,
            status: Some(status.clone()),
        });
        let is_trap_set = {
            let world = &mut *process.world.lock();
            let World { clusters, pods, findings, .. } = world;
            if clusters.saw(&pods[process.pod], &status, at, findings) {
                world.strike_at_joint();
            }
            world.trap.is_some_and(|trap| !matches!(trap, Trap::Partition(_)))
        };
        // A joint configuration lasts only two round trips.
        sleep(millis(if is_trap_set { 1 } else { 20 })).await;
    }
}

async fn read_summaries(process: Process, node: Node) {
    let mut ready_for = 0;
    let mut misses_for = 0;
    loop {
        let asked_at = process.world.now();
        let verdict = node.cluster().verdict().await;
        ready_for = if process.is_ready() { ready_for + 1 } else { 0 };
        // A new node has not looked at the jobs yet.
        if verdict.level == Level::Good && process.kind == Kind::Node && ready_for > 4 {
            process.world.lock().all_is_well(asked_at);
        }
        // A new member is missing for a moment, until gossip has spread the news.
        misses_for = if misses_running_pod(&process, &verdict) { misses_for + 1 } else { 0 };
        if misses_for > 2 {
            let detail = format_args!("{} says \"{}\"", process.name, verdict.title);
            process.world.violate(
                Invariant::TrueStatus,
                "no running node is reported missing",
                detail,
            );
        }
        process.update(|container| container.verdict = Some((asked_at, verdict)));
        sleep(seconds(1)).await;
    }
}

fn misses_running_pod(process: &Process, verdict: &Verdict) -> bool {
    let World { pods, conditions, .. } = &*process.world.lock();
    let missing = verdict.problems.iter().filter(|it| it.code == Problem::MemberUnreachable);
    let mut missing = missing.filter_map(|it| pods.named(it.node.as_ref()?));
    verdict.level == Level::Warning
        && conditions.is_quiet_since(conditions.now())
        && missing.any(|pod| pods.running(process.kind).contains(&pod))
}
