//! Packet loss: no false suspicions by chance, and TCP where UDP is blocked.

use quorate_membership::{Config, Event, State};

use crate::net::{LinkQuality, Net, address_of, id};

/// Packet loss alone causes few suspicions, because observers are asked first.
pub(crate) fn loss_only(seed: u64) -> Result<(), String> {
    let links = LinkQuality { loss: 300_000, delay_micros: (500, 20_000), replays: 0 };
    let config = Config { streams: false, ..Config::lan() };
    let mut net = Net::joined(seed, links, config, 10);
    net.no_false_deaths = true;
    net.run_for(60_000)?;
    let sum = |count: fn(&quorate_membership::Counters) -> u64| -> u64 {
        net.running().iter().map(|by| count(net.node(by.as_str()).counters())).sum()
    };
    let failed = sum(|c| c.probes_failed);
    let accused = sum(|c| c.accusations);
    if failed == 0 || accused * 5 > failed {
        return Err(format!("{failed} probes failed, {accused} accusations"));
    }
    Ok(())
}

#[test]
fn packet_loss_alone_causes_few_suspicions() {
    for seed in quorate_testnet::seeds(12) {
        loss_only(seed).unwrap();
    }
}

#[test]
fn tcp_replaces_udp_where_datagrams_are_dropped() {
    let mut net = Net::joined(1, LinkQuality::GOOD, Config::lan(), 4);
    // A firewall now drops all datagrams from and to n02.
    for index in (0..4).filter(|index| *index != 2) {
        net.one_way.insert((address_of(2), address_of(index)));
        net.one_way.insert((address_of(index), address_of(2)));
    }
    net.no_false_deaths = true;
    net.run_for(60_000).unwrap();
    for by in ["n00", "n01", "n03"] {
        let member = net.node(by).member(&id("n02")).expect("it is a member");
        assert_eq!(member.state, State::Alive, "{by}: {member:?}");
    }
    let by_stream =
        |net: &Net, by: &str| net.node(by).member(&id("n02")).is_some_and(|m| m.by_stream);
    for by in ["n00", "n01", "n03"] {
        let member = net.node(by).member(&id("n02")).expect("it is a member");
        assert!(member.by_stream && member.loss < 500_000, "{by}: {member:?}");
    }
    // When datagrams arrive again, the nodes return to UDP.
    net.heal();
    net.run_for(20_000).unwrap();
    assert!(!["n00", "n01", "n03"].iter().any(|by| by_stream(&net, by)), "{}", net.show());
    let silent = net.events.iter().filter(|(_, _, e)| matches!(e, Event::Unreachable { .. }));
    assert!(silent.count() <= 6, "{:?}", net.events);
}

#[test]
fn a_node_reachable_only_over_tcp_joins() {
    let mut net = Net::joined(2, LinkQuality::GOOD, Config::lan(), 3);
    for index in 0..3 {
        net.one_way.insert((address_of(3), address_of(index)));
        net.one_way.insert((address_of(index), address_of(3)));
    }
    net.add("n03", address_of(3), &[address_of(0).to_string()]);
    let seen = |net: &Net| {
        ["n00", "n01", "n02"].iter().all(|by| net.state(by, "n03") == Some(State::Alive))
    };
    let took = net.run_until(30_000, seen).unwrap();
    assert!(took.is_some(), "{}", net.show());
    net.run_for(30_000).unwrap();
    assert!(net.is_converged(), "{}", net.show());
}

#[test]
fn a_node_whose_sent_packets_are_lost_declares_no_deaths() {
    for (seed, count) in [3, 5, 8].into_iter().enumerate() {
        let config = Config { streams: false, ..Config::lan() };
        let mut net = Net::joined(seed as u64, LinkQuality::GOOD, config, count);
        for index in 1..count {
            net.one_way.insert((address_of(0), address_of(index)));
        }
        net.run_for(60_000).unwrap();
        let dead = |(_, by, event): &&(_, _, Event)| {
            *by == id("n00") && matches!(event, Event::Dead { .. })
        };
        assert_eq!(net.events.iter().find(dead), None, "{count}");
        assert_eq!(net.state("n01", "n00"), Some(State::Dead), "{count}");
        net.no_false_deaths = true;
        net.heal();
        let took = net.run_until(40_000, Net::is_converged).unwrap();
        assert!(took.is_some(), "{count}: {}", net.show());
    }
}
