//! Typed writes that would do harm fail, and write nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::{Error, ErrorKind};
use quorate_dist_state::State;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::over_both_links;
use crate::support::tricky_link::{Trick, tricky};

#[test]
fn an_update_refuses_to_edit_a_nested_struct_with_an_unknown_field() {
    #[derive(Debug, Serialize, Deserialize)]
    struct Seat {
        row: u32,
        price: u32,
    }
    async fn check(state: State) -> anyhow::Result<()> {
        state.set("seats/7", r#"[{"row":1,"price":5,"vip":true}]"#).await?;
        let seats = state.collection::<Vec<Seat>>("seats/");
        let error = seats.update("7", |all| all[0].price += 1).await.unwrap_err();
        assert_eq!((error.kind(), error.key()), (ErrorKind::Rejected, Some("seats/7")));
        for part in ["[0].vip", "#[serde(flatten)]", "IgnoredAny"] {
            assert!(error.to_string().contains(part), "{error}");
        }
        seats.update("7", |all| all.push(Seat { row: 2, price: 3 })).await?;
        let stored = state.get("seats/7").await?.unwrap().value;
        assert_eq!(stored, r#"[{"row":1,"price":5,"vip":true},{"row":2,"price":3}]"#);
        Ok(())
    }
    over_both_links!(&[], check);
}

/// The error that each kind of write gives for `value`.
async fn errors_of_all_writes<T>(state: &State, value: &T) -> Vec<Error>
where
    T: Serialize + DeserializeOwned + Clone + Default + Send + Sync + 'static,
{
    let values = &state.collection::<T>("value/");
    let replace = |old: &mut T| old.clone_from(value);
    let results = [
        values.set("a", value).await,
        values.create("a", value).await,
        values.register("a", value).await,
        values.update_or_default("a", replace).await.map(drop),
        state.transact(async |tx| tx.set(values, "a", value).await).await,
        state.transact(async |tx| tx.create(values, "a", value).await).await,
        state.transact(async |tx| tx.update_or_default(values, "a", replace).await.map(drop)).await,
    ];
    results.into_iter().map(Result::unwrap_err).collect()
}

#[test]
fn every_write_refuses_a_value_that_could_not_be_read_back() {
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct WriteOnly {
        #[serde(skip_serializing, rename = "secret")]
        _secret: u32,
    }
    async fn check(state: State) -> anyhow::Result<()> {
        let ratings = |number: f32| BTreeMap::from([(1, vec![0.5, number])]);
        let deep: Value = serde_json::from_str(&("[".repeat(127) + &"]".repeat(127)))?;
        for (errors, reason) in [
            (errors_of_all_writes(&state, &ratings(f32::NAN)).await, "NaN"),
            (errors_of_all_writes(&state, &ratings(f32::NEG_INFINITY)).await, "infinity"),
            (errors_of_all_writes(&state, &Some(f64::NAN)).await, "NaN"),
            (errors_of_all_writes(&state, &vec![deep]).await, "recursion limit"),
            (errors_of_all_writes(&state, &WriteOnly::default()).await, "missing field `secret`"),
        ] {
            for error in errors {
                assert_eq!((error.kind(), error.key()), (ErrorKind::Rejected, Some("value/a")));
                assert!(error.to_string().contains(reason), "{error}");
            }
        }
        assert!(state.get("value/a").await?.is_none());
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn an_update_does_not_write_after_its_deadline() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        numbers.set("a", &1).await?;
        let slow = tricky(&state, Trick::DelayReadResponses);
        let late = slow.within(Duration::from_millis(400)).collection::<u32>("n/");
        let error = late.update("a", |n| *n += 1).await.unwrap_err();
        assert!(
            error.kind() == ErrorKind::Unavailable && error.to_string().contains("`within`"),
            "{error}"
        );
        assert_eq!(numbers.get("a").await?, Some(1));
        Ok(())
    }
    over_both_links!(&[], check);
}
