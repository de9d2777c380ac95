//! Updates, mirrors and registrations under random faults, over both links.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use quorate::{Config, ErrorKind};
use quorate_core::{choose_mutant, chosen_mutant, entropy};
use quorate_dist_state::running::{Link, State};
use quorate_sim::service::Me;
use quorate_sim::{Hunt, service};
use quorate_testnet::seeds;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

/// What the processes report. Each update appends a unique id to one list.
#[derive(Debug, Default)]
struct Reports {
    starts: u64,
    applied: BTreeSet<u64>,
    failed: BTreeSet<u64>,
    /// The longest list that anybody has seen.
    list: Vec<u64>,
    /// The ids in that list.
    listed: BTreeSet<u64>,
    has_forked: bool,
    has_mirror_gone_back: bool,
    /// The length of the list in the mirror of each process, and the instances that it knows. Instance 9 is withdrawn
    /// after five seconds.
    mirrors: BTreeMap<usize, (usize, BTreeSet<usize>)>,
}

impl Reports {
    /// A process makes at most 100 updates. Short ids keep the JSON, and so the test, small.
    const fn first_id(&mut self) -> u64 {
        self.starts += 1;
        self.starts * 128
    }

    fn saw(&mut self, list: Vec<u64>) {
        self.has_forked |= !list.starts_with(&self.list) && !self.list.starts_with(&list);
        if list.len() > self.list.len() {
            self.listed.extend(&list[self.list.len()..]);
            self.list = list;
        }
    }
}

async fn work(me: &Me<Reports>, state: State<impl Link>) -> anyhow::Result<()> {
    let lists = state.collection::<Vec<u64>>("list/");
    let instances = state.collection::<usize>("service/");
    let mirror = lists.mirror();
    let peers = instances.mirror();
    let index = me.index();
    let registration = instances.register(&index.to_string(), &index);
    let update = async {
        let temporary = tokio::spawn(instances.register(&entropy().to_string(), &9));
        let mut id = me.outside().call(Reports::first_id).await;
        let began = Instant::now();
        while began.elapsed() < 5 * SECOND {
            id += 1;
            let updated = lists.update_or_default("ids", |list| list.push(id)).await;
            me.outside().tell(move |reports| match updated {
                Ok(list) => {
                    reports.applied.insert(id);
                    reports.saw(list);
                }
                Err(error) if error.kind() == ErrorKind::Unknown => {}
                Err(_) => _ = reports.failed.insert(id),
            });
            sleep(SECOND / 20).await;
        }
        temporary.abort();
    };
    let report = async {
        let mut length = 0;
        loop {
            let list = mirror.get("ids").await;
            let peers = peers.list().await;
            if let Ok(list) = list
                && let Ok(peers) = peers
            {
                let list = list.unwrap_or_default();
                let has_gone_back = list.len() < std::mem::replace(&mut length, list.len());
                me.outside().tell(move |reports| {
                    reports.has_mirror_gone_back |= has_gone_back;
                    reports.mirrors.insert(index, (list.len(), peers.into_values().collect()));
                    reports.saw(list);
                });
            }
            sleep(SECOND / 2).await;
        }
    };
    tokio::select! {
        biased;
        ended = registration => Ok(ended?),
        ((), never) = async { tokio::join!(update, report) } => never,
    }
}

fn hunt(is_remote: bool, seeds: Range<u64>) -> Hunt<()> {
    let process = move |me: Me<Reports>| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        match is_remote {
            true => work(&me, quorate_client::Client::connect(me.seeds()).await?).await,
            false => work(&me, node.state()).await,
        }
    };
    service(3, Reports::default, process)
        .always("no update is applied twice", |it| it.listed.len() == it.list.len())
        .always("no acknowledged update is lost", |it| {
            !it.has_forked && it.applied.is_subset(&it.listed)
        })
        .always("a failed update has no effect", |it| it.failed.is_disjoint(&it.listed))
        .always("no mirror goes back in time", |it| !it.has_mirror_gone_back)
        .finally("two mirrors are up to date and know each other", |it| {
            let knows = |one: usize, other| {
                it.mirrors.get(&one).is_some_and(|(length, peers)| {
                    *length == it.list.len() && peers.contains(&other) && !peers.contains(&9)
                })
            };
            [(0, 1), (0, 2), (1, 2)].into_iter().any(|(a, b)| knows(a, b) && knows(b, a))
        })
        .minimise_runs(if chosen_mutant().is_some() { 0 } else { 1_000 })
        .seeds(seeds)
}

fn check(is_remote: bool) {
    let held = hunt(is_remote, seeds(40));
    println!("{held}");
    assert!(held.found.is_none(), "{held}");
}

#[test]
fn the_promises_hold_in_a_node() {
    check(false);
}

#[test]
fn a_retry_without_a_session_is_found() {
    choose_mutant(Some("retry-without-session"));
    let found = hunt(false, 0..1_000).found.expect("the seeded bug is found");
    assert_eq!(found.small.violation.invariant, "no update is applied twice");
}

#[test]
fn the_promises_hold_in_a_client() {
    check(true);
}
