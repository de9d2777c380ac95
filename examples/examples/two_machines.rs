//! Two processes and the PostgreSQL that they already have: they find each other there, and either survives the crash
//! of the other. Run it in two terminals: `cargo run -p quorate-examples --example two_machines -- 1 postgresql://USER@HOST/DATABASE`, then
//! with 2.
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! quorate = { git = "REPOSITORY" }
//! quorate-postgres = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! tokio-postgres = "0.7"
//! ```

use quorate::parts::Registry;
use quorate::{Config, Node};
use quorate_postgres::PostgresLocks;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let [_, number, url] = &std::env::args().collect::<Vec<_>>()[..] else {
        anyhow::bail!("pass 1 or 2, and the URL of a database");
    };
    let config = Config::builder()
        .node_id(format!("n{number}"))
        .data_dir(std::env::temp_dir().join(format!("quorate-two-machines-{number}")))
        .bind(format!("127.0.0.1:700{number}").parse()?)
        .min_nodes(2)
        .build()?;
    let store = PostgresLocks::connect(url, tokio_postgres::NoTls).await?;
    let node = Node::builder(config)
        .peers(Registry::new(store.clone(), "pair"))
        .failover_over(store)
        .start()
        .await?;
    let runner = node.state().runner().job(node.failover(), async |lock| {
        println!("this process is the primary, with token {}", lock.token());
        lock.ends().await;
        anyhow::Ok(())
    });
    Ok(runner.run_until_signal().await?)
}
