//! Keys expire on time, whatever happens to the cluster or its clocks.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::status::Problem;
use quorate_core::millis;
use quorate_dist_state::{Event, State};
use quorate_sim::{Direction, Fault};
use tokio::time::sleep;

use super::{assert_found, over_both_links};
use crate::support::scene::{
    WRONG_CLOCKS, at, correct_wall_clock, crash, nanos, node, note, now, partition, play,
    play_variant, seat, wall_clock,
};

/// An election loses the delay of one message, and each call takes a few.
const TOLERANCE_MS: u64 = 100;

/// The first one passes during an outage, if there is one.
const DEADLINES_MS: [u64; 2] = [25_000, 900_000];

/// All processes keep checking the deadlines of two keys for a minute. Returns whether a clock was far off.
fn deadlines_hold(variant: u64, seed: u64, faults: &[(u64, Fault)]) -> bool {
    let notes = play_variant(variant, (seed, 62), faults, |me| async move {
        let state = node(&me).await?.state();
        if me.index() == 0 && now() < 3_000 {
            for deadline in DEADLINES_MS {
                let ttl = Duration::from_millis(deadline - now());
                state.set_with_ttl(deadline.to_string(), "", ttl).await?;
            }
        }
        at(3_000).await;
        while now() < 60_000 {
            for deadline in DEADLINES_MS {
                let began = now();
                let Ok(left) = state.ttl(deadline.to_string()).await else { continue };
                let earliest = left.map_or(0, |left| began + millis(left));
                let latest = now() + left.map_or(0, millis);
                let is_right =
                    earliest <= deadline + TOLERANCE_MS && deadline <= latest + TOLERANCE_MS;
                assert!(is_right, "{deadline} has moved to {earliest}..{latest}");
                note(&me, "checked");
            }
            if wall_clock().abs_diff(correct_wall_clock()) > 20_000 {
                note(&me, "wrong clock");
            }
            sleep(Duration::from_millis(500)).await;
        }
        Ok(())
    });
    assert!(notes.all("checked").iter().any(|(at, _)| *at > 55_000));
    !notes.all("wrong clock").is_empty()
}

/// Runs `faults` with correct clocks, and with wrong ones.
fn needs_no_wall_clock(faults: &[(u64, Fault)]) {
    deadlines_hold(0, 1, faults);
    let with_wrong_clock = (1..=4).filter(|seed| deadlines_hold(WRONG_CLOCKS, *seed, faults));
    assert!(with_wrong_clock.count() > 0);
}

#[test]
fn an_election_does_not_move_a_deadline() {
    needs_no_wall_clock(&[(9_000, crash(0, 20_000))]);
}

#[test]
fn a_rolling_restart_does_not_move_a_deadline() {
    let restart = |index| Fault::Restart { target: seat(index), down: nanos(500) };
    needs_no_wall_clock(&[(5_000, restart(1)), (7_000, restart(2)), (9_000, restart(0))]);
    needs_no_wall_clock(&[(5_000, crash(1, 500)), (7_000, crash(2, 500)), (9_000, crash(0, 500))]);
}

#[test]
fn a_lost_quorum_does_not_move_a_deadline() {
    needs_no_wall_clock(&[0, 1].map(|index| (9_000, partition(index, Direction::Both, 30_000))));
}

/// The leader writes just after the followers have stopped, so they get the entry half a minute late.
#[test]
fn an_entry_that_arrives_late_does_not_move_its_deadline() {
    let pause = |index| (9_000, Fault::Pause { target: seat(index), lasting: nanos(30_000) });
    let notes = play((1, 45), &[pause(1), pause(2), (10_000, crash(0, 34_000))], |me| async move {
        let state = node(&me).await?.state();
        if me.index() == 0 && now() < 3_000 {
            at(9_001).await;
            let code = state.transaction().set_with_ttl("code", "", Duration::from_secs(20));
            assert!(code.set("issued", "").commit().await.is_err());
        } else if me.index() == 1 && now() < 3_000 {
            at(42_000).await;
            assert!(state.get("issued").await?.is_some());
            assert_eq!(state.ttl("code").await?, None);
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

#[test]
fn the_time_in_which_all_nodes_are_down_counts() {
    deadlines_hold(0, 1, &[0, 1, 2].map(|index| (9_000, crash(index, 30_000))));
}

#[test]
fn a_second_crash_during_a_restart_neither_loses_nor_doubles_the_downtime() {
    for again in (39_200..40_400).step_by(150) {
        let all = |at, down| [0, 1, 2].map(|index| (at, crash(index, down)));
        deadlines_hold(0, 1, &[all(9_000, 30_000), all(again, 5_000)].concat());
    }
}

#[test]
fn no_default_read_sees_a_key_between_its_deadline_and_the_next_sweep() {
    // The leader serves lease reads on the caller's thread, and the others forward them.
    for reader in 0..2 {
        let notes = play((1, 10), &[], move |me| async move {
            let state = node(&me).await?.state();
            if me.index() != reader || now() > 3_000 {
                return Ok(());
            }
            let ttl = Duration::from_millis(10);
            for read in ["get", "lease", "list", "ttl"].repeat(5) {
                state.get_by_lease("warm").await?;
                state.set_with_ttl("k", "", ttl).await?;
                sleep(ttl).await;
                let is_seen = match read {
                    "get" => state.get("k").await?.is_some(),
                    "lease" => state.get_by_lease("k").await?.is_some(),
                    "list" => !state.list("k").await?.items.is_empty(),
                    _ => state.ttl("k").await?.is_some(),
                };
                assert!(!is_seen, "{read}");
            }
            note(&me, "done");
            Ok(())
        });
        notes.time("done");
    }
}

#[test]
fn a_read_of_an_overdue_key_is_found() {
    assert_found(
        "read-sees-overdue-key",
        no_default_read_sees_a_key_between_its_deadline_and_the_next_sweep,
    );
}

#[test]
fn a_touched_key_survives_its_old_deadline_and_a_watch_sees_it_expire_on_time() {
    async fn check(state: State) -> anyhow::Result<()> {
        let logins = state.collection::<u32>("login/").with_ttl(Duration::from_secs(4));
        logins.set("7", &1).await?;
        at(5_000).await;
        logins.touch("7").await?;
        let mut events = logins.watch();
        assert_eq!(
            events.next().await.transpose()?,
            Some(Event::Reset([("7".to_owned(), 1)].into()))
        );
        assert_eq!(events.next().await.transpose()?, Some(Event::Delete("7".to_owned())));
        assert!((9_000..9_000 + TOLERANCE_MS).contains(&now()), "{}", now());
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_touch_takes_as_long_as_a_read_and_a_write() {
    async fn check(state: State) -> anyhow::Result<()> {
        let logins = state.collection::<u32>("login/").with_ttl(Duration::from_secs(60));
        logins.set("7", &0).await?;
        logins.touch("7").await?;
        let [mut touches, mut reads, mut writes] = [0; 3];
        for _ in 0..20 {
            touches += time_of(logins.touch("7")).await?;
            reads += time_of(logins.get("7")).await?;
            writes += time_of(logins.set("7", &0)).await?;
        }
        assert!(touches < writes + reads * 3 / 2, "{touches}, {reads} and {writes} ms");
        Ok(())
    }
    async fn time_of<T>(
        call: impl Future<Output = Result<T, quorate::Error>>,
    ) -> anyhow::Result<u64> {
        sleep(Duration::from_millis(300)).await;
        let began = now();
        call.await?;
        Ok(now() - began)
    }
    over_both_links!(&[], check);
}

#[test]
fn concurrent_touches_share_their_commits_and_undo_no_update() {
    async fn check(state: State) -> anyhow::Result<()> {
        let logins = state.collection::<u32>("login/").with_ttl(Duration::from_secs(60));
        logins.set("7", &0).await?;
        let began = now();
        futures_util::future::try_join_all((0..200).map(|_| logins.touch("7"))).await?;
        assert!(now() - began < 300, "{} ms", now() - began);

        for count in 1..=5 {
            tokio::try_join!(logins.set("7", &count), logins.touch("7"))?;
            assert_eq!(logins.get("7").await?, Some(count));
        }
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn of_concurrent_updates_only_the_one_that_creates_the_key_starts_its_ttl() {
    async fn check(state: State) -> anyhow::Result<()> {
        let lasting = state.collection::<u32>("count/");
        let expiring = lasting.clone().with_ttl(Duration::from_secs(60));
        for (key, first, second) in [("a", &lasting, &expiring), ("b", &expiring, &lasting)] {
            let (count, _) = tokio::try_join!(
                first.update_or_default(key, |count| *count += 1),
                second.update_or_default(key, |count| *count += 1),
            )?;
            assert_eq!(count, 1, "the first update creates the key");
        }
        assert_eq!(lasting.ttl("a").await?, None);
        assert!(lasting.ttl("b").await?.is_some());
        Ok(())
    }
    over_both_links!(&[], check);
}

/// The key expires at every point of the update.
#[test]
fn an_update_that_races_the_deadline_never_leaves_a_permanent_key() {
    async fn check(state: State) -> anyhow::Result<()> {
        let counts = &state.collection::<u32>("count/").with_ttl(Duration::from_secs(60));
        let add = |count: &mut u32| *count += 1;
        let mut outcomes = BTreeSet::new();
        for millis in 1..50 {
            for in_transaction in [false, true] {
                counts.clone().with_ttl(Duration::from_millis(millis)).set("7", &1).await?;
                let count = if in_transaction {
                    state.transact(async |tx| tx.update_or_default(counts, "7", add).await).await?
                } else {
                    counts.update_or_default("7", add).await?
                };
                sleep(Duration::from_millis(100)).await;
                let is_new = count == 1;
                assert_eq!(counts.get("7").await?.is_some(), is_new, "{millis}");
                assert_eq!(counts.ttl("7").await?.is_some(), is_new, "{millis}");
                outcomes.insert((in_transaction, is_new));
            }
        }
        assert_eq!(outcomes.len(), 4);
        Ok(())
    }
    over_both_links!(&[], check);
}

/// The sale keeps the value, and lands at every point of the touch.
#[test]
fn a_touch_that_races_the_sale_leaves_the_key_permanent() {
    async fn check(state: State) -> anyhow::Result<()> {
        let seats = state.collection::<u32>("seat/");
        let holds = seats.clone().with_ttl(Duration::from_secs(60));
        for step in 0..60_u64 {
            holds.set("7", &1).await?;
            let touch = async {
                sleep(Duration::from_millis(step / 2)).await;
                holds.touch("7").await
            };
            let sale = async {
                sleep(Duration::from_millis(15)).await;
                if step % 2 == 0 { seats.set("7", &1).await } else { seats.persist("7").await }
            };
            tokio::try_join!(touch, sale)?;
            assert_eq!((seats.get("7").await?, seats.ttl("7").await?), (Some(1), None), "{step}");
        }
        Ok(())
    }
    over_both_links!(&[], check);
}

/// The key expires at every point of the touch.
#[test]
fn a_touch_that_returns_ok_has_kept_the_key() {
    async fn check(state: State) -> anyhow::Result<()> {
        let holds = state.collection::<u32>("seat/").with_ttl(Duration::from_secs(60));
        let mut outcomes = BTreeSet::new();
        for millis in 1..50 {
            holds.clone().with_ttl(Duration::from_millis(millis)).set("7", &1).await?;
            let is_ok = holds.touch("7").await.is_ok();
            assert_eq!(holds.get("7").await?.is_some(), is_ok, "{millis}");
            outcomes.insert(is_ok);
        }
        assert_eq!(outcomes.len(), 2);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_listing_does_not_chase_a_steady_stream_of_deadlines() {
    async fn check(state: State) -> anyhow::Result<()> {
        let set = |ms| state.set_with_ttl(format!("k/{ms}"), "", Duration::from_millis(ms));
        futures_util::future::try_join_all((500..1_400).map(set)).await?;
        sleep(Duration::from_millis(550)).await;
        assert!((600..900).contains(&state.list("k/").await?.items.len()));
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_key_that_is_overdue_for_five_minutes_shows_in_the_health_summary() {
    let notes =
        play((1, 340), &[(3_000, partition(2, Direction::Both, 310_000))], |me| async move {
            let node = node(&me).await?;
            if me.index() == 2 && now() < 3_000 {
                node.state().set_with_ttl("k", "", Duration::from_secs(3)).await?;
                for (time, is_expected) in [(300_000, false), (310_000, true), (335_000, false)] {
                    at(time).await;
                    let problems = node.cluster().verdict().await.problems;
                    let is_shown = problems.iter().any(|it| it.code == Problem::ExpiryBehind);
                    assert_eq!(is_shown, is_expected, "at {time}: {problems:?}");
                }
                note(&me, "done");
            }
            Ok(())
        });
    notes.time("done");
}
