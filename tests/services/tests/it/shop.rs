//! The example `shop` with its real router. HTTP clients buy under faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use axum::routing::post;
use axum::{Json, Router};
use hyper_util::rt::TokioIo;
use quorate::{Config, Node};
use quorate_core::Rng;
use quorate_lin::{Budget, History, Model, Pending, check};
use quorate_sim::service::Me;
use quorate_sim::{Hunt, service};
use quorate_testnet::seeds;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

#[path = "../../../../examples/examples/shop.rs"]
#[allow(dead_code, reason = "the simulation replaces `main`")]
mod example;

/// Lets the example's `main` compile, which is the only user of Kubernetes and never runs here. The real
/// client would add 70 crates to the build of these tests.
pub(crate) struct KubernetesLocks;

impl KubernetesLocks {
    pub(crate) async fn connect() -> anyhow::Result<quorate::State> {
        anyhow::bail!("the simulation has no Kubernetes")
    }
}

const STOCK: u64 = 40;
const PORT: u16 = 8080;

/// What the buyers were told.
#[derive(Default)]
struct Sales {
    is_answered: bool,
    history: History<(), (), Option<u64>>,
    /// The purchase that each buyer is waiting for.
    open: BTreeMap<usize, Pending>,
    /// The remaining stock after each sale.
    left: BTreeSet<u64>,
    sold_twice: Option<u64>,
}

impl std::fmt::Debug for Sales {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} sold, item sold twice: {:?}", self.left.len(), self.sold_twice)
    }
}

/// A purchase returns the remaining stock, or `None` if the product is sold out.
struct Stock;

impl Model for Stock {
    type Input = ();
    type Output = Option<u64>;
    type State = u64;

    fn initial(&self) -> u64 {
        STOCK
    }

    fn step(&self, stock: &u64, (): &(), output: Option<&Option<u64>>) -> Option<u64> {
        let left = stock.checked_sub(1);
        output.is_none_or(|output| *output == left).then_some(left.unwrap_or_default())
    }
}

/// The shop's routes, with `get` and `set` in place of `update`.
fn careless_routes(node: &Node) -> anyhow::Result<Router> {
    let products = node.state().collection::<Value>("product/");
    let buy = async move || -> axum::response::Result<Json<Value>> {
        let mut product = products.get("tea").await?.ok_or(StatusCode::NOT_FOUND)?;
        product["stock"] = product["stock"]
            .as_u64()
            .and_then(|it| it.checked_sub(1))
            .ok_or(StatusCode::CONFLICT)?
            .into();
        products.set("tea", &product).await?;
        Ok(Json(product))
    };
    Ok(Router::new()
        .route("/products/tea/buy", post(buy))
        .fallback_service(example::routes_with_dashboard(node)?))
}

async fn instance(
    me: Me<Sales>,
    routes: fn(&Node) -> anyhow::Result<Router>,
) -> anyhow::Result<()> {
    let node = me
        .node(Config::builder().enable_state().api_token("the-token-of-this-test").build()?)
        .await?;
    let state = node.state();
    let tea = json!({ "cents": 450, "stock": STOCK }).to_string();
    tokio::spawn(async move {
        while state.compare_and_swap("product/tea", None, Some(tea.clone().into())).await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
    });
    example::run(&node.state(), node.id().as_str(), routes(&node)?, me.listen(PORT)?).await
}

async fn buy(me: &Me<Sales>, instance: usize) -> anyhow::Result<()> {
    let stream = TokioIo::new(me.connect(instance, PORT).await?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    tokio::spawn(connection);
    let buyer = me.index();
    // Until a response says otherwise, the outcome is unknown.
    me.outside().tell(move |sales| {
        _ = sales.open.insert(buyer, sales.history.invoke(buyer as u64, (), ()));
    });
    let response =
        sender.send_request(Request::post("/products/tea/buy").body(Body::empty())?).await?;
    let status = response.status();
    let body: Value =
        serde_json::from_slice(&to_bytes(Body::new(response.into_body()), 1 << 16).await?)
            .unwrap_or_default();
    me.outside().tell(move |sales| {
        let call = sales.open.remove(&buyer).expect("it was invoked");
        let left = body["stock"].as_u64();
        sales.is_answered |= [200, 409].contains(&status.as_u16());
        match status.as_u16() {
            404 => sales.history.fail(call),
            _ if body["outcome"] == "failed" => sales.history.fail(call),
            200 | 409 => sales.history.ok(call, left),
            _ => sales.history.info(call),
        }
        sales.sold_twice =
            sales.sold_twice.or_else(|| left.filter(|left| !sales.left.insert(*left)));
    });
    Ok(())
}

async fn buyer(me: Me<Sales>) {
    let mut rng = Rng::seeded(me.seed());
    loop {
        // Errors and timeouts are what the faults are for.
        let _ = timeout(Duration::from_secs(2), buy(&me, rng.index(3))).await;
        sleep(Duration::from_millis(rng.below(1_000))).await;
    }
}

fn hunt(
    routes: fn(&Node) -> anyhow::Result<Router>,
    seeds: std::ops::Range<u64>,
    minimise_runs: u64,
) -> Hunt<()> {
    service(3, Sales::default, move |me| instance(me, routes))
        .clients(2, buyer)
        .always("nothing is oversold", |sales| sales.sold_twice.is_none())
        .finally("something is sold", |sales| !sales.left.is_empty())
        .after_faults(|sales| sales.is_answered = false)
        .finally("buyers are served again", |sales| sales.is_answered)
        .at_end("the purchases are linearizable", |sales| {
            match check(&Stock, &sales.history, &mut Budget::default()) {
                verdict if verdict.is_linearizable() => Ok(()),
                verdict => Err(format!("{verdict:?}")),
            }
        })
        .minimise_runs(minimise_runs)
        .seeds(seeds)
}

#[test]
fn the_shop_oversells_nothing() {
    let hunt = hunt(example::routes_with_dashboard, seeds(20), 100);
    println!("{hunt}");
    assert!(hunt.found.is_none());
}

#[test]
fn get_and_set_oversell_and_the_timeline_shows_both_buyers() {
    let text = hunt(careless_routes, 0..20, 10).to_string();
    println!("{text}");
    assert!(text.contains("VIOLATED nothing is oversold"));
    assert!(
        text.matches("read \"product/tea\"").count() >= 1
            && text.matches("set \"product/tea\"").count() >= 2
    );
}
