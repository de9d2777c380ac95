//! The remaining time of a lock.

use std::time::Duration;

use quorate::internal::request;
use quorate::parts::{Found, LockService, Query, ReadLevel};
use quorate_kv::{Answer, Request};

use crate::support::scene::{FOREVER, at, node, note, play};

#[test]
fn it_counts_down_on_every_node_while_nothing_is_written() {
    let notes = play((1, 15), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() == 0 {
            LockService::try_lock(&node.state(), "l", "owner", Duration::from_secs(30)).await?;
        }
        at(9_000).await;
        for level in [ReadLevel::Local, ReadLevel::Linearizable] {
            let query = Query::Locks { prefix: "l".into(), after: None };
            let answer = request(&node, Request::Read { query, level }, FOREVER).await;
            let Answer::Found { found: Found::Locks { locks, .. }, .. } = answer else {
                panic!("{answer:?}")
            };
            assert!(locks[0].expires_in_ms.abs_diff(23_000) < 1_500, "{locks:?}");
        }
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
}
