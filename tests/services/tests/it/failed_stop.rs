//! How long a primary that can't stop its program keeps the role.

use quorate::config::FailoverRole;
use quorate::errors::FailoverError;
use quorate::internal::{prolong_handover, record_failed_stop};
use quorate::status::FailoverState;
use quorate::{Config, Node};
use quorate_sim::Direction;

use crate::support::scene::{Actor, Notes, at, node_with, note, partition, play};

/// `n1` is the home, and `n0` is the primary only until the failback at about 20 s, in which its stop fails.
async fn fail_to_stop(me: &Actor) -> anyhow::Result<Node> {
    let roles = [FailoverRole::Secondary, FailoverRole::Primary, FailoverRole::Standby];
    let config = Config::builder().enable_failover().failover_role(roles[me.index()]);
    let node = node_with(me, config.option("failover.recovery_wait_time", "10s")).await?;
    at(if me.index() == 0 { 0 } else { 10_000 }).await;
    let failover = node.failover();
    let me = me.clone();
    tokio::spawn(async move {
        let primary = failover.primary().await?;
        note(&me, "begins");
        primary.ends().await;
        prolong_handover(&failover, Some(primary.token())).await;
        record_failed_stop(&failover, primary.token(), true).await?;
        note(&me, "keeps");
        primary.lost().await;
        note(&me, "lost");
        anyhow::Ok(())
    });
    Ok(node)
}

/// The role of `n0` has ended soon after 90 s, and before that of `n1` began.
#[track_caller]
fn assert_kept_until_90_s(notes: &Notes) {
    let [(_, 0), (next, 1)] = notes.all("begins")[..] else { panic!("{notes:?}") };
    assert!(notes.time("keeps") < 30_000, "{notes:?}");
    assert!((90_000..next).contains(&notes.time("lost")) && next < 95_000, "{notes:?}");
}

#[test]
fn a_kept_role_outlasts_the_handover_and_all_orders_but_not_its_lease() {
    let faults = [(90_000, partition(0, Direction::Both, 60_000))];
    let notes = play((1, 100), &faults, |me| async move {
        let failover = fail_to_stop(&me).await?.failover();
        at(80_000).await;
        let status = failover.status().await?;
        assert_eq!(status.is_primary, me.index() == 0);
        assert!(status.reason.starts_with("n0 keeps the role"), "{status:?}");
        assert_eq!(status.state, FailoverState::FailedOver, "no failback is under way");
        let refused = failover.switch_over(None).await;
        assert!(matches!(refused, Err(FailoverError::NotStopped { .. })), "{refused:?}");
        at(93_000).await;
        assert!(me.index() != 0 || !failover.last_status().await?.is_primary);
        Ok(())
    });
    assert_kept_until_90_s(&notes);
}

#[test]
fn a_node_that_stops_no_longer_renews_a_kept_role() {
    let notes = play((1, 100), &[], |me| async move {
        let node = fail_to_stop(&me).await?;
        at(90_000).await;
        if me.index() == 0 {
            node.failover().stop().await;
        }
        Ok(())
    });
    assert_kept_until_90_s(&notes);
}
