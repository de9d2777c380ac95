//! The [shop](shop.rs) with its state in PostgreSQL. It runs no node and needs no disk, and only its start-up differs.
//!
//! ```sh
//! export DATABASE_URL=postgresql://shop@localhost/shop
//! for n in 1 2 3; do cargo run --example shop_postgres -- 127.0.0.1:820$n & done
//! curl -X PUT localhost:8201/products/tea -H 'content-type: application/json' -d '{"cents":450,"stock":50}'
//! curl -X POST localhost:8202/products/tea/buy
//! curl localhost:8203/products
//! curl localhost:8203/instances
//! ```
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! axum = { version = "0.8", default-features = false, features = ["http1", "json", "tokio"] }
//! quorate-postgres = { path = "../quorate/crates/quorate-postgres", features = ["axum", "cron"] }
//! serde = { version = "1", features = ["derive"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::env;

use anyhow::Context as _;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Result;
use axum::routing::{get, post, put};
use axum::{Json, Router};
use quorate_postgres::Collection;
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Product {
    cents: u32,
    stock: u32,
}

type Products = State<Collection<Product>>;

async fn offer(
    products: Products,
    Path(id): Path<String>,
    Json(product): Json<Product>,
) -> Result<()> {
    Ok(products.set(&id, &product).await?)
}

/// Takes one item out of the stock: exactly once, even if the database restarts meanwhile.
async fn buy(products: Products, Path(id): Path<String>) -> Result<Json<Product>> {
    Ok(Json(products.try_update(&id, take_one).await??))
}

fn take_one(product: &mut Product) -> Result<(), (StatusCode, &'static str)> {
    product.stock = product.stock.checked_sub(1).ok_or((StatusCode::CONFLICT, "sold out"))?;
    Ok(())
}

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    let address = env::args().nth(1).context("usage: shop_postgres IP:PORT")?;
    let state =
        quorate_postgres::connect(&env::var("DATABASE_URL").context("set DATABASE_URL")?).await?;

    let products = state.collection::<Product>("product/");
    let instances = state.collection::<String>("service/shop/");
    // Pages are served from memory, also while the database is down.
    let catalogue = products.mirror();
    let peers = instances.mirror();
    let app = Router::new()
        .route("/products", get(async move || catalogue.list().await.map(Json)))
        .route("/products/{id}", put(offer))
        .route("/products/{id}/buy", post(buy))
        .route("/instances", get(async move || peers.list().await.map(Json)))
        .with_state(products);
    let listener = tokio::net::TcpListener::bind(&address).await?;

    // Runs on one instance. Its writes count only while that instance holds the job.
    let inventory = state.job("inventory").cron("0 2 * * *", "UTC").run(|run| async move {
        let products = run.state().collection::<Product>("product/").list().await?;
        let cents = products.values().map(|it| u64::from(it.cents) * u64::from(it.stock)).sum();
        Ok(run.state().collection::<u64>("report/").set("stock-value", &cents).await?)
    });

    state
        .runner()
        .server("http", |stop| axum::serve(listener, app).with_graceful_shutdown(stop))
        .task("registration", instances.register(&address, &address))
        .task("inventory", inventory)
        .run_until_signal()
        .await?;
    Ok(())
}
