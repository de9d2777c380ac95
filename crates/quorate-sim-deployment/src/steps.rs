//! What the orchestrator, the operator and bad luck do to a Deployment.

use std::time::Duration;

use quorate_machine::Remedy;

use crate::violation::Checked;
use crate::world::{AtJoint, World};

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// The longest pause between two writes that a rollout or scaling may cause.
const PAUSE_MAX: Duration = seconds(2);

/// A step begins and ends with three replicas, unless it says otherwise.
type Step = (&'static str, fn(&mut World) -> Checked);

const STEPS: &[Step] = &[
    ("a rollout with maxSurge 1 and maxUnavailable 0", |world| roll_out(world, 1, 0)),
    ("a rollout with maxSurge 0 and maxUnavailable 1", |world| roll_out(world, 0, 1)),
    ("a rollout of 25 %", quarter_rollout),
    ("scaling to 10, 2, 1 and 3", |world| {
        for count in [10, 2, 1, 3] {
            scale(world, count)?;
        }
        Ok(())
    }),
    ("two of three pods stop together", |world| {
        for pod in &shuffled(world)[1..] {
            world.delete(*pod)?;
        }
        Ok(())
    }),
    ("a kill", kill),
    ("a kill during a rollout's joint configuration", |world| {
        world.at_joint = Some(AtJoint::KillSomePod);
        roll_out(world, 1, 0)
    }),
    ("a kill during the joint configuration of scaling down", kill_while_scaling_down),
    ("a partition", partition),
    ("a voter stops while another one is unreachable", stop_beside_partition),
    ("a voter dies while a replaceable one returns", third_seat),
    ("a bad release beside a single pod", bad_release),
    ("an eviction of several pods", evict),
    ("a successor is deleted just as it is chosen", successor_stops),
    ("a container restart", restart),
    ("scaling to zero", recreate),
    ("the loss of the majority", lose_majority),
    ("a lone survivor", lone_survivor),
    ("a pod stays without a leader beside a running cluster", long_partition),
];

/// Plays the steps of `seed`.
pub(crate) fn play(world: &mut World, seed: u64) -> Checked {
    if seed % 16 == 15 {
        world.note("STEP: ordinary nodes become ephemeral");
        migrate(world)?;
    } else {
        install(world)?;
    }
    if seed % 500 == 250 {
        world.note("STEP: 200 replacements");
        world.is_disturbed = false;
        while world.pods.len() < 203 {
            roll_out(world, 1, 0)?;
        }
    }
    for _ in 0..3 {
        let (name, step) = STEPS[world.rng.index(STEPS.len())];
        world.note(format!("STEP: {name}"));
        world.is_disturbed = false;
        step(world)?;
        settle(world, 3)?;
        world.at_joint = None;
        if world.longest_pause > PAUSE_MAX {
            return Err(format!("writes paused for {:.1?} without a fault", world.longest_pause));
        }
    }
    Ok(())
}

fn wait(world: &mut World, low: Duration, high: Duration) -> Checked {
    let time = world.rng.duration(low, high);
    world.run_until(time, |_| false).map(drop)
}

fn expect(world: &mut World, what: &str, condition: impl Fn(&World) -> bool) -> Checked {
    if world.run_until(seconds(90), condition)? { Ok(()) } else { Err(format!("never: {what}")) }
}

fn are_ready(world: &World) -> bool {
    world.replicas().into_iter().all(|pod| world.pods[pod].is_ready())
}

/// Starts pods until there are `count` replicas.
fn fill(world: &mut World, count: usize) -> Checked {
    for _ in world.replicas().len()..count {
        world.create()?;
    }
    Ok(())
}

/// The replicas in random order.
fn shuffled(world: &mut World) -> Vec<usize> {
    let mut pods = world.replicas();
    world.rng.shuffle(&mut pods);
    pods
}

/// Replaces missing pods, and waits until writes succeed and the members and voters follow the pods.
fn settle(world: &mut World, count: usize) -> Checked {
    let since = world.now;
    let most = count.min(world.template.max_voters);
    let odd = if most.is_multiple_of(2) { most - 1 } else { most };
    let voters = if count == 2 { 1..=2 } else { odd..=odd };
    let is_settled = |world: &World| {
        let members = world.configuration();
        let pods = world.replicas();
        !members.is_joint()
            && members.members.len() == count
            && pods.iter().all(|pod| members.member(&world.pods[*pod].id).is_some())
            && voters.contains(&members.voters().count())
            && world.clients.wrote_at > since
            && !world.is_terminating()
            && are_ready(world)
    };
    // A pod may be killed meanwhile.
    for _ in 0..2 {
        fill(world, count)?;
        let what = format!("a working cluster of {count} pods");
        expect(world, &what, |world| world.replicas().len() < count || is_settled(world))?;
    }
    Ok(())
}

/// Starts three pods, which must not create a cluster until the operator asks for one.
fn install(world: &mut World) -> Checked {
    fill(world, 3)?;
    wait(world, seconds(1), seconds(4))?;
    let pod = shuffled(world)[0];
    // Pods that have just vanished look alive for a moment.
    for _ in 0..30 {
        if world.operate(pod)? == Some(Remedy::Init) {
            return settle(world, 3);
        }
        wait(world, seconds(1), seconds(1))?;
    }
    Err("never: the advice to create a cluster".to_owned())
}

/// Follows the manual's procedure for a cluster that began without the option.
fn migrate(world: &mut World) -> Checked {
    world.template.is_ephemeral = false;
    world.clients.clusters += 1;
    settle(world, 3)?;
    world.template.is_ephemeral = true;
    for old in world.replicas() {
        world.create()?;
        expect(world, "the new pod is ready", are_ready)?;
        wait(world, seconds(90), seconds(90))?;
        world.delete(old)?;
    }
    settle(world, 3)
}

/// Replaces all pods, within the limits of a rolling update.
fn roll_out(world: &mut World, surge: usize, unavailable: usize) -> Checked {
    let mut old = shuffled(world);
    let end = world.now + seconds(120);
    let count = old.len();
    // Pods of two releases may differ in their settings.
    world.template.max_voters = [3, 5][world.rng.index(2)];
    while let Some(&next) = old.last() {
        let replicas = world.replicas();
        let ready = replicas.iter().filter(|pod| world.pods[**pod].is_ready()).count();
        if world.pods[next].is_deleted {
            old.pop();
        } else if ready + unavailable > count {
            world.delete(next)?;
        } else {
            old.retain(|pod| !world.pods[*pod].is_deleted);
            fill(world, (count + surge).min(count + old.len()))?;
            wait(world, Duration::ZERO, Duration::from_millis(300))?;
        }
        if world.now > end {
            return Err("never: the end of the rollout".to_owned());
        }
    }
    settle(world, count)
}

fn quarter_rollout(world: &mut World) -> Checked {
    let count = [4, 5, 8][world.rng.index(3)];
    scale(world, count)?;
    roll_out(world, count.div_ceil(4), count / 4)?;
    scale(world, 3)
}

fn scale(world: &mut World, count: usize) -> Checked {
    // The oldest pods have the votes, so they are the hardest choice.
    let pods = if world.rng.chance(500_000) { world.replicas() } else { shuffled(world) };
    for pod in &pods[..pods.len().saturating_sub(count)] {
        world.delete(*pod)?;
        wait(world, Duration::ZERO, Duration::from_millis(60))?;
    }
    settle(world, count)
}

fn kill(world: &mut World) -> Checked {
    let pod = shuffled(world)[0];
    world.destroy(pod);
    wait(world, Duration::ZERO, seconds(10))
}

fn kill_while_scaling_down(world: &mut World) -> Checked {
    let count = [4, 5, 7][world.rng.index(3)];
    scale(world, count)?;
    world.at_joint = Some(AtJoint::KillSomePod);
    scale(world, 3)
}

fn set_partitioned(world: &mut World, pod: usize, is_partitioned: bool) {
    world.pods[pod].is_partitioned = is_partitioned;
    world.is_disturbed = true;
    world.note(format!(
        "{} is {}",
        world.pods[pod].id,
        if is_partitioned { "partitioned" } else { "back" }
    ));
}

fn partition(world: &mut World) -> Checked {
    let count = [3, 4, 5][world.rng.index(3)];
    scale(world, count)?;
    let pods = shuffled(world);
    let hidden = &pods[..1 + world.rng.index(2)];
    for pod in hidden {
        set_partitioned(world, *pod, true);
    }
    wait(world, Duration::ZERO, seconds(15))?;
    for pod in hidden {
        set_partitioned(world, *pod, false);
    }
    settle(world, count)?;
    scale(world, 3)
}

fn expect_write(world: &mut World) -> Checked {
    let since = world.now + seconds(1);
    expect(world, "a write succeeds", |world| world.clients.wrote_at > since)
}

fn stop_beside_partition(world: &mut World) -> Checked {
    let pods = shuffled(world);
    set_partitioned(world, pods[0], true);
    wait(world, seconds(1), seconds(4))?;
    world.delete(pods[1])?;
    let deleted = world.now;
    expect(world, "the pod exits", |world| !world.is_terminating())?;
    if world.now.since(deleted) > seconds(3) {
        return Err("a voter could not leave until another one was replaceable".to_owned());
    }
    expect_write(world)?;
    set_partitioned(world, pods[0], false);
    Ok(())
}

fn third_seat(world: &mut World) -> Checked {
    let pods = shuffled(world);
    set_partitioned(world, pods[0], true);
    wait(world, seconds(12), seconds(15))?;
    world.destroy(pods[1]);
    set_partitioned(world, pods[0], false);
    expect_write(world)
}

fn bad_release(world: &mut World) -> Checked {
    scale(world, 1)?;
    let bad = world.create()?;
    wait(world, seconds(1), seconds(10))?;
    world.destroy(bad);
    expect_write(world)
}

/// Deletes up to all pods at about the same time. The voters must wait for the replacements.
fn evict(world: &mut World) -> Checked {
    let count = [2, 3, 4, 6][world.rng.index(4)];
    scale(world, count)?;
    let pods = shuffled(world);
    let kept = world.rng.index(2);
    // Without a ready pod, no client can write.
    world.is_disturbed |= kept == 0;
    for pod in &pods[kept..] {
        world.delete(*pod)?;
        wait(world, Duration::ZERO, Duration::from_millis(100))?;
    }
    wait(world, Duration::ZERO, seconds(3))
}

fn successor_stops(world: &mut World) -> Checked {
    scale(world, 1)?;
    let voter = world.replicas()[0];
    scale(world, 2)?;
    world.at_joint = Some(AtJoint::DeleteSuccessors);
    world.is_disturbed = true;
    world.delete(voter)?;
    wait(world, seconds(1), seconds(3))
}

/// The container restarts on its `emptyDir`, after a crash or a failed liveness probe.
fn restart(world: &mut World) -> Checked {
    let pod = shuffled(world)[0];
    if world.rng.chance(500_000) {
        world.kill(pod);
    } else {
        world.terminate(pod)?;
        expect(world, "the container exits", |world| world.pods[pod].process.is_none())?;
    }
    wait(world, Duration::ZERO, seconds(12))?;
    world.start(pod)
}

fn recreate(world: &mut World) -> Checked {
    world.is_disturbed = true;
    for pod in shuffled(world) {
        world.delete(pod)?;
    }
    expect(world, "all pods exit", |world| !world.is_terminating())?;
    install(world)
}

fn is_advised(world: &World, pod: usize) -> bool {
    world.remedy(pod) == Some(Remedy::Recover(world.pods[pod].id.clone()))
}

/// Two of three pods are lost with their machine, and no replacement starts for a long time.
fn lone_survivor(world: &mut World) -> Checked {
    let pods = shuffled(world);
    for pod in &pods[1..] {
        world.destroy(*pod);
    }
    if !world.run_until(seconds(40), |world| is_advised(world, pods[0]))? {
        return Err("the only survivor cannot recover the cluster".to_owned());
    }
    world.operate(pods[0]).map(drop)
}

/// A pod that returns from a long partition has no leader for a moment, but must not recover the cluster.
fn long_partition(world: &mut World) -> Checked {
    let pod = shuffled(world)[0];
    set_partitioned(world, pod, true);
    wait(world, seconds(35), seconds(40))?;
    set_partitioned(world, pod, false);
    match world.remedy(pod) {
        Some(remedy) => Err(format!("a pod advises {remedy:?} beside a running cluster")),
        None => Ok(()),
    }
}

/// An operator follows the advice of the status.
fn lose_majority(world: &mut World) -> Checked {
    let count = [3, 5][world.rng.index(2)];
    scale(world, count)?;
    let pods = shuffled(world);
    let lost_at = world.now;
    let voters: Vec<usize> =
        pods.into_iter().filter(|pod| world.configuration().votes(&world.pods[*pod].id)).collect();
    for pod in &voters[..=voters.len() / 2] {
        world.destroy(*pod);
    }
    fill(world, count)?;
    // The old leader may still add a new pod.
    wait(world, seconds(3), seconds(3))?;
    let has_data = |pod: &usize| {
        world.pods[*pod].machine().is_some_and(|machine| machine.status().cluster.is_some())
    };
    let old: Vec<usize> = world.replicas().into_iter().filter(has_data).collect();
    expect(world, "the advice to recover", |world| old.iter().any(|pod| is_advised(world, *pod)))?;
    let advised: Vec<usize> = old.iter().copied().filter(|pod| is_advised(world, *pod)).collect();
    let [chosen] = advised[..] else {
        return Err("several pods would recover the cluster".to_owned());
    };
    let tip = |pod: usize| world.pods[pod].machine().map(|machine| machine.status().tip);
    if world.now.since(lost_at) < seconds(30) || old.iter().any(|pod| tip(*pod) > tip(chosen)) {
        return Err(format!(
            "the advice to recover on {} is too early, or another pod has newer data",
            world.pods[chosen].id
        ));
    }
    world.operate(chosen)?;
    let is_advised_twice = |world: &World| old.iter().any(|pod| is_advised(world, *pod));
    if world.run_until(seconds(8), is_advised_twice)? {
        return Err("another pod would recover the cluster a second time".to_owned());
    }
    for pod in old.into_iter().filter(|pod| *pod != chosen) {
        if world.operate(pod)? != Some(Remedy::Replace) {
            return Err(format!("{} does not say that it should be replaced", world.pods[pod].id));
        }
        world.delete(pod)?;
    }
    settle(world, count)?;
    scale(world, 3)
}
