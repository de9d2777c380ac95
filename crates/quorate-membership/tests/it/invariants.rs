//! Property tests of the invariants of the crate, in small clusters with all faults at once.

use std::time::Duration;

use quorate_core::{ClusterId, Rng};
use quorate_membership::{Config, Event, Input, State, Tags};
use quorate_testnet::seeds;

use crate::net::{LinkQuality, Net, address_of, id};

/// Runs a cluster with faults for thirty seconds, then without. Returns the first violation.
pub(crate) fn random_faults(seed: u64) -> Result<EventCounts, String> {
    let mut rng = Rng::stream(seed, "storm");
    let count = 2 + rng.index(8);
    let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), count);
    net.links.loss = [0, 20_000, 250_000][rng.index(3)];
    net.links.delay_micros = [(500, 1_500), (1_000, 80_000)][rng.index(2)];
    net.links.replays = [0, 20_000][rng.index(2)];
    let said = |what| format!("seed {seed}: {what}");
    for _ in 0..20 {
        fault(&mut net, &mut rng, count);
        net.run_for(rng.between(100, 3_000)).map_err(said)?;
    }
    net.heal();
    net.links = LinkQuality::GOOD;
    for index in 0..count {
        let name = format!("n{index:02}");
        if !net.running().contains(&id(&name)) || rng.chance(100_000) {
            net.start(&name);
        }
    }
    // A lost peer receives an announce every 37 s at the latest.
    if net.run_until(60_000, Net::is_converged).map_err(said)?.is_none() {
        return Err(said(format!(
            " M8: views differ a minute after the last fault: {}",
            net.show()
        )));
    }
    let mut counts = EventCounts::default();
    let events = &net.events;
    for (_, _, event) in events {
        match event {
            Event::Unreachable { .. } => counts.unreachable += 1,
            Event::Dead { .. } => counts.deaths += 1,
            Event::Reachable { .. } => counts.returns += 1,
            Event::Restarted { .. } => counts.restarts += 1,
            Event::Left { .. } => counts.leaves += 1,
            _ => {}
        }
    }
    Ok(counts)
}

/// The number of events of each kind, to prove that the runs contain them.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct EventCounts {
    unreachable: u64,
    deaths: u64,
    returns: u64,
    restarts: u64,
    leaves: u64,
}

fn fault(net: &mut Net, rng: &mut Rng, count: usize) {
    let index = rng.index(count);
    let name = format!("n{index:02}");
    let runs = net.running().contains(&id(&name));
    match rng.index(10) {
        0 | 1 if runs => net.crash(&name),
        0..=2 => net.start(&name),
        3 => {
            let cut = rng.next_u64();
            net.split(|index| (cut >> index & 1) as u32);
        }
        4 | 5 => net.heal(),
        6 if runs => net.pause(&name, rng.between(100, 8_000)),
        7 if runs && rng.chance(500_000) => net.tell(&name, Input::Leave),
        9 if runs => {
            let zone = format!("z{}", rng.index(100));
            net.tell(&name, Input::SetTags(Tags { zone, ..Tags::default() }));
        }
        8 => {
            let cut = rng.next_u64();
            for from in (0..count).filter(|from| cut >> from & 1 == 1) {
                net.one_way.insert((net.address(&format!("n{from:02}")), net.address(&name)));
            }
        }
        // One seed keeps its address. Otherwise the nodes could not find each other.
        _ if !runs && index > 0 && rng.chance(300_000) => {
            net.crash(&name);
            net.relocate(&name);
            net.start(&name);
        }
        _ => {}
    }
}

/// The network checks these invariants in every run, and a violation names its own.
#[test]
fn m1_m2_m3_m5_m8_hold_under_random_faults() {
    for seed in seeds(150) {
        random_faults(seed).unwrap();
    }
}

/// Runs two clusters with different names and the same seed list.
pub(crate) fn two_cluster_names(seed: u64) -> Result<(), String> {
    let mut net = Net::new(seed, LinkQuality::GOOD, Config::lan());
    let seeds = [address_of(0).to_string(), address_of(4).to_string()];
    for index in 0..8 {
        let config = Config {
            cluster_name: ["shop", "bank"][index / 4].to_owned(),
            address: address_of(index).to_string(),
            seeds: seeds.to_vec(),
            ..Config::lan()
        };
        net.add_with(&format!("n{index:02}"), address_of(index), config, Tags::default());
    }
    net.run_for(20_000)?;
    check_separated(&net)?;
    let warned = |(_, _, event): &&_| matches!(event, Event::ForeignName { .. });
    let warnings = net.events.iter().filter(warned).count();
    // Each of eight nodes reports the four foreign nodes at most once a minute.
    assert!((1..=32).contains(&warnings), "seed {seed}: {warnings}");
    Ok(())
}

#[test]
fn m4_two_clusters_never_mix() {
    for seed in seeds(20) {
        two_cluster_names(seed).unwrap();
    }
}

#[test]
fn m4_two_clusters_with_the_same_name_never_mix() {
    for seed in seeds(20) {
        let mut net = Net::new(seed, LinkQuality::GOOD, Config::lan());
        let seeds = [address_of(0).to_string(), address_of(4).to_string()];
        for index in 0..9 {
            // The ninth node has no cluster yet and accepts members of both. It must not pass
            // members of one cluster to the other.
            let cluster = ClusterId(if index < 8 { 1 + index as u128 / 4 } else { 0 });
            let tags = Tags { cluster, ..Tags::default() };
            let address = address_of(index).to_string();
            let config = Config { address, seeds: seeds.to_vec(), ..net.template.clone() };
            net.add_with(&format!("n{index:02}"), address_of(index), config, tags);
        }
        net.run_for(20_000).unwrap();
        check_separated(&net).unwrap();
        assert_eq!(net.node("n08").members().count(), 9, "seed {seed}");
        let cluster = ClusterId(1);
        net.tell("n08", Input::SetTags(Tags { cluster, ..Tags::default() }));
        net.run_for(5_000).unwrap();
        assert_eq!(net.node("n08").members().count(), 5, "seed {seed}: it has joined one cluster");
        assert!(net.events.iter().any(|(_, _, e)| matches!(e, Event::ForeignCluster { .. })));
    }
}

#[test]
fn m4_nodes_that_met_before_the_bootstrap_separate_into_their_clusters() {
    let mut net = Net::joined(1, LinkQuality::GOOD, Config::lan(), 8);
    for index in 0..8 {
        let cluster = ClusterId(1 + index / 4);
        net.tell(&format!("n{index:02}"), Input::SetTags(Tags { cluster, ..Tags::default() }));
    }
    net.run_for(10_000).unwrap();
    check_separated(&net).unwrap();
}

/// Checks that each of the eight nodes sees the four nodes of its own cluster and no others.
fn check_separated(net: &Net) -> Result<(), String> {
    for index in 0..8 {
        let members = net.node(&format!("n{index:02}")).members();
        let members = members.filter(|(_, member)| member.state.is_live());
        let seen: Vec<_> = members.map(|(id, _)| id.as_str()[1..].parse::<usize>()).collect();
        let foreign = |other: &usize| *other < 8 && other / 4 != index / 4;
        if seen.iter().flatten().any(foreign) || seen.len() < 4 {
            return Err(format!(" M4: {index} sees {seen:?}"));
        }
    }
    Ok(())
}

/// Runs a cluster of members with the longest valid tags, so that two updates fill a packet.
pub(crate) fn long_tags(seed: u64) -> Result<(), String> {
    let long = |byte: &str| byte.repeat(64);
    let mut net = Net::new(seed, LinkQuality::GOOD, Config::lan());
    let name = |index: usize| format!("{}{index:02}", "n".repeat(62));
    for index in 0..20 {
        net.add(&name(index), address_of(index), &[address_of(0).to_string()]);
    }
    for index in 0..20 {
        let extra = [("k".to_owned(), "v".repeat(Tags::EXTRA_MAX - 5))].into();
        let api_address = format!("{}:8080", long("a").repeat(3));
        let cluster = ClusterId(u128::MAX);
        let tags = Tags { api_address, zone: long("z"), cluster, extra, ..Tags::default() };
        net.tell(&name(index), Input::SetTags(tags));
    }
    let took = net.run_until(20_000, Net::is_converged)?;
    took.map(|_| ()).ok_or_else(|| format!("seed {seed}: {}", net.show()))
}

#[test]
fn m5_every_packet_fits_into_a_datagram() {
    long_tags(1).unwrap();
}

#[test]
#[ignore = "slow"]
fn m6_every_live_node_detects_a_crash_within_three_seconds() {
    for count in [2, 3, 5, 10, 30] {
        let mut soft = Vec::new();
        let mut hard = Vec::new();
        for seed in 0..30 {
            let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), count);
            let moment = net.sim.rng.below(1_000);
            net.run_for(moment).unwrap();
            net.crash("n01");
            soft.push(known_after(&mut net, |state| state != State::Alive));
            hard.push(soft[soft.len() - 1] + known_after(&mut net, |state| state == State::Dead));
        }
        soft.sort_unstable();
        hard.sort_unstable();
        println!(
            "{count}: unreachable {:?} {:?}, dead {:?} {:?}",
            soft[15], soft[29], hard[15], hard[29]
        );
        assert!(soft[29] <= Duration::from_secs(3));
    }
}

#[test]
#[ignore = "slow"]
fn m6_the_survivors_detect_several_simultaneous_crashes() {
    for (count, gone, limit) in [(3, 2, 3), (5, 2, 3), (5, 3, 4), (5, 4, 3), (9, 5, 4), (9, 7, 10)]
    {
        let mut took: Vec<_> = (0..30).map(|seed| crash(seed, count, gone)).collect();
        took.sort_unstable();
        println!("{gone} of {count}: {:?} {:?}", took[15], took[29]);
        assert!(took[29] <= Duration::from_secs(limit), "{gone} of {count}: {:?}", took[29]);
    }
}

#[test]
fn m6_a_paused_node_detects_that_all_others_crashed() {
    for (count, limit) in [(3, 3_000), (5, 3_000), (9, 4_000)] {
        let took = (0..30).map(|seed| {
            let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), count);
            net.pause("n00", 1_500);
            let names: Vec<_> = (1..count).map(|index| format!("n{index:02}")).collect();
            for name in &names {
                net.crash(name);
            }
            net.run_for(1_500).expect("no invariant is broken");
            let known =
                |net: &Net| names.iter().all(|name| net.state("n00", name) != Some(State::Alive));
            let took = net.run_until(60_000, known).expect("no invariant is broken");
            took.unwrap_or(Duration::MAX)
        });
        let worst = took.max().expect("there were runs");
        println!("{count}: {worst:?}");
        assert!(worst <= Duration::from_millis(limit), "{count}: {worst:?}");
    }
}

/// The time until the survivors know that the first `gone` nodes have crashed.
fn crash(seed: u64, count: usize, gone: usize) -> Duration {
    let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), count);
    let moment = net.sim.rng.below(1_000);
    net.run_for(moment).expect("no invariant is broken");
    let names: Vec<_> = (0..gone).map(|index| format!("n{index:02}")).collect();
    for name in &names {
        net.crash(name);
    }
    let known = |net: &Net| {
        let silent = |by: &str, name: &String| net.state(by, name) != Some(State::Alive);
        net.running().iter().all(|by| names.iter().all(|name| silent(by.as_str(), name)))
    };
    net.run_until(120_000, known).expect("no invariant is broken").unwrap_or(Duration::MAX)
}

/// The time until every running node sees `n01` in a `wanted` state.
fn known_after(net: &mut Net, wanted: impl Fn(State) -> bool) -> Duration {
    let known = |net: &Net| {
        let seen = |observer: &_| net.state(&format!("{observer}"), "n01");
        net.running().iter().all(|observer| seen(observer).is_some_and(&wanted))
    };
    let took = net.run_until(20_000, known).expect("no invariant is broken");
    took.expect("the crash is detected")
}

#[test]
fn m7_no_false_death_with_ten_percent_loss_and_short_pauses() {
    for seed in seeds(12) {
        let count = [2, 3, 5, 10, 20, 30][seed as usize % 6];
        let mut net = Net::joined(seed, LinkQuality::LOSSY, Config::lan(), count);
        net.no_false_deaths = true;
        for _ in 0..120 {
            let name = format!("n{:02}", net.sim.rng.index(count));
            let millis = net.sim.rng.between(10, 500);
            net.pause(&name, millis);
            net.run_for(1_000).map_err(|what| format!("seed {seed}: {what}")).unwrap();
        }
    }
}

/// Isolates one node from all others for a minute.
pub(crate) fn isolated_node(seed: u64) -> Result<(), String> {
    let count = 3 + seed as usize % 6;
    let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), count);
    net.split(|index| u32::from(index == 0));
    net.run_for(60_000)?;
    let gave_up =
        |(_, by, event): &&(_, _, _)| *by == id("n00") && matches!(event, Event::Dead { .. });
    if let Some(event) = net.events.iter().find(gave_up) {
        return Err(format!("seed {seed}: M7: an isolated node declared a death: {event:?}"));
    }
    let others = (1..count).map(|index| net.state("n00", &format!("n{index:02}")));
    assert!(
        others.flatten().all(|state| state == State::Suspect),
        "all other nodes are unreachable"
    );
    net.no_false_deaths = true;
    net.heal();
    let took = net.run_until(5_000, Net::is_converged)?;
    took.map(|_| ()).ok_or_else(|| format!("seed {seed}: M8: {}", net.show()))
}

#[test]
fn m7_an_isolated_node_declares_no_deaths() {
    for seed in seeds(20) {
        isolated_node(seed).unwrap();
    }
}

#[test]
fn m8_views_converge_after_a_partition() {
    for seed in seeds(20) {
        let count = [3, 4, 10, 20][seed as usize % 4];
        let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), count);
        net.split(|index| (index % 2) as u32);
        net.run_for(60_000).unwrap();
        assert!(!net.is_converged());
        net.events.clear();
        net.no_false_deaths = true; // Neither half accepts the other's death reports.
        net.heal();
        let took = net.run_until(40_000, Net::is_converged).unwrap();
        println!("{count} healed in {took:?}");
        assert!(took.is_some(), "seed {seed}: {}", net.show());
    }
}

#[test]
fn m9_partitions_with_a_common_seed_merge() {
    for seed in 0..10 {
        // The two partitions share one seed. It starts last, and its name does not resolve before.
        let mut net = Net::new(seed, LinkQuality::GOOD, Config::lan());
        let shared = "seed.example:7946".to_owned();
        for index in 1..7 {
            let own = address_of(1 + (index - 1) / 3 * 3).to_string();
            net.add(&format!("n{index:02}"), address_of(index), &[own, shared.clone()]);
        }
        net.run_for(90_000).unwrap();
        assert_eq!(net.node("n01").members().count(), 3, "seed {seed}");
        net.names.insert(shared.clone(), vec![address_of(0)]);
        net.add("n00", address_of(0), &[address_of(0).to_string()]);
        let took = net.run_until(40_000, Net::is_converged).unwrap();
        println!("{took:?}");
        assert!(took.is_some(), "seed {seed}: {}", net.show());
    }
}

/// Heals a partition without seeds: the nodes know only their lost peers.
pub(crate) fn without_seeds(seed: u64) -> Result<(), String> {
    let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), 6);
    net.crash("n00");
    net.crash("n01");
    net.split(|index| u32::from(index < 4));
    net.run_for(10 * 60_000)?;
    net.heal();
    let survivors = |net: &Net| {
        let sees = |observer: &_| {
            let members = net.node(&format!("{observer}")).members();
            members.filter(|(_, member)| member.state == State::Alive).count() == 4
        };
        net.running().iter().all(sees)
    };
    let took = net.run_until(60_000, survivors)?;
    took.map(|_| ()).ok_or_else(|| format!("seed {seed}: M9: {}", net.show()))
}

#[test]
fn m9_partitions_without_a_seed_merge() {
    for seed in seeds(25) {
        without_seeds(seed).unwrap();
    }
}

/// Lets one member leave while packets are lost.
pub(crate) fn leave_under_loss(seed: u64) -> Result<(), String> {
    let count = [2, 3, 8, 30][seed as usize % 4];
    let mut net = Net::joined(seed, LinkQuality::LOSSY, Config::lan(), count);
    net.tell("n01", Input::Leave);
    let gone = |net: &Net| net.running().len() < count;
    let took = net.run_until(4_000, gone)?;
    assert!(took.is_some(), "the leave finishes");
    // Its process has just ended.
    for observer in net.running() {
        let state = net.state(observer.as_str(), "n01");
        if state != Some(State::Left) {
            return Err(format!("seed {seed}: {observer} sees n01 as {state:?} after its leave"));
        }
    }
    net.run_for(10_000)?;
    let dead = |(_, _, event): &&_| matches!(event, Event::Dead { .. });
    assert!(!net.events.iter().any(|event| dead(&event)), "seed {seed}: it left");
    // The node may return at any time.
    net.start("n01");
    let took = net.run_until(5_000, Net::is_converged)?;
    took.map(|_| ()).ok_or_else(|| format!("seed {seed}: {}", net.show()))
}

#[test]
fn all_members_know_a_leave_before_the_process_ends() {
    for seed in seeds(20) {
        leave_under_loss(seed).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn the_random_runs_contain_all_kinds_of_events() {
    let mut sum = EventCounts::default();
    for seed in 0..30 {
        let counts = random_faults(seed).expect("no invariant is broken");
        sum.unreachable += counts.unreachable;
        sum.deaths += counts.deaths;
        sum.returns += counts.returns;
        sum.restarts += counts.restarts;
        sum.leaves += counts.leaves;
    }
    println!("{sum:?}");
    assert!(sum.unreachable > 300 && sum.deaths > 100 && sum.returns > 300, "{sum:?}");
    assert!(sum.restarts > 100 && sum.leaves > 20, "{sum:?}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_eq!(random_faults(3), random_faults(3));
}

/// Runs a cluster with this one-way delay. Returns the events of five minutes, after a first
/// minute, and the bytes per node and second.
fn slow(millis: u64, loss: u32, count: usize) -> (Net, u64) {
    let delay_micros = (millis * 1_000, millis * 1_000 + 5_000);
    let mut net =
        Net::joined(1, LinkQuality { loss, delay_micros, replays: 0 }, Config::lan(), count);
    net.no_false_deaths = true;
    net.run_for(60_000).expect("no invariant is broken");
    net.events.clear();
    let before = net.bytes;
    net.run_for(300_000).expect("no invariant is broken");
    let rate = (net.bytes - before) / 300 / count as u64;
    (net, rate)
}

#[test]
#[ignore = "slow"]
fn a_slow_link_causes_no_suspicions_and_no_extra_traffic() {
    for millis in [50, 100, 150, 250, 350] {
        for count in [2, 5, 10] {
            let (net, rate) = slow(millis, 0, count);
            println!("{millis} ms, {count}: {rate} bytes per node-second");
            assert_eq!(net.events, [], "{millis} ms, {count}");
            // If the round trip exceeds the probe interval, each probe needs indirect pings.
            assert!(rate < 220 || millis * 2 >= 500, "{millis} ms, {count}: {rate}");
        }
    }
    // With packet loss, some probes fail by chance.
    let (net, rate) = slow(150, 100_000, 10);
    let silent =
        net.events.iter().filter(|(_, _, e)| matches!(e, Event::Unreachable { .. })).count();
    println!("{silent}, {rate} bytes per node-second");
    assert!(silent < 20, "{silent}");
}

#[test]
fn a_pause_does_not_delay_the_detection_of_a_crash() {
    // A single late answer after a pause must not delay the detection of a crash.
    for seed in 0..20 {
        let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), 5);
        net.pause("n01", 350);
        net.run_for(2_000).unwrap();
        net.crash("n01");
        let took = known_after(&mut net, |state| state != State::Alive);
        assert!(took <= Duration::from_secs(2), "seed {seed}: {took:?}");
    }
}
