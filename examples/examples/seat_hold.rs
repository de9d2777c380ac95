//! A hold on a seat that expires unless the seat is bought, with an index of each buyer's seats.
//! Run it beside `quorated`: `cargo run -p quorate-examples --example seat_hold -- quorate://127.0.0.1:7946`
//!
//! ```toml
//! [dependencies]
//! quorate = { git = "REPOSITORY", features = ["client", "postgres"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::time::Duration;

use quorate::{Error, ErrorKind, State};

pub(crate) const HOLD: Duration = Duration::from_secs(600);
const SEATS_MAX: usize = 4;

/// Holds a free seat, and returns all seats that `buyer` holds or has bought.
pub(crate) async fn hold(state: &State, buyer: &str, seat: &str) -> Result<Vec<String>, Error> {
    let holds = state.collection::<String>("seat/").with_ttl(HOLD);
    let index = state.collection::<Vec<String>>("seats-of/");
    let held = state.transact(async |tx| {
        let mut seats = vec![seat.to_owned()];
        for listed in tx.get(&index, buyer).await?.unwrap_or_default() {
            if tx.get(&holds, &listed).await?.as_deref() == Some(buyer) {
                seats.push(listed);
            }
        }
        if seats.len() > SEATS_MAX {
            return Err(Error::new(ErrorKind::Rejected, "this buyer has too many seats"));
        }
        tx.create(&holds, seat, &buyer.to_owned()).await?;
        tx.set(&index, buyer, &seats).await?;
        Ok(seats)
    });
    held.await
}

pub(crate) async fn buy(state: &State, buyer: &str, seat: &str) -> Result<(), Error> {
    let seats = state.collection::<String>("seat/");
    let bought = state.transact(async |tx| match tx.get(&seats, seat).await? {
        Some(holder) if holder == buyer => tx.persist(&seats, seat).await,
        _ => Err(Error::new(ErrorKind::NotFound, "the hold has expired")),
    });
    bought.await
}

#[tokio::main]
async fn main() -> Result<(), quorate::BoxError> {
    let url = std::env::args().nth(1).ok_or("give the URL of a cluster or of PostgreSQL")?;
    let state = quorate::connect(&url).await?;
    println!("ada has {:?}", hold(&state, "ada", "12A").await?);
    buy(&state, "ada", "12A").await?;
    println!("bob is refused: {}", hold(&state, "bob", "12A").await.is_err());
    Ok(())
}
