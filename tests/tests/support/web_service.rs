//! The service of `quorate_tests::balanced`. It answers with its name while it is the primary, and with 503 otherwise.

use std::future::{IntoFuture as _, pending};
use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use quorate::{Config, Node};
use quorate_tests::Client;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// The arguments are its name and address, and then either the API of a `quorated` or the flags of its own node.
#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(2).collect();
    let [name, address, rest @ ..] = &arguments[..] else { anyhow::bail!("too few arguments") };
    let (role, is_primary) = watch::channel(false);
    tokio::spawn(serve(TcpListener::bind(address).await?, name.clone(), is_primary));
    match rest {
        [api] => poll_quorated(api, role).await,
        flags => run_node(flags, role).await,
    }
}

/// The server dies at SIGUSR1 and hangs at SIGUSR2, while the process runs on.
async fn serve(
    listener: TcpListener,
    name: String,
    is_primary: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let page = async move || {
        if *is_primary.borrow() { Ok(name) } else { Err(StatusCode::SERVICE_UNAVAILABLE) }
    };
    let routes = Router::new().route("/", get(page)).route("/health", get(async || "fine"));
    let mut dies = signal(SignalKind::user_defined1())?;
    let mut hangs = signal(SignalKind::user_defined2())?;
    let mut server = axum::serve(listener, routes).into_future();
    tokio::select! {
        biased;
        _ = dies.recv() => Ok(()),
        _ = hangs.recv() => pending().await,
        result = &mut server => result,
    }
}

async fn poll_quorated(api: &str, role: watch::Sender<bool>) -> anyhow::Result<()> {
    let node = Client::new(api);
    let mut polls = tokio::time::interval(Duration::from_millis(250));
    loop {
        polls.tick().await;
        role.send_replace(node.probe("/primary"));
    }
}

async fn run_node(flags: &[String], role: watch::Sender<bool>) -> anyhow::Result<()> {
    let mut config = Config::builder();
    for [flag, value] in flags.as_chunks().0 {
        config = match flag.trim_start_matches('-') {
            "config" => config.file(&std::fs::read_to_string(value)?),
            flag => config.flag(&flag.replace('-', "_"), value),
        };
    }
    let node = quorate_api::start(Node::builder(config.build()?)).await?;
    let primary = node.failover().try_run(move |lock| {
        let serving = Serving::begin(role.clone());
        async move {
            lock.ends().await;
            drop(serving);
            Ok(())
        }
    });
    Ok(node.state().runner().task("primary", primary).run_until_signal().await?)
}

/// Requests are served until this is dropped, which a lost role does too.
struct Serving(watch::Sender<bool>);

impl Serving {
    fn begin(role: watch::Sender<bool>) -> Self {
        role.send_replace(true);
        Self(role)
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.0.send_replace(false);
    }
}
