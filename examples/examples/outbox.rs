//! A transactional outbox: each stored order is announced to another system at least once.
//! Run it beside `quorated`: `cargo run -p quorate-examples --example outbox -- quorate://127.0.0.1:7946`
//!
//! ```toml
//! [dependencies]
//! quorate = { git = "REPOSITORY", features = ["client", "postgres"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::time::Duration;

use quorate::{BoxError, Error, State};

/// Stores the order and its message, or neither.
pub(crate) async fn place_order(state: &State, id: &str, product: String) -> Result<(), Error> {
    let orders = state.collection::<String>("order/");
    let outbox = state.collection::<String>("outbox/");
    let placed = state.transact(async |tx| {
        tx.create(&orders, id, &product).await?;
        tx.set(&outbox, id, &format!("ship {product}")).await
    });
    placed.await
}

/// Runs on every instance. One at a time calls `send` with the ID and the text of each message.
pub(crate) async fn relay<S, F>(state: State, send: S) -> Result<(), Error>
where
    S: Fn(String, String) -> F + Sync,
    F: Future<Output = Result<(), BoxError>> + Send,
{
    let job = state.job("outbox").every(Duration::from_secs(1));
    let relaying = job.try_run(async |lock| {
        let outbox = lock.state().collection::<String>("outbox/");
        for (id, message) in outbox.list().await? {
            send(id.clone(), message).await?;
            outbox.delete(&id).await?;
        }
        Ok(())
    });
    Ok(relaying.await?)
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let url = std::env::args().nth(1).ok_or("give the URL of a cluster or of PostgreSQL")?;
    let state = quorate::connect(&url).await?;
    place_order(&state, &std::process::id().to_string(), "tea".to_owned()).await?;
    let print = async |id, message| {
        println!("{id}: {message}");
        Ok(())
    };
    Ok(state.runner().task("outbox", relay(state.clone(), print)).run_until_signal().await?)
}
