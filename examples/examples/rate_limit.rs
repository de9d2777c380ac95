//! A rate limit that all instances of a service share.
//! Run it beside `quorated`: `cargo run -p quorate-examples --example rate_limit -- quorate://127.0.0.1:7946`
//!
//! ```toml
//! [dependencies]
//! quorate = { git = "REPOSITORY", features = ["client", "postgres"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::time::Duration;

use quorate::{Error, State};

pub(crate) const LIMIT: u64 = 5;
pub(crate) const WINDOW: Duration = Duration::from_secs(10);

/// Whether `user` may make another request.
pub(crate) async fn admit(state: &State, user: &str) -> Result<bool, Error> {
    let requests = state.collection::<u64>("rate/").with_ttl(WINDOW);
    // This check only keeps a flood of refused requests from being written.
    if requests.get(user).await? >= Some(LIMIT) {
        return Ok(false);
    }
    let count = requests.update_or_default(user, |count| *count += 1).await?;
    Ok(count <= LIMIT)
}

#[tokio::main]
async fn main() -> Result<(), quorate::BoxError> {
    let url = std::env::args().nth(1).ok_or("give the URL of a cluster or of PostgreSQL")?;
    let state = quorate::connect(&url).await?;
    for request in 1..=7 {
        println!("request {request} is admitted: {}", admit(&state, "user-7").await?);
    }
    Ok(())
}
