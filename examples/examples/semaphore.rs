//! A semaphore that all instances of a service share.
//! Run it beside `quorated`: `cargo run -p quorate-examples --example semaphore -- quorate://127.0.0.1:7946`
//!
//! ```toml
//! [dependencies]
//! futures-util = "0.3"
//! quorate = { git = "REPOSITORY", features = ["client", "postgres"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread", "time"] }
//! ```

use std::time::Duration;

use futures_util::future::select_ok;
use quorate::{Error, ErrorKind, State};

pub(crate) const PERMITS: usize = 2;
const TTL: Duration = Duration::from_secs(10);

/// Runs `work` with a permit, for which it waits until the timeout of `state`.
pub(crate) async fn with_permit<F: Future>(state: &State, work: F) -> Result<F::Output, Error> {
    let waits = (0..PERMITS).map(|number| Box::pin(state.lock(format!("export/{number}"), TTL)));
    let (permit, other_waits) = select_ok(waits).await?;
    drop(other_waits);
    tokio::select! {
        biased;
        () = permit.lost() => Err(ErrorKind::LockLost.into()),
        output = work => Ok(output),
    }
}

#[tokio::main]
async fn main() -> Result<(), quorate::BoxError> {
    let url = std::env::args().nth(1).ok_or("give the URL of a cluster or of PostgreSQL")?;
    let state = quorate::connect(&url).await?;
    let export = async |number| {
        println!("export {number} begins");
        tokio::time::sleep(Duration::from_secs(1)).await;
    };
    let exports = (1..=5).map(|number| with_permit(&state, export(number)));
    futures_util::future::try_join_all(exports).await?;
    Ok(())
}
