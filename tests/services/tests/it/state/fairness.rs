//! Updates and transactions share a busy key by one rule, so no caller starves.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::try_join_all;
use quorate::{Config, Error, ErrorKind};
use quorate_dist_state::State;
use quorate_dist_state::internal::update_bytes;
use quorate_sim::service::SimDisk;
use quorate_sim::{Fault, Latency, Seat, SeatSet};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::over_both_links;
use crate::support::scene::{at, client_of, nanos, node, note, now, play, play_with, seat};

/// The name under which 0.1.3 claims the key `n/hot`.
const CLAIM: &str = "\0quorate-claim/9343de2bdb1dd9aa";

#[derive(Debug, Clone, Copy)]
enum Writer {
    Update,
    Transact,
}

impl Writer {
    async fn increment(self, state: &State, key: &str) -> Result<u32, Error> {
        let numbers = state.collection::<u32>("n/");
        match self {
            Self::Update => numbers.update_or_default(key, |n| *n += 1).await,
            Self::Transact => {
                state
                    .transact(async |tx| tx.update_or_default(&numbers, key, |n| *n += 1).await)
                    .await
            }
        }
    }

    /// Increments the hot key, and takes `millis` between its read and its write.
    async fn increment_slowly(self, state: &State, millis: u64) -> Result<(), Error> {
        let work = || sleep(Duration::from_millis(millis));
        let numbers = state.collection::<u32>("n/");
        let change = async |stored: Option<bytes::Bytes>| {
            work().await;
            let count: u32 = serde_json::from_slice(&stored?).ok()?;
            Some((count + 1).to_string().into())
        };
        match self {
            Self::Update => update_bytes(state.clone(), "n/hot".into(), None, change).await,
            Self::Transact => {
                let added = state.transact(async |tx| {
                    tx.update(&numbers, "hot", |n| *n += 1).await?;
                    work().await;
                    Ok(())
                });
                added.await
            }
        }
    }
}

/// Begins an update every 20 ms until `end`, each of the next of `keys`. None may fail.
async fn update_steadily(state: &State, keys: &[String], end: u64) -> Result<(), Error> {
    let mut updates = JoinSet::new();
    for key in keys.iter().cycle().take_while(|_| now() < end) {
        let key = key.clone();
        let state = state.clone();
        updates.spawn(async move { Writer::Update.increment(&state, &key).await.map(drop) });
        sleep(Duration::from_millis(20)).await;
    }
    updates.join_all().await.into_iter().collect()
}

#[test]
fn each_process_gets_a_quarter_of_the_commits_in_any_mix() {
    use Writer::{Transact, Update};
    for at_leader in [Update, Transact] {
        for [second, third] in [[Update, Update], [Update, Transact], [Transact, Transact]] {
            let writers = [at_leader, second, third];
            let notes = play((1, 12), &[], move |me| async move {
                let state = node(&me).await?.state();
                while now() < 10_000 {
                    writers[me.index()].increment(&state, "hot").await?;
                    note(&me, "commit");
                }
                Ok(())
            });
            let commits = notes.all("commit");
            let shares = [0, 1, 2].map(|at| commits.iter().filter(|it| it.1 == at).count());
            let is_fair = shares.iter().all(|share| share * 4 >= commits.len());
            assert!(is_fair && commits.len() > 100, "{writers:?}: {shares:?}");
        }
    }
}

/// The default timeout has room for only two attempts. The updates come from the same process, from another, or both.
#[test]
fn a_function_of_two_seconds_commits_beside_50_updates_a_second() {
    for writer in [Writer::Update, Writer::Transact] {
        for (seed, rivals) in (1..).zip([&[0][..], &[2], &[1], &[0, 1]]) {
            let notes = play((seed, 32), &[], move |me| async move {
                let state = node(&me).await?.state();
                let keys = ["hot".to_owned()];
                let end = if rivals.contains(&me.index()) { 28_000 } else { 0 };
                let slow = async {
                    for start in [3_000, 8_007, 13_013, 18_003, 23_016] {
                        at(start).await;
                        if me.index() == 1 {
                            writer.increment_slowly(&state, 2_000).await?;
                            note(&me, "committed");
                        }
                    }
                    Ok(())
                };
                tokio::try_join!(update_steadily(&state, &keys, end), slow)?;
                Ok(())
            });
            assert_eq!(notes.all("committed").len(), 5, "{writer:?} beside {rivals:?}");
        }
    }
}

/// The rival's attempts of 400 ms begin before the claim, and end after it.
#[test]
fn a_slow_rival_notices_a_claim_that_came_during_its_attempt() {
    let notes = play((1, 32), &[], |me| async move {
        let state = node(&me).await?.state();
        Writer::Update.increment(&state, "hot").await?;
        while me.index() == 0 && now() < 28_000 {
            Writer::Transact.increment_slowly(&state.within(Duration::from_secs(20)), 400).await?;
        }
        for start in [3_000, 9_100, 15_200, 21_300].into_iter().filter(|_| me.index() == 1) {
            at(start).await;
            let state = state.within(Duration::from_secs(6));
            Writer::Transact.increment_slowly(&state, 2_000).await?;
            note(&me, "committed");
        }
        Ok(())
    });
    assert_eq!(notes.all("committed").len(), 4);
}

#[test]
fn a_distant_process_commits_beside_tight_loops_near_the_leader() {
    let latency = Latency::Bimodal { fast: nanos(40), slow: nanos(40), chance: 0 };
    let far = SeatSet::NONE.with(Seat(2));
    let near = SeatSet::NONE.with(Seat(0)).with(Seat(1));
    let faults = [(far, near), (near, far)]
        .map(|(from, to)| (2_000, Fault::Delay { from, to, latency, lasting: nanos(20_000) }));
    for writer in [Writer::Update, Writer::Transact] {
        let notes = play((1, 22), &faults, move |me| async move {
            let state = node(&me).await?.state();
            let writer = if me.index() == 2 { writer } else { Writer::Update };
            while now() < 20_000 {
                writer.increment(&state, "hot").await?;
                note(&me, &format!("commit of {}", me.index()));
            }
            Ok(())
        });
        assert!(notes.all("commit of 2").len() >= 20, "{writer:?}");
    }
}

#[test]
fn a_transaction_reads_many_keys_that_others_keep_updating() {
    let notes = play((1, 14), &[], |me| async move {
        let state = node(&me).await?.state();
        let keys: Vec<_> = (0..20).map(|key| key.to_string()).collect();
        if me.index() != 1 {
            return Ok(update_steadily(&state, &keys, 12_000).await?);
        }
        let numbers = state.collection::<u32>("n/");
        for start in [3_000, 5_000, 7_000] {
            at(start).await;
            let read = state.transact(async |tx| {
                for key in &keys {
                    tx.get(&numbers, key).await?;
                }
                Ok::<_, Error>(())
            });
            read.await?;
            note(&me, "read");
        }
        Ok(())
    });
    assert_eq!(notes.all("read").len(), 3);
}

#[test]
fn everyone_waits_for_a_live_claim_of_the_previous_release() {
    async fn check(state: State) -> anyhow::Result<()> {
        for writer in [Writer::Update, Writer::Transact] {
            let claim = state.lock(CLAIM, Duration::from_secs(1)).await?;
            sleep(Duration::from_millis(100)).await;
            let mut write = pin!(writer.increment(&state, "hot"));
            assert!(timeout(Duration::from_millis(3_800), &mut write).await.is_err(), "{writer:?}");
            claim.release().await?;
            write.await?;
        }
        Ok(())
    }
    over_both_links!(&[], check);
}

/// Six of nine processes freeze, most of them in the queue. The first of those blocks the lock for 10 s.
#[test]
fn processes_that_freeze_in_the_queue_stall_the_key_only_briefly() {
    let pause = |process| (4_000, Fault::Pause { target: seat(process), lasting: nanos(30_000) });
    let notes = play_with(9, (1, 22), &[3, 4, 5, 6, 7, 8].map(pause), |me| async move {
        if me.index() < 3 {
            let config = Config::builder().enable_state().insecure().min_nodes(3);
            let config =
                config.seeds(me.seeds()[..3].to_vec()).flag("bind", &me.seeds()[me.index()]);
            me.pod(config.build()?, &format!("n{}", me.index()), &SimDisk::new()).start().await?;
        }
        at(3_000).await;
        let client = client_of(&me, (me.index() + 1) % 3).await?;
        let mut last = now();
        while now() < 20_000 {
            let updated = Writer::Update.increment(&client, "hot").await;
            if me.index() < 3 {
                updated?;
                assert!(now() - last < 3_000, "waited from {last} to {}", now());
                note(&me, "commit");
            }
            last = now();
        }
        Ok(())
    });
    let later: Vec<_> = notes.all("commit").into_iter().filter(|it| it.0 > 17_000).collect();
    let shares = [0, 1, 2].map(|at| later.iter().filter(|it| it.1 == at).count());
    assert!(shares.iter().all(|share| *share > 5 && share * 5 >= later.len()), "{shares:?}");
}

/// Each queue is longer than the timeout.
#[test]
fn an_overload_of_slow_transactions_fails_only_the_excess() {
    for (tasks, millis) in [(1, 2_000), (2, 1_000), (4, 500)] {
        let notes = play((1, 48), &[], move |me| async move {
            let state = node(&me).await?.state();
            Writer::Update.increment(&state, "hot").await?;
            let work = |_| async {
                // Each client stands for a process.
                let client = client_of(&me, (me.index() + 1) % 3).await?;
                while now() < 42_000 {
                    if Writer::Transact.increment_slowly(&client, millis).await.is_ok() {
                        note(&me, "commit");
                    }
                }
                anyhow::Ok(())
            };
            try_join_all((0..tasks).map(work)).await.map(drop)
        });
        let commits = notes.all("commit").len() as u64;
        assert!(commits * millis > 25_000, "{commits} commits of {millis} ms");
    }
}

#[test]
fn a_transaction_without_room_for_a_second_run_holds_up_no_update() {
    let notes = play((1, 12), &[], |me| async move {
        let state = node(&me).await?.state();
        if me.index() == 0 {
            let impatient = state.within(Duration::from_millis(500));
            update_steadily(&impatient, &["hot".to_owned()], 10_000).await?;
            note(&me, "done");
        } else if me.index() == 1 {
            at(3_000).await;
            let error =
                Writer::Transact.increment_slowly(&state, 3_000).await.expect_err("it loses");
            assert_eq!(error.kind(), ErrorKind::Contended);
        }
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_call_that_is_no_longer_polled_keeps_its_claim_only_for_its_timeout() {
    let notes = play((1, 14), &[], |me| async move {
        let state = node(&me).await?.state();
        if me.index() == 1 {
            let client = client_of(&me, 2).await?;
            Writer::Update.increment(&client, "hot").await?;
            let claim = client.lock(CLAIM, Duration::from_secs(1)).await?;
            let mut stuck = pin!(Writer::Transact.increment_slowly(&state, 500));
            let _ = timeout(Duration::from_millis(700), &mut stuck).await;
            claim.release().await?;
            let _ = timeout(Duration::from_millis(200), &mut stuck).await;
            let began = now();
            Writer::Update.increment(&client.within(Duration::from_secs(8)), "hot").await?;
            assert!((4_500..5_500).contains(&(now() - began)), "{} ms", now() - began);
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}
