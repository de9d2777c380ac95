//! The rows for typed transactions. A call of `Tx` is dropped inside the closure, which then goes on to commit.
#![allow(clippy::unwrap_used, reason = "a failed trial reports its row and its mishap")]

use quorate_dist_state::{Error, ErrorKind};

use super::Mishap;
use super::rows::{Row, TTL, call, rows};

/// Makes one call of `$tx` with the mishap, after a write that forces a check of the reads. The key had the value 7, and
/// must end up as `$changed`, or unchanged if the call did not return.
macro_rules! in_transaction {
    ($t:ident, |$tx:ident, $numbers:ident| $call:expr, $changed:expr) => {{
        let $numbers = $t.numbers();
        let ended = $t.state.transact(async |$tx| {
            $tx.get(&$numbers, "/first").await?;
            $t.filled().await;
            let has_returned = $t.attempt($call).await.is_some();
            assert_eq!(
                $tx.get(&$numbers, "").await?,
                if has_returned { $changed } else { Some(7) }
            );
            Ok::<_, Error>(has_returned)
        });
        let has_returned = ended.await.unwrap_or_else(|error| {
            // The lost response to a read has ended the closure.
            assert!(
                matches!($t.mishap, Mishap::ResponseLost(_))
                    && error.kind() == ErrorKind::Unavailable
            );
            $t.has_struck.store(true, std::sync::atomic::Ordering::Relaxed);
            false
        });
        assert_eq!($numbers.get("").await.unwrap(), if has_returned { $changed } else { Some(7) });
    }};
}

pub(super) fn table() -> Vec<Row> {
    rows! { t:
        "State::transact" => {
            let numbers = t.filled().await;
            let moved = call!(t, t.state.transact(async |tx| {
                tx.update(&numbers, "", |number| *number -= 1).await?;
                tx.update_or_default(&numbers, "/moved", |number| *number += 1).await
            }));
            t.took_effect(moved);
            assert_eq!(numbers.list().await.unwrap().into_values().collect::<Vec<_>>(), [7 - moved, moved]);
        },
        "Collection::touch" => {
            t.node.state().set_with_ttl(t.key(), "7", TTL / 2).await.unwrap();
            call!(t, t.numbers().with_ttl(TTL).touch(""));
            t.took_effect(t.writes().await - 1);
        },
        "Collection::persist" => {
            t.node.state().set_with_ttl(t.key(), "7", TTL).await.unwrap();
            call!(t, t.numbers().persist(""));
            t.took_effect(t.writes().await - 1);
        },
        "Tx::get" => in_transaction!(t, |tx, numbers| tx.get(&numbers, ""), Some(7)),
        "Tx::get_many" => in_transaction!(t, |tx, numbers| tx.get_many(&numbers, ["", "/other"]), Some(7)),
        "Tx::ttl" => in_transaction!(t, |tx, numbers| tx.ttl(&numbers, ""), Some(7)),
        "Tx::set" => in_transaction!(t, |tx, numbers| tx.set(&numbers, "", &1), Some(1)),
        "Tx::create" => in_transaction!(t, |tx, numbers| tx.create(&numbers, "", &1), Some(7)),
        "Tx::delete" => in_transaction!(t, |tx, numbers| tx.delete(&numbers, ""), None),
        "Tx::persist" => in_transaction!(t, |tx, numbers| tx.persist(&numbers, ""), Some(7)),
        "Tx::update" => in_transaction!(t, |tx, numbers| tx.update(&numbers, "", |n| *n += 1), Some(8)),
        "Tx::update_or_default" => {
            in_transaction!(t, |tx, numbers| tx.update_or_default(&numbers, "", |n| *n += 1), Some(8));
        },
    }
}
