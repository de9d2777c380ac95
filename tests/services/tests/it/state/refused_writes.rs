//! Typed writes that would do harm fail, and write nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::ErrorKind;
use quorate_dist_state::running::{Link, State};
use serde::{Deserialize, Serialize};

use super::over_both_links;
use crate::support::tricky_link::{Trick, Tricky};

#[test]
fn only_a_strict_collection_refuses_to_edit_a_nested_struct_with_an_unknown_field() {
    #[derive(Debug, Serialize, Deserialize)]
    struct Seat {
        row: u32,
        price: u32,
    }
    async fn check(state: State<impl Link>) -> anyhow::Result<()> {
        state.set("seats/7", r#"[{"row":1,"price":5,"vip":true}]"#).await?;
        let seats = state.collection::<Vec<Seat>>("seats/");
        let strict = seats.clone().strict();
        let error = strict.clone().update("7", |all| all[0].price += 1).await.unwrap_err();
        assert_eq!((error.kind(), error.key()), (ErrorKind::Rejected, Some("seats/7")));
        for part in ["[0].vip", "#[serde(flatten)]", "IgnoredAny"] {
            assert!(error.to_string().contains(part), "{error}");
        }
        strict.update("7", |all| all.push(Seat { row: 2, price: 3 })).await?;
        seats.update("7", |all| all[0].price += 1).await?;
        let stored = state.get("seats/7").await?.unwrap().value;
        assert_eq!(stored, r#"[{"row":1,"price":6,"vip":true},{"row":2,"price":3}]"#);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_number_that_json_lacks_is_refused_unless_the_value_stays_readable() {
    #[derive(Serialize, Deserialize)]
    struct WriteOnly {
        note: Option<u32>,
        #[serde(skip_serializing)]
        _secret: u32,
    }
    async fn check(state: State<impl Link>) -> anyhow::Result<()> {
        let ratings = state.collection::<BTreeMap<u32, Vec<f32>>>("rating/");
        for number in [f32::NAN, f32::NEG_INFINITY] {
            let value = BTreeMap::from([(1, vec![0.5, number])]);
            for result in [
                ratings.set("a", &value).await,
                ratings.create("a", &value).await,
                ratings.register("a", &value).await,
                ratings.update_or_default("a", |it| it.clone_from(&value)).await.map(drop),
            ] {
                let error = result.unwrap_err();
                assert!(error.kind() == ErrorKind::Rejected && error.to_string().contains("NaN"));
            }
        }
        assert!(ratings.list().await?.is_empty());
        state.collection("optional/").set("a", &Some(f64::NAN)).await?;
        state.collection("export/").set("a", &WriteOnly { note: None, _secret: 1 }).await?;
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn an_update_does_not_write_after_its_deadline() {
    async fn check(state: State<impl Link>) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        numbers.set("a", &1).await?;
        let slow = State::over(Tricky::new(state.link().clone(), Trick::DelayReadResponses));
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
