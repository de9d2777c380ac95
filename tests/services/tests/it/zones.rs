//! Clusters in three zones, which lose one zone after the other, between a rollout and replacements.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::{Config, Node};
use quorate_core::{Rng, choose_mutant};
use quorate_storage::SimDisk;
use tokio::time::sleep;

use crate::support::scene::{Actor, Notes, at, crash, note, now, play_with};

/// When each zone is lost, in milliseconds. The first returns with its disks, and the second with new nodes.
const LOSSES: [u64; 3] = [30_000, 140_000, 200_000];

/// Longer than `cluster.replace_after`.
const DOWN_MS: u64 = 20_000;

const ROLLOUT_AT: u64 = 75_000;
const ROLLOUT_STEP_MS: u64 = 4_000;

#[derive(Clone)]
struct Deployment {
    seed: u64,
    is_ephemeral: bool,
    /// The zone of each machine.
    zones: Vec<usize>,
    disks: Arc<Mutex<BTreeMap<String, SimDisk>>>,
}

impl Deployment {
    fn play(self) -> Notes {
        let crashes =
            self.zones.iter().zip(0..).map(|(zone, n)| (LOSSES[*zone], crash(n, DOWN_MS)));
        let mut crashes: Vec<_> = crashes.collect();
        crashes.sort_by_key(|(at, _)| *at);
        let nodes = self.zones.len() as u8;
        play_with(nodes, (self.seed, 220), &crashes, move |me| self.clone().run(me))
    }

    async fn run(self, me: Actor) -> anyhow::Result<()> {
        let mut node = self.start(&me).await?;
        if now() < 1_000 && self.is_ephemeral && me.index() == 0 {
            at(3_000).await;
            node.init().await?;
        }
        for (zone, lost_at) in LOSSES.into_iter().enumerate() {
            if zone == 1 && now() < ROLLOUT_AT {
                at(Self::rolled_out_at(&me)).await;
                node.shutdown().await;
                node = self.start(&me).await?;
            }
            if now() > lost_at {
                continue;
            }
            at(lost_at - 3_000).await;
            note(
                &me,
                &format!("{:?} before the loss of {zone}", node.cluster().verdict().await.level),
            );
            at(lost_at + 3_000).await;
            let state = node.state().within(Duration::from_secs(10));
            if state.collection::<usize>("").set("zone", &zone).await.is_ok() {
                note(&me, &format!("written without {zone}"));
            }
        }
        Ok(())
    }

    const fn rolled_out_at(me: &Actor) -> u64 {
        ROLLOUT_AT + ROLLOUT_STEP_MS * me.index() as u64
    }

    async fn start(&self, me: &Actor) -> anyhow::Result<Node> {
        let zone = self.zones[me.index()];
        let is_new_pod = self.is_ephemeral && now() >= Self::rolled_out_at(me);
        let is_replaced = zone == 1 && now() > LOSSES[1];
        let life = format!("{} {is_new_pod} {is_replaced}", me.index());
        let name = format!("n{}", Rng::stream(self.seed, &life).index(1 << 30));
        let disk = self.disks.lock().expect("no panic").entry(name.clone()).or_default().clone();
        let config = Config::builder()
            .enable_state()
            .bind(me.seeds()[me.index()].parse()?)
            .insecure()
            .seeds(me.seeds())
            .zone(format!("zone-{zone}"))
            .option("cluster.replace_after", "10s");
        let config = match (self.is_ephemeral, now()) {
            (true, _) => config.ephemeral().min_nodes(3),
            (false, ..1_000) => config,
            (false, _) => config.join(),
        };
        let node = me.pod(config.build()?, &name, &disk).start().await?;
        tokio::spawn(note_vote_changes(me.clone(), node.clone()));
        Ok(node)
    }
}

const VOTE_CHANGED: &str = "gained or lost its vote";

async fn note_vote_changes(me: Actor, node: Node) {
    let votes = || {
        let status = node.status();
        status.committed_configuration().votes(&status.node)
    };
    let mut voted = votes();
    loop {
        sleep(Duration::from_millis(100)).await;
        if votes() != voted {
            voted = !voted;
            note(&me, VOTE_CHANGED);
        }
    }
}

/// Fails if a vote comes and goes while a zone is down, moves more often than a rollout needs, or moves in a calm cluster.
fn check_votes_settle(notes: &Notes, machines: usize) -> Result<(), String> {
    let changes = notes.all(VOTE_CHANGED);
    let within = |period: Range<u64>| changes.iter().filter(move |(at, _)| period.contains(at));
    let oscillates = |lost_at: &u64| {
        let down = within(*lost_at..lost_at + DOWN_MS * 9 / 10);
        (0..machines).any(|machine| down.clone().filter(|(_, it)| *it == machine).count() > 1)
    };
    let moves_in_calm = |lost_at: &u64| within(lost_at - 10_000..lost_at - 2_000).count() > 0;
    // Each node may lend its vote and get it back. Both nodes note each move.
    let moves_in_rollout = within(ROLLOUT_AT..LOSSES[1]).count() / 2;
    if LOSSES.iter().any(oscillates)
        || LOSSES.iter().any(moves_in_calm)
        || moves_in_rollout > 2 * machines
    {
        return Err(format!("the votes don't settle: {changes:?}"));
    }
    Ok(())
}

/// The zones of so many machines. They are uneven, but none is empty.
fn random_zones(nodes: usize, seed: u64) -> Vec<usize> {
    let mut rng = Rng::stream(seed, "zones");
    let mut zones: Vec<usize> = (3..nodes).map(|_| rng.index(3)).collect();
    for zone in 0..3 {
        zones.insert(rng.index(zones.len() + 1), zone);
    }
    zones
}

/// Fails unless all other nodes accept writes after each loss, and said before that all was well.
fn survives(zones: &[usize], is_ephemeral: bool, seed: u64) -> Result<(), String> {
    let notes =
        Deployment { seed, is_ephemeral, zones: zones.to_vec(), disks: Arc::default() }.play();
    for zone in 0..3 {
        let others = zones.iter().filter(|other| **other != zone).count();
        for (text, count) in [
            (format!("written without {zone}"), others),
            (format!("Good before the loss of {zone}"), zones.len()),
        ] {
            if notes.all(&text).len() != count {
                return Err(format!(
                    "not `{text}` with seed {seed}, zones {zones:?}, ephemeral {is_ephemeral}: {notes:?}"
                ));
            }
        }
    }
    check_votes_settle(&notes, zones.len())
        .map_err(|why| format!("seed {seed}, zones {zones:?}, ephemeral {is_ephemeral}: {why}"))
}

#[test]
fn five_nodes_survive_the_loss_of_any_zone_unless_the_autopilot_ignores_zones() {
    for is_ephemeral in [false, true] {
        survives(&[0, 0, 0, 1, 2], is_ephemeral, 1).unwrap();
        choose_mutant(Some("autopilot-ignores-zones"));
        let result = survives(&[0, 0, 0, 1, 2], is_ephemeral, 1);
        choose_mutant(None);
        result.expect_err("the seeded bug was not found");
    }
}

#[test]
#[ignore = "slow"]
fn three_to_twelve_nodes_survive_the_loss_of_any_zone() {
    for nodes in 3..=12 {
        for seed in (100 * nodes as u64..).take(4) {
            survives(&random_zones(nodes, seed), seed % 2 == 1, seed).unwrap();
        }
    }
}
