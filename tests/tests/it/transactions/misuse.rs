//! A transaction that is too large or misused names the fix and writes nothing, even if its closure ignores the error.

use std::time::Duration;

use quorate::{Error, State, Tx};
use quorate_core::ConsistencyLevel;

use super::assert_rejected;

pub(super) async fn check(state: &State, other: &State) -> anyhow::Result<()> {
    calls_that_bypass_the_transaction_are_rejected(state).await;
    collections_with_other_promises_are_rejected(state, other).await?;
    the_limits_are_exact(state).await?;

    let numbers = state.collection::<u32>("misuse/");
    let leaked = state.transact(async |tx| Ok::<_, Error>(tx)).await?;
    assert_rejected(leaked.set(&numbers, "a", &1).await, "await all its calls inside the closure");
    assert_rejected(leaked.get(&numbers, "a").await, "await all its calls inside the closure");
    assert_eq!(numbers.list().await?, [].into());
    Ok(())
}

/// Writes a key, and then makes a `mistake` and ignores its result.
async fn ignoring<T>(state: &State, mistake: impl AsyncFn(&Tx) -> T) -> Result<(), Error> {
    let numbers = state.collection::<u32>("misuse/");
    let ended = state.transact(async |tx| {
        tx.set(&numbers, "before", &1).await?;
        mistake(&tx).await;
        Ok(())
    });
    ended.await
}

async fn calls_that_bypass_the_transaction_are_rejected(state: &State) {
    let numbers = state.collection::<u32>("misuse/");
    for call in ["get", "list", "set", "create", "delete", "ttl", "update"] {
        let direct = ignoring(state, async |_| match call {
            "get" => numbers.get("a").await.is_ok(),
            "list" => numbers.list().await.is_ok(),
            "set" => numbers.set("a", &1).await.is_ok(),
            "create" => numbers.create("a", &1).await.is_ok(),
            "ttl" => numbers.ttl("a").await.is_ok(),
            "delete" => numbers.delete("a").await.is_ok(),
            _ => numbers.update_or_default("a", |_| ()).await.is_ok(),
        });
        assert_rejected(direct.await, "go through `tx`");
    }
    let nested =
        ignoring(state, async |_| state.transact(async |tx| tx.set(&numbers, "a", &1).await).await);
    assert_rejected(nested.await, "pass `&tx`");
}

async fn collections_with_other_promises_are_rejected(
    state: &State,
    other: &State,
) -> anyhow::Result<()> {
    let write = async |transaction: &State, collection: &State| {
        let numbers = collection.collection::<u32>("misuse/");
        ignoring(transaction, async |tx| tx.set(&numbers, "a", &1).await).await
    };
    assert_rejected(write(state, other).await, "create it from the state");
    let strong = state.at_level(ConsistencyLevel::Strong);
    assert_rejected(write(state, &strong).await, "`at_level`");

    let first = state.lock("misuse", Duration::from_secs(600)).await?;
    let earlier = first.state();
    assert_rejected(write(state, &earlier).await, "that lock's `state()`");
    first.release().await?;
    let second = state.lock("misuse", Duration::from_secs(600)).await?;
    assert_rejected(write(&second.state(), &earlier).await, "that lock's `state()`");
    Ok(())
}

async fn the_limits_are_exact(state: &State) -> anyhow::Result<()> {
    let texts = state.collection::<String>("");
    let use_keys = async |reads: u32, writes: u32, value: String| {
        let ended = state.transact(async |tx| {
            for key in 0..reads {
                tx.get(&texts, &format!("wide/{key}")).await?;
            }
            for key in 0..writes {
                tx.set(&texts, &format!("wide/{key}"), &value).await?;
            }
            Ok(())
        });
        ended.await
    };
    // With its key and its quotes, this value has 1 MiB.
    let large = "x".repeat((1 << 20) - 8);
    assert_rejected(use_keys(129, 0, String::new()).await, "split it");
    assert_rejected(use_keys(65, 64, String::new()).await, "split it");
    assert_rejected(use_keys(1, 2, large.clone()).await, "split it");
    assert_eq!(texts.get("wide/0").await?, None);
    use_keys(128, 0, String::new()).await?;
    use_keys(64, 64, String::new()).await?;
    use_keys(0, 2, large).await?;

    for (key, advice) in
        [("k".repeat(5_000), "is too large"), ("\0quorate/jobs".to_owned(), "reserved")]
    {
        assert_rejected(ignoring(state, async |tx| tx.get(&texts, &key).await).await, advice);
    }
    Ok(())
}
