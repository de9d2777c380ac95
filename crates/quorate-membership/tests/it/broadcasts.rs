//! Application broadcasts.

use std::collections::BTreeMap;

use quorate_membership::{Broadcast, Config, Event, Input, Tags};

use crate::net::{LinkQuality, Net, id};

/// Each member reports a message at most once, despite loss and duplicates; at least 99 % of the
/// messages arrive.
pub(crate) fn reported_once(seed: u64) -> Result<(), String> {
    let links = LinkQuality { loss: 150_000, delay_micros: (500, 20_000), replays: 50_000 };
    let mut net = Net::joined(seed, links, Config::lan(), 8);
    let said = 20_u8;
    for number in 0..said {
        let by = format!("n{:02}", net.sim.rng.index(8));
        net.tell(&by, Input::Broadcast { payload: vec![number] });
        let pause = net.sim.rng.below(200);
        net.run_for(pause)?;
    }
    net.run_for(20_000)?;
    let mut heard: BTreeMap<_, u32> = BTreeMap::new();
    for (_, by, event) in &net.events {
        if let Event::Broadcast { payload, .. } = event {
            *heard.entry((by.clone(), payload.clone())).or_default() += 1;
        }
    }
    if let Some((what, times)) = heard.iter().find(|(_, times)| **times > 1) {
        return Err(format!("{what:?} was reported {times} times"));
    }
    // The author does not report its own message.
    let expected = usize::from(said) * 7;
    if heard.len() * 100 < expected * 99 {
        return Err(format!("{} of {expected} arrived", heard.len()));
    }
    Ok(())
}

#[test]
fn each_member_reports_each_broadcast_once() {
    for seed in quorate_testnet::seeds(20) {
        reported_once(seed).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn updates_and_broadcasts_do_not_starve_each_other() {
    let mut net = Net::joined(3, LinkQuality::GOOD, Config::lan(), 30);
    // Every member always has more updates than one packet holds.
    for round in 0..30_u8 {
        for index in 0..30 {
            let by = format!("n{index:02}");
            let tags = net.node(&by).own().tags.clone();
            if index % 3 == 0 {
                net.tell(&by, Input::Broadcast { payload: vec![round; 20] });
            }
            net.tell(&by, Input::SetTags(Tags { priority: round, ..tags }));
        }
        net.run_for(300).unwrap();
    }
    net.run_for(5_000).unwrap();
    assert!(net.is_converged(), "{}", net.show());
    let heard = net.events.iter().filter(|(_, _, event)| matches!(event, Event::Broadcast { .. }));
    let heard = heard.count();
    let expected = 30 * 10 * 29;
    assert!(heard * 100 >= expected * 99, "{heard} of {expected}");
}

#[test]
fn a_too_long_broadcast_is_dropped() {
    let mut net = Net::joined(1, LinkQuality::GOOD, Config::lan(), 3);
    net.tell("n00", Input::Broadcast { payload: vec![0; Broadcast::BYTES_MAX + 1] });
    net.run_for(1_000).unwrap();
    assert_eq!(net.node("n00").counters().broadcasts_dropped, 1);
    assert!(!net.events.iter().any(|(_, _, event)| matches!(event, Event::Broadcast { .. })));
    assert!(net.node("n01").member(&id("n00")).is_some());
}

#[test]
fn long_broadcasts_do_not_starve() {
    let mut net = Net::joined(3, LinkQuality::GOOD, Config::lan(), 10);
    // The tags fill a packet.
    let zone = "z".repeat(Tags::ZONE_MAX);
    let extra = [("k".to_owned(), "v".repeat(200))].into();
    let tags = Tags { zone, extra, ..Tags::default() };
    for round in 0..100_u8 {
        for index in 0..10 {
            let by = format!("n{index:02}");
            if index == 0 && round % 10 == 0 {
                let payload = vec![round; Broadcast::BYTES_MAX];
                net.tell(&by, Input::Broadcast { payload });
            }
            net.tell(&by, Input::SetTags(Tags { priority: round, ..tags.clone() }));
        }
        net.run_for(100).unwrap();
    }
    let heard = net.events.iter().filter(|(_, _, event)| matches!(event, Event::Broadcast { .. }));
    assert_eq!(heard.count(), 9 * 10);
    net.run_for(5_000).unwrap();
    assert!(net.is_converged(), "{}", net.show());
}

#[test]
fn a_broadcast_before_a_leave_arrives() {
    for seed in 0..20 {
        let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), 8);
        net.tell("n03", Input::Broadcast { payload: b"good bye".to_vec() });
        net.tell("n03", Input::Leave);
        net.run_for(3_000).unwrap();
        let heard = |(_, _, event): &&(_, _, Event)| matches!(event, Event::Broadcast { .. });
        assert_eq!(net.events.iter().filter(heard).count(), 7, "{seed}");
    }
}
