//! `check_link` accepts the node and the client, and finds planted defects.

use std::time::Duration;

use quorate::State;
use quorate::parts::check_link;

use super::flawed_link::{Defect, Flawed};
use crate::support::bare_link::Bare;
use crate::support::scene::{client_of, node, note, now, play};

#[test]
fn the_node_and_the_client_pass() {
    let notes = play((1, 60), &[], |me| async move {
        let node = node(&me).await?;
        match me.index() {
            0 => assert_eq!(
                check_link(&*client_of(&me, 1).await?, &*client_of(&me, 2).await?, "client").await,
                Ok(())
            ),
            1 => assert_eq!(check_link(&node.state(), &node.state(), "node").await, Ok(())),
            _ => return Ok(()),
        }
        note(&me, "passed");
        Ok(())
    });
    assert_eq!(notes.all("passed").len(), 2);
}

#[test]
fn a_link_with_only_the_required_methods_passes() {
    let notes = play((1, 60), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() == 0 && now() < 5_000 {
            let terse = Flawed::state(&node.state(), Defect::FailuresAreNotExplained);
            let terse = terse.wrap_link(Flawed::new(&terse, Defect::TtlsAreRefused));
            let bare = || State::over(Bare::new(&terse, Duration::ZERO));
            assert_eq!(check_link(&bare(), &bare(), "bare").await, Ok(()));
            note(&me, "passed");
        }
        Ok(())
    });
    assert_eq!(notes.all("passed").len(), 1);
}

/// A defect for each promise in the documentation of `Link`, and words of the rule that must find it.
const RULES: &[(Defect, &str)] = &[
    (Defect::StaleReads, "must"),
    (Defect::SwapOverwrites, "racing compare-and-swaps"),
    (Defect::NoSessions, "a retry in a session"),
    (Defect::NoFence, "under a lost lock"),
    (Defect::WatchesBeginNow, "watch must"),
    (Defect::StaleRevisionsMatch, "as a `Store` does"),
    (Defect::WatchesRepeatTransactions, "a resumed watch"),
    (Defect::DeletesNeverReturn, "does not return"),
    (Defect::ReadsReportNoRevision, "the revision of the state"),
    (Defect::DroppedWaitsKeepTheirPlace, "must give its place back"),
    (Defect::LockWaitsIgnoreTheDeadline, "by its deadline"),
    (Defect::LevelsAreIgnored, "must reach its level"),
    (Defect::LocksLastTenSeconds, "the TTL of its call"),
    (Defect::WritesIgnoreTheDeadline, "a write must end by its deadline"),
    (Defect::ReadsIgnoreTheDeadline, "a read must end by its deadline"),
    (Defect::QuorumBecomesEventual, "must reach its level"),
    (Defect::WritesAreSentTwice, "`version`"),
    (Defect::LeaseReadsAreLocal, "its level Lease"),
    (Defect::BoundedReadsAreLocal, "its level Bounded"),
    (Defect::SessionReadsAreLocal, "its level Session"),
    (Defect::DirtyReadsAreLocal, "its level Dirty"),
    (Defect::GetsReportALaterRevision, "the revision of the state"),
    (Defect::RangesIgnoreTheirLimit, "pages of keys"),
    (Defect::TicketsAlwaysHold, "a query for a ticket"),
    (Defect::SessionsLastAnHour, "a session must get the TTL"),
    (Defect::SessionKeysArePermanent, "the key of a session"),
    (Defect::OwnersAreIgnored, "the owner of its call"),
    (Defect::CallNumbersAreIgnored, "independently"),
    (Defect::LocksBeginLater, "`TakenLock::since`"),
    (Defect::LockCallsNeverWait, "must wait"),
    (Defect::AcknowledgementsAreDropped, "must forget the numbers"),
    (Defect::ShortSessionsLastAnHour, "its keys must expire"),
    (Defect::ValuesAreTruncated, "must see every write"),
    (Defect::WatchesIgnoreThePrefix, "under its prefix"),
    (Defect::ChangedNeverNotices, "change"),
    (Defect::ChangedIgnoresTheDeadline, "`changed` returns after its `wait`"),
    (Defect::UnknownBecomesFailed, "must end as unknown"),
    (Defect::TtlsAreIgnored, "`ttl` must return"),
    (Defect::KeysExpireLate, "after its deadline"),
    (Defect::UpdatesRestartTheTtl, "must keep the deadline"),
    (Defect::GapsAreSwallowed, "must report a gap"),
    (Defect::WritesHaveNoTimeout, "a write must end by its deadline"),
    (Defect::ReadsHaveNoTimeout, "a read must end by its deadline"),
];

#[test]
fn each_planted_defect_is_named() {
    let notes = play((2, 200), &[], |me| async move {
        let _node = node(&me).await?;
        if me.index() > 0 || now() > 5_000 {
            return Ok(());
        }
        let clients = [client_of(&me, 1).await?, client_of(&me, 2).await?];
        let mut checks = Vec::new();
        for (defect, rule) in RULES.iter().copied() {
            let [one, other] = clients.each_ref().map(|client| Flawed::state(client, defect));
            let check = async move { check_link(&one, &other, &format!("{defect:?}")).await };
            checks.push((defect, rule, tokio::spawn(check)));
        }
        let mut wrong = Vec::new();
        for (defect, rule, check) in checks {
            let found = check.await?.err();
            if !found.as_ref().is_some_and(|found| found.contains(rule)) {
                wrong.push((defect, found));
            }
        }
        assert_eq!(wrong, []);
        note(&me, "named");
        Ok(())
    });
    assert_eq!(notes.all("named").len(), 1);
}

#[test]
fn a_slow_link_that_passes_its_deadlines_on_is_accepted() {
    let notes = play((1, 120), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() == 0 && now() < 5_000 {
            let state = Flawed::state(&node.state(), Defect::Latency);
            assert_eq!(check_link(&state, &state, "slow").await, Ok(()));
            note(&me, "accepted");
        }
        Ok(())
    });
    notes.time("accepted");
}
