//! Wraps the link of a `State`, and counts the writes that pass through it.
//! Run it: `cargo run -p quorate-examples --example counting_link`
//!
//! In a project of your own:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! quorate = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate::parts::{Command, Link, LinkWrapper, WriteResponse};
use quorate::state::ConsistencyLevel;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let writes = Arc::new(AtomicU64::new(0));
    let state = quorate::connect("memory://").await?.wrap_link(Counting(Arc::clone(&writes)));
    state.set("greeting", "hello").await?;
    println!("writes: {}", writes.load(Ordering::Relaxed));
    Ok(())
}

struct Counting(Arc<AtomicU64>);

impl LinkWrapper for Counting {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, quorate::Error> {
        self.0.fetch_add(1, Ordering::Relaxed);
        link.write(command, level, wait).await
    }
}
