//! A request that takes effect once, however often a client repeats it.
//! Run it beside `quorated`: `cargo run -p quorate-examples --example idempotency_key -- quorate://127.0.0.1:7946`
//!
//! ```toml
//! [dependencies]
//! serde = { version = "1", features = ["derive"] }
//! quorate = { git = "REPOSITORY", features = ["client", "postgres"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::time::Duration;

use quorate::{Error, ErrorKind, State};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(serde::Serialize, serde::Deserialize)]
struct Receipt {
    cents: i64,
    balance: i64,
}

/// Returns the new balance. A repetition with the same `key` gets the same response.
pub(crate) async fn deposit(
    state: &State,
    account: u64,
    key: &str,
    cents: i64,
) -> Result<i64, Error> {
    let balances = state.collection::<i64>("balance/");
    let receipts = state.collection::<Receipt>(&format!("receipt/{account}/")).with_ttl(DAY);
    let account = account.to_string();
    let deposited = state.transact(async |tx| match tx.get(&receipts, key).await? {
        Some(receipt) if receipt.cents == cents => Ok(receipt.balance),
        Some(_) => Err(Error::new(ErrorKind::AlreadyExists, "it was used for another amount")),
        None => {
            let balance = tx.update_or_default(&balances, &account, |sum| *sum += cents).await?;
            tx.create(&receipts, key, &Receipt { cents, balance }).await?;
            Ok(balance)
        }
    });
    deposited.await
}

#[tokio::main]
async fn main() -> Result<(), quorate::BoxError> {
    let url = std::env::args().nth(1).ok_or("give the URL of a cluster or of PostgreSQL")?;
    let state = quorate::connect(&url).await?;
    for key in ["first", "first", "second"] {
        println!("{key}: the balance is {}", deposit(&state, 7, key, 100).await?);
    }
    Ok(())
}
