//! A web shop that runs as three processes, and never sells an item twice. Any one of them may crash or restart.
//!
//! ```sh
//! export SHOP_TOKEN=choose-a-long-secret
//! for n in 1 2 3; do cargo run -p quorate-examples --example shop -- $n & done
//! curl -X PUT localhost:8201/products/tea -H 'content-type: application/json' -d '{"cents":450,"stock":50}'
//! curl -X POST localhost:8202/products/tea/buy
//! curl -X PUT localhost:8202/orders/7 -H 'content-type: application/json' -d '["tea","tea"]'
//! curl localhost:8203/products
//! curl localhost:8203/instances
//! ```
//!
//! The dashboard is at <http://localhost:8201/cluster/>, and the readiness probe at `/cluster/readyz`. As
//! `shop kubernetes`, it runs in a plain Deployment, `examples/deploy/kubernetes-shop.yaml`.
//!
//! Given an HTTP address instead of a number, the same shop runs without a node, a disk or a dashboard. It then keeps
//! its state in the cluster or database at `SHOP_STATE_URL`, or else at `DATABASE_URL`:
//!
//! ```sh
//! export SHOP_STATE_URL=postgresql://shop@localhost/shop   # or quorate://127.0.0.1:7001,127.0.0.1:7002
//! for n in 1 2 3; do cargo run -p quorate-examples --example shop -- 127.0.0.1:820$n & done
//! ```
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! axum = { version = "0.8", default-features = false, features = ["http1", "json", "tokio"] }
//! quorate = { git = "REPOSITORY", features = ["client", "cron", "postgres"] }
//! quorate-api = { git = "REPOSITORY" }
//! quorate-kubernetes = { git = "REPOSITORY" }
//! serde = { version = "1", features = ["derive"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::env;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context as _;
use axum::extract::{self, Path};
use axum::http::StatusCode;
use axum::response::Result;
use axum::routing::{get, post, put};
use axum::serve::Listener;
use axum::{Json, Router};
use quorate::parts::Registry;
use quorate::{Collection, Config, Node, State};
use quorate_kubernetes::KubernetesLocks;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

const USAGE: &str = "usage: shop <1|2|3|kubernetes|IP:PORT>";

#[derive(Clone, Serialize, Deserialize)]
struct Product {
    cents: u32,
    stock: u32,
}

type Products = extract::State<Collection<Product>>;

async fn offer(
    products: Products,
    Path(id): Path<String>,
    Json(product): Json<Product>,
) -> Result<()> {
    Ok(products.set(&id, &product).await?)
}

/// Takes one item out of the stock: exactly once, even if the leader or the database crashes meanwhile.
async fn buy(products: Products, Path(id): Path<String>) -> Result<Json<Product>> {
    Ok(Json(products.try_update(&id, take_one).await??))
}

/// Buys the whole basket or nothing. A buyer who got no response can send the order again, because its ID counts once.
async fn order(
    state: extract::State<State>,
    Path(id): Path<String>,
    Json(basket): Json<Vec<String>>,
) -> Result<()> {
    let products = state.collection::<Product>("product/");
    let orders = state.collection::<Vec<String>>("order/");
    state
        .transact(async |tx| {
            tx.create(&orders, &id, &basket).await?;
            for name in &basket {
                let mut taken = Ok(());
                tx.update(&products, name, |product| taken = take_one(product)).await?;
                taken?;
            }
            Ok(())
        })
        .await
}

fn take_one(product: &mut Product) -> Result<(), (StatusCode, &'static str)> {
    product.stock = product.stock.checked_sub(1).ok_or((StatusCode::CONFLICT, "sold out"))?;
    Ok(())
}

/// Runs on one instance. Its writes count only while that instance holds the job's lock.
async fn take_inventory(state: &State) -> anyhow::Result<()> {
    let products = state.collection::<Product>("product/").list().await?;
    let cents: u64 = products.values().map(|it| u64::from(it.cents) * u64::from(it.stock)).sum();
    state.collection::<u64>("report/").set("stock-value", &cents).await?;
    Ok(())
}

fn routes(state: &State) -> Router {
    let products = state.collection::<Product>("product/");
    // Pages are served from memory, also while the cluster or the database is down.
    let catalogue = products.mirror();
    let peers = state.collection::<String>("service/shop/").mirror();
    Router::new()
        .route("/products", get(async move || catalogue.list().await.map(Json)))
        .route("/products/{id}", put(offer))
        .route("/products/{id}/buy", post(buy))
        .route("/orders/{id}", put(order).with_state(state.clone()))
        .route("/instances", get(async move || peers.list().await.map(Json)))
        .with_state(products)
}

pub(crate) fn routes_with_dashboard(node: &Node) -> anyhow::Result<Router> {
    Ok(routes(&node.state()).nest_service("/cluster", quorate_api::router(node)?))
}

/// Serves `app` as the instance `name` until SIGTERM. The listener is generic, so that this also runs in the simulator.
pub(crate) async fn run<L: Listener<Addr = SocketAddr>>(
    state: &State,
    name: &str,
    app: Router,
    listener: L,
) -> anyhow::Result<()> {
    let instances = state.collection::<String>("service/shop/");
    let address = listener.local_addr()?.to_string();
    let nightly = state.job("inventory").cron("0 2 * * *", "UTC");
    let inventory = state.clone();
    state
        .runner()
        .server("http", |stop| axum::serve(listener, app).with_graceful_shutdown(stop))
        .task("registration", instances.register(name, &address))
        .job(nightly, async move |_| take_inventory(&inventory).await)
        .run_until_signal()
        .await?;
    Ok(())
}

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    let instance = env::args().nth(1).context(USAGE)?;
    let is_address = instance.contains(':');
    if is_address {
        let url = env::var("SHOP_STATE_URL").or_else(|_| env::var("DATABASE_URL"));
        let state = quorate::connect(&url.context("set SHOP_STATE_URL")?).await?;
        let listener = TcpListener::bind(&instance).await?;
        run(&state, &instance, routes(&state), listener).await
    } else {
        let (node, address) = start_node(&instance).await?;
        let listener = TcpListener::bind(&address).await?;
        run(&node.state(), node.id().as_str(), routes_with_dashboard(&node)?, listener).await
    }
}

/// Starts the node of `instance`, and returns it with the address at which this process serves HTTP.
async fn start_node(instance: &str) -> anyhow::Result<(Node, String)> {
    let config = Config::builder()
        .enable_state()
        .api_token(env::var("SHOP_TOKEN").context("set SHOP_TOKEN, the password of the dashboard")?)
        .drain_grace(Duration::from_secs(2));
    if instance == "kubernetes" {
        // Every pod has a new name, a new address and an empty disk. The pods find each other through the API server.
        let ip = env::var("POD_IP").context("set POD_IP")?.parse()?;
        let namespace = env::var("POD_NAMESPACE").context("set POD_NAMESPACE")?;
        let address = SocketAddr::new(ip, setting("SHOP_HTTP_PORT", "8080").parse()?).to_string();
        let config = config
            // Pod addresses are reused, so the name must differ from that of every other installation.
            .cluster_name(format!("{namespace}.shop"))
            .zone(setting("POD_ZONE", ""))
            .ephemeral()
            .min_nodes(3)
            .bind(SocketAddr::new(ip, setting("SHOP_NODE_PORT", "7946").parse()?))
            .insecure()
            .api_advertise(format!("{address}/cluster"));
        let registry = Registry::new(KubernetesLocks::connect().await?, "shop");
        return Ok((Node::builder(config.build()?).peers(registry).start().await?, address));
    }
    let n: usize = instance.parse().context(USAGE)?;
    let nodes = setting("SHOP_NODES", "127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203");
    let address = setting("SHOP_LISTEN", &format!("127.0.0.1:820{n}"));
    let config = config
        .cluster_name("shop")
        .node_id(format!("n{n}"))
        .data_dir(env::temp_dir().join(format!("quorate-shop/n{n}")))
        .bind(nodes.split(',').nth(n.wrapping_sub(1)).context(USAGE)?.parse()?)
        .seeds(nodes.split(','))
        .api_advertise(format!("{address}/cluster"));
    Ok((Node::builder(config.build()?).start().await?, address))
}

fn setting(name: &str, default: &str) -> String {
    env::var(name).unwrap_or_else(|_| default.to_owned())
}
