//! An index of deliveries by their status, whose entries expire with their rows.
//! Run it beside `quorated`: `cargo run -p quorate-examples --example status_index -- quorate://127.0.0.1:7946`
//!
//! ```toml
//! [dependencies]
//! quorate = { git = "REPOSITORY", features = ["client", "postgres"] }
//! serde = { version = "1", features = ["derive"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::time::Duration;

use quorate::state::Cursor;
use quorate::{Error, State};

pub(crate) const KEPT_FOR: Duration = Duration::from_secs(3_600);

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Delivery {
    status: String,
}

/// Creates the delivery if it is new. Later IDs must sort after earlier ones.
pub(crate) async fn set_status(state: &State, id: &str, status: &str) -> Result<(), Error> {
    let deliveries = state.collection::<Delivery>("delivery/").with_ttl(KEPT_FOR);
    let index = state.collection::<()>("delivery-status/");
    let changed = state.transact(async |tx| {
        if let Some(old) = tx.get(&deliveries, id).await? {
            tx.delete(&index.sub(&old.status), id).await?;
        }
        tx.update_or_default(&deliveries, id, |row| status.clone_into(&mut row.status)).await?;
        let left = tx.ttl(&deliveries, id).await?;
        let expiring = left.map(|left| index.sub(status).with_ttl(left));
        tx.set(&expiring.unwrap_or_else(|| index.sub(status)), id, &()).await
    });
    changed.await
}

/// The IDs on one page, and the cursor of the next one.
pub(crate) async fn newest(
    state: &State,
    status: &str,
    after: Option<Cursor>,
) -> Result<(Vec<String>, Option<Cursor>), Error> {
    let index = state.collection::<()>("delivery-status/").sub(status);
    let page = index.scan().reverse().after(after).page(50).await?;
    let ids: Vec<String> = page.rows.into_iter().map(|entry| entry.key).collect();
    let rows = state.collection::<Delivery>("delivery/").get_many(&ids).await?;
    let pairs = ids.into_iter().zip(rows);
    Ok((pairs.filter_map(|(id, row)| (row?.status == status).then_some(id)).collect(), page.next))
}

#[tokio::main]
async fn main() -> Result<(), quorate::BoxError> {
    let url = std::env::args().nth(1).ok_or("give the URL of a cluster or of PostgreSQL")?;
    let state = quorate::connect(&url).await?;
    set_status(&state, "0001", "failed").await?;
    println!("failed: {:?}", newest(&state, "failed", None).await?.0);
    Ok(())
}
