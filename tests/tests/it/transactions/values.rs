//! What the calls of a transaction read and write.

use anyhow::Context as _;
use quorate::{Error, ErrorKind, State};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{assert_rejected, kind};

pub(super) async fn check(state: &State) -> anyhow::Result<()> {
    reads_see_earlier_writes_which_share_a_revision(state).await?;
    an_error_aborts_and_is_returned_unchanged(state).await?;
    a_handled_error_leaves_its_key_alone(state).await?;
    concurrent_updates_of_one_key_both_count(state).await?;
    updates_are_strict_about_unknown_fields(state).await
}

async fn reads_see_earlier_writes_which_share_a_revision(state: &State) -> anyhow::Result<()> {
    let numbers = state.collection::<u32>("own/");
    numbers.set("old", &1).await?;
    let committed = state.transact(async |tx| {
        tx.create(&numbers, "a", &1).await?;
        assert_eq!(tx.update(&numbers, "a", |n| *n += 1).await?, 2);
        assert_eq!(tx.update_or_default(&numbers, "b", |n| *n += 5).await?, 5);
        tx.set(&numbers, "c", &7).await?;
        assert!(tx.delete(&numbers, "old").await?);
        assert!(!tx.delete(&numbers, "old").await?);
        assert_eq!(state.get("own/a").await?, None, "writes are buffered");
        tx.get(&numbers, "c").await
    });
    assert_eq!(committed.await?, Some(7));
    assert_eq!(json!(numbers.list().await?), json!({ "a": 2, "b": 5, "c": 7 }));
    let first = state.get("own/a").await?.context("a")?;
    assert_eq!(state.get("own/c").await?.context("c")?.mod_revision, first.mod_revision);
    Ok(())
}

async fn an_error_aborts_and_is_returned_unchanged(state: &State) -> anyhow::Result<()> {
    let numbers = state.collection::<u32>("aborted/");
    let aborted = state.transact(async |tx| {
        tx.set(&numbers, "a", &1).await?;
        Err::<(), _>(Error::new(ErrorKind::Contended, "my own"))
    });
    assert!(aborted.await.is_err_and(|error| error.to_string().ends_with("my own")));
    assert_eq!(numbers.get("a").await?, None);
    Ok(())
}

async fn a_handled_error_leaves_its_key_alone(state: &State) -> anyhow::Result<()> {
    let numbers = state.collection::<f64>("handled/");
    numbers.set("a", &1.5).await?;
    state.set("handled/text", r#""x""#).await?;
    let committed = state.transact(async |tx| {
        let missing = tx.update(&numbers, "b", |_| ()).await.expect_err("it is missing");
        assert_eq!((missing.kind(), missing.key()), (ErrorKind::NotFound, Some("handled/b")));
        assert_eq!(kind(tx.create(&numbers, "a", &2.0).await), Some(ErrorKind::AlreadyExists));
        assert_eq!(kind(tx.get(&numbers, "text").await), Some(ErrorKind::Decode));
        assert_rejected(tx.set(&numbers, "a", &f64::NAN).await, "NaN");
        assert_rejected(tx.update(&numbers, "a", |n| *n = f64::NAN).await, "NaN");
        tx.set(&numbers, "text", &2.5).await
    });
    committed.await?;
    assert_eq!(json!(numbers.list().await?), json!({ "a": 1.5, "text": 2.5 }));
    Ok(())
}

async fn concurrent_updates_of_one_key_both_count(state: &State) -> anyhow::Result<()> {
    let numbers = state.collection::<u32>("joined/");
    let committed = state.transact(async |tx| {
        let add = || tx.update_or_default(&numbers, "a", |n| *n += 1);
        tokio::try_join!(add(), add())
    });
    committed.await?;
    assert_eq!(numbers.get("a").await?, Some(2));
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct User {
    age: u32,
    home: Address,
}

#[derive(Serialize, Deserialize)]
struct Address {
    floor: u32,
}

async fn updates_are_strict_about_unknown_fields(state: &State) -> anyhow::Result<()> {
    let stored = state.collection::<Value>("user/");
    let users = state.collection::<User>("user/");
    let aged = |age: u32| json!({ "age": age, "vip": true, "home": { "floor": 1, "bell": 4 } });
    stored.set("a", &aged(30)).await?;
    let user = state.transact(async |tx| tx.update(&users, "a", |it| it.age += 1).await).await?;
    let moved = state.transact(async |tx| tx.update(&users, "a", |it| it.home.floor = 2).await);
    assert_rejected(moved.await, "bell");
    assert_eq!(stored.get("a").await?, Some(aged(31)));

    state.transact(async |tx| tx.set(&users, "a", &user).await).await?;
    assert_eq!(stored.get("a").await?, Some(json!({ "age": 31, "home": { "floor": 1 } })));
    Ok(())
}
