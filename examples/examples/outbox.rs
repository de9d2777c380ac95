//! A transactional outbox: each stored order is announced to another system at least once.
//! Run it beside `quorated`: `cargo run -p quorate-examples --example outbox -- quorate://127.0.0.1:7946`
//!
//! ```toml
//! [dependencies]
//! quorate = { git = "REPOSITORY", features = ["client", "postgres"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::time::Duration;

use quorate::{BoxError, Error, Runner, State};

/// Stores the order and its message, or neither.
pub(crate) async fn place_order(state: &State, id: &str, product: String) -> Result<(), Error> {
    let orders = state.collection::<String>("order/");
    let sequences = state.collection::<u64>("sequence/");
    let outbox = state.collection::<String>("outbox/");
    let placed = state.transact(async |tx| {
        tx.create(&orders, id, &product).await?;
        let number = tx.update_or_default(&sequences, "outbox", |last| *last += 1).await?;
        // Keys are ordered as text, so the number is padded.
        tx.set(&outbox, &format!("{number:020}"), &format!("ship order {id}")).await
    });
    placed.await
}

/// Runs on every instance. One at a time calls `send` with the ID and the text of each message.
pub(crate) fn relay<S, F>(state: &State, send: S) -> Runner
where
    S: Fn(String, String) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Result<(), BoxError>> + Send + 'static,
{
    let outbox = state.collection::<String>("outbox/");
    let job = state.job("outbox").every(Duration::from_secs(1));
    state.runner().job(job, async move |_| {
        let mut backlog = outbox.scan().stream();
        while let Some(message) = backlog.next().await.transpose()? {
            send(message.key.clone(), message.value).await?;
            outbox.delete(&message.key).await?;
        }
        Ok::<_, BoxError>(())
    })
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
    Ok(relay(&state, print).run_until_signal().await?)
}
