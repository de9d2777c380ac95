//! The rows for the calls on many keys.
#![allow(clippy::unwrap_used, reason = "a failed trial reports its row and its mishap")]

use quorate_dist_state::RowChange;

use super::rows::{Row, call, rows};

pub(super) fn table() -> Vec<Row> {
    rows! { t:
        "State::get_many" => {
            t.filled().await;
            assert_eq!(call!(t, t.state.get_many([t.key()])).remove(0).unwrap().value, "7");
        },
        "State::delete_prefix" => {
            t.filled().await;
            call!(t, t.state.delete_prefix(t.key()));
            assert_eq!(t.writes().await, 0);
        },
        "Collection::get_many" => {
            let numbers = t.filled().await;
            assert_eq!(call!(t, numbers.get_many(["", "/absent"].iter().map(|key| key.trim()))), [Some(7), None]);
        },
        "Collection::count" => {
            let numbers = t.filled().await;
            assert_eq!(call!(t, numbers.count()), 1);
        },
        "Collection::clear" => {
            let numbers = t.filled().await;
            t.node.state().set(format!("{}part/1", t.key()), "1").await.unwrap();
            call!(t, numbers.sub("part").clear());
            assert_eq!(numbers.count().await.unwrap(), 1);
        },
        "Scan::page" => {
            let numbers = t.filled().await;
            assert_eq!(call!(t, numbers.scan().reverse().page(1)).rows[0].value, 7);
        },
        "RowStream::next" => {
            let mut rows = t.filled().await.scan().stream();
            let first = match t.attempt(rows.next()).await {
                Some(Some(Ok(row))) => row,
                _ => rows.next().await.unwrap().unwrap(),
            };
            assert!(first.value == 7 && rows.next().await.is_none());
        },
        "RowChanges::next" => {
            let mut changes = t.numbers().changes(None);
            let (_, first) = match t.attempt(changes.next()).await {
                Some(Some(Ok(first))) => first,
                _ => changes.next().await.unwrap().unwrap(),
            };
            assert_eq!(first, RowChange::Checkpoint);
            t.write_soon();
            for number in 0..4 {
                let (_, change) = changes.next().await.unwrap().unwrap();
                assert_eq!(change, RowChange::Set { key: format!("/{number}"), value: 0 });
            }
        },
    }
}
