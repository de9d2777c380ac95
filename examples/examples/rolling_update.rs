//! Two machines run a service. It is updated one machine at a time, and its clients see no errors.
//!
//! Only the primary takes orders. The other machine responds `not here`, and the client retries at the
//! primary. A witness provides the third vote, so the service stays available while one machine restarts:
//!
//! ```sh
//! export CLUSTER_SEED_NODES=127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003 HA_MIN_NODES=2
//! quorated --witness --enable failover --node-id w --bind 127.0.0.1:7003 --data-dir /tmp/w &
//! for n in 1 2; do
//!   CLUSTER_NODE_ID=n$n CLUSTER_PORT=700$n CLUSTER_DATA_DIR=/tmp/n$n LISTEN=127.0.0.1:900$n \
//!     cargo run -p quorate-examples --example rolling_update &
//! done
//! echo 17 | nc 127.0.0.1 9001
//! ```
//!
//! Update the machine that is not primary: stop the process, and start the new program. Then run
//! `quoratectl failover switchover` and update the other machine. Run it again to switch back.
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! quorate = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["io-util", "macros", "net", "rt-multi-thread", "sync"] }
//! ```

use std::sync::Arc;

use quorate::{Collection, Config, Lock, Node};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::RwLock;

/// The orders, while this process is the primary.
pub(crate) type Desk = Arc<RwLock<Option<Collection<bool>>>>;

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    let config = Config::builder().enable_failover().environment(std::env::vars()).build()?;
    let listener = TcpListener::bind(std::env::var("LISTEN")?).await?;
    let node = Node::builder(config).start().await?;
    let desk = Desk::default();
    tokio::spawn(accept(listener, Arc::clone(&desk)));
    run(node, desk).await
}

/// Opens the desk while this node is the primary.
pub(crate) async fn run(node: Node, desk: Desk) -> anyhow::Result<()> {
    let runner =
        node.state().runner().job(node.failover(), async move |lock| serve(&desk, &lock).await);
    // At SIGTERM or Ctrl-C the program finishes, and then the node stops.
    Ok(runner.run_until_signal().await?)
}

async fn serve(desk: &Desk, lock: &Lock) -> anyhow::Result<()> {
    *desk.write().await = Some(lock.state().collection("order/"));
    lock.ends().await;
    *desk.write().await = None; // waits until the orders under way are answered
    Ok(())
}

async fn accept(listener: TcpListener, desk: Desk) {
    while let Ok((client, _)) = listener.accept().await {
        tokio::spawn(answer(client, Arc::clone(&desk)));
    }
}

/// Takes one order: a line with its number.
async fn answer(mut client: TcpStream, desk: Desk) -> anyhow::Result<()> {
    let mut order = String::new();
    BufReader::new(&mut client).read_line(&mut order).await?;
    client.write_all(take(&desk, order.trim()).await.as_bytes()).await?;
    Ok(())
}

/// Takes the order if this node is the primary. A client that repeats an order changes nothing.
pub(crate) async fn take(desk: &Desk, order: &str) -> String {
    match &*desk.read().await {
        None => "not here\n".to_owned(),
        Some(orders) => match orders.set(order, &true).await {
            Ok(()) => "taken\n".to_owned(),
            Err(error) => format!("failed: {error}\n"),
        },
    }
}
