//! Closures that borrow, in `tokio::spawn` and in axum handlers, with several types of errors.

use axum::extract::{self, Path};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, post};
use quorate::{Collection, Error, State, Tx};

#[derive(Debug)]
enum BankError {
    Overdrawn,
    State(Error),
}

impl From<Error> for BankError {
    fn from(error: Error) -> Self {
        Self::State(error)
    }
}

impl IntoResponse for BankError {
    fn into_response(self) -> Response {
        match self {
            Self::Overdrawn => StatusCode::PAYMENT_REQUIRED.into_response(),
            Self::State(error) => error.into_response(),
        }
    }
}

type Bank = extract::State<(State, Collection<i64>)>;

async fn debit(tx: &Tx, accounts: &Collection<i64>, name: &str) -> Result<i64, Error> {
    tx.update(accounts, name, |cents| *cents -= 1).await
}

async fn with_own_error(bank: Bank, name: Path<String>) -> Result<String, BankError> {
    let (state, accounts) = &*bank;
    let left = state.transact(async |tx| {
        let left = debit(&tx, accounts, &name).await?;
        if left < 0 {
            return Err(BankError::Overdrawn);
        }
        Ok(left)
    });
    Ok(left.await?.to_string())
}

async fn with_anyhow(bank: Bank, name: Path<String>) -> Result<String, String> {
    let (state, accounts) = &*bank;
    let left = state.transact(async |tx| {
        let (left, _) = tokio::try_join!(debit(&tx, accounts, &name), tx.get(accounts, "fee"))?;
        anyhow::ensure!(left >= 0, "{} is overdrawn", *name);
        Ok(left.to_string())
    });
    left.await.map_err(|error| error.to_string())
}

pub(super) async fn check(state: &State) -> anyhow::Result<()> {
    let _handlers: MethodRouter<_> = post(with_own_error).put(with_anyhow);

    let accounts = state.collection::<i64>("spawned/");
    accounts.set("a", &2).await?;
    let bank = || extract::State((state.clone(), accounts.clone()));
    let name = || Path("a".to_owned());
    assert_eq!(tokio::spawn(with_own_error(bank(), name())).await?.ok().as_deref(), Some("1"));
    assert_eq!(tokio::spawn(with_anyhow(bank(), name())).await?.as_deref(), Ok("0"));

    let refused = tokio::spawn(with_own_error(bank(), name())).await?;
    assert_eq!(refused.into_response().status(), StatusCode::PAYMENT_REQUIRED);
    assert_eq!(tokio::spawn(with_anyhow(bank(), name())).await?, Err("a is overdrawn".to_owned()));
    assert_eq!(accounts.get("a").await?, Some(0));
    Ok(())
}
