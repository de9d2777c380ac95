//! Copies all keys of a cluster, with their TTLs, into PostgreSQL. The page of `quorate-postgres` has the other steps.
//! Run it: `STATE_URL=quorate://.. DATABASE_URL=postgresql://.. cargo run -p quorate-examples --example move_to_postgres`
//!
//! In a project of your own:
//!
//! ```toml
//! [dependencies]
//! quorate = { git = "REPOSITORY", features = ["client", "postgres"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

#[tokio::main]
async fn main() -> Result<(), quorate::BoxError> {
    let url = |name| std::env::var(name).map_err(|_| format!("set {name}"));
    let cluster = quorate::connect(&url("STATE_URL")?).await?;
    copy_keys(&cluster, &url("DATABASE_URL")?).await
}

async fn copy_keys(cluster: &quorate::State, database_url: &str) -> Result<(), quorate::BoxError> {
    let database = quorate::connect(database_url).await?.with_retries();
    let mut after = None;
    loop {
        let page = cluster.range("", after, 500).await?;
        after = page.items.last().map(|(key, _)| key.clone());
        let mut writes = tokio::task::JoinSet::new();
        for (key, _) in page.items {
            let (cluster, database) = (cluster.clone(), database.clone());
            writes.spawn(async move {
                copy_key(&cluster, &database, key.to_vec())
                    .await
                    .map_err(|error| format!("{key:?}: {error}"))
            });
        }
        for written in writes.join_all().await {
            written?;
        }
        if !page.more {
            break;
        }
    }
    let lock = cluster.lock("move", std::time::Duration::from_secs(10)).await?;
    println!("the last token is {}", lock.token());
    Ok(())
}

async fn copy_key(
    from: &quorate::State,
    to: &quorate::State,
    key: Vec<u8>,
) -> Result<(), quorate::Error> {
    // The TTL is read first, so that a key which has just expired doesn't look permanent.
    let ttl = from.ttl(&key).await?;
    let Some(item) = from.get(&key).await? else { return Ok(()) };
    match ttl {
        Some(ttl) => to.set_with_ttl(key, item.value, ttl).await?,
        None => to.set(key, item.value).await?,
    };
    Ok(())
}
