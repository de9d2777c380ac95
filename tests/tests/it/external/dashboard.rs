//! The dashboard in a real browser.

use std::path::{Path, PathBuf};

use axum::response::Redirect;
use axum::routing::post;
use quorate::Node;
use quorate_tests::{Browser, Cluster, ClusterOptions, skip};

use crate::common::single_node;
use crate::embedded::{address, config};
use crate::jobs::FAR_AWAY;
use crate::jobs::operators::NAME;

/// The path of the browser. Skips the test and returns `None` if there is none.
pub(super) fn chromium() -> Option<PathBuf> {
    let program = Browser::find();
    if program.is_none() {
        skip(std::thread::current().name().unwrap_or_default(), "Chromium is not installed");
    }
    program
}

/// Opens `url`, and waits until the page has shown each text.
fn assert_shows(program: &Path, url: &str, texts: &[&str]) {
    let mut browser = Browser::open(program, url).expect("the browser starts");
    for text in texts {
        browser.wait_for(text).expect("the page shows the text");
    }
}

/// Chooses an action, confirms it with `word`, and sends it with `token`.
fn order(browser: &mut Browser, action: &str, word: &str, token: &str) {
    let script = format!(
        "(() => {{
            const select = document.querySelector('#actions select');
            const wanted = [...select.options].find((option) => option.text === '{action}');
            if (!wanted) return [...select.options].map((option) => option.text).join(', ');
            select.value = wanted.value;
            document.querySelector('#actions form').requestSubmit();
            document.getElementById('word').value = '{word}';
            document.getElementById('order-token').value = '{token}';
            document.querySelector('dialog form').requestSubmit();
            return 'sent';
        }})()"
    );
    assert_eq!(browser.evaluate(&script).expect("the script runs"), "sent");
}

#[test]
fn an_open_page_shows_a_killed_leader_and_moves_the_primary() {
    let Some(program) = chromium() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("quorate.toml");
    std::fs::write(&file, "[api]\ntoken = 'a-secret-of-the-test'\n").expect("a file");

    let mut cluster = Cluster::start(ClusterOptions::default().with_flags(&[
        "--enable",
        "failover",
        "--config",
        &file.display().to_string(),
    ]))
    .expect("it starts");
    // The API of these nodes wants a token, so their probes tell whether they are ready.
    let leads = |node: &usize| cluster.client(*node).probe("/leader");
    let leader = cluster.until(|| (0..3).find(leads));
    let [seen, other] = [1, 2].map(|step| (leader + step) % 3);

    let url = format!("http://{}/", cluster.api_address(seen));
    let mut browser = Browser::open(&program, &url).expect("the browser starts");
    browser.wait_for("This node needs a token").expect("the page asks");
    let quoted = "sessionStorage.setItem('quorate:', '“a-secret”'); location.reload()";
    browser.evaluate(quoted).expect("the script runs");
    browser.wait_for("This node rejected the token").expect("the page asks again");
    let token = "sessionStorage.setItem('quorate:', 'a-secret-of-the-test'); location.reload()";
    browser.evaluate(token).expect("the script runs");
    browser.wait_for("All is well").expect("the page shows a healthy cluster");
    let version = format!("version {}", env!("CARGO_PKG_VERSION"));
    browser.wait_for(&version).expect("the page shows the version");

    let dead = cluster.id(leader).to_owned();
    cluster.kill(leader);
    browser.wait_for(&format!("{dead} is not responding")).expect("the page shows the dead node");
    browser.wait_for(&format!("Start {dead} again")).expect("the page says what to do");
    cluster.start_node(leader).expect("the node starts");
    browser.wait_for("All is well").expect("the page shows the healthy cluster again");

    // The primary may be any node, so move the role to one node and then to another one.
    for node in [seen, other] {
        let id = cluster.id(node);
        if cluster.client(node).probe("/primary") {
            continue;
        }
        let action = format!("Make {id} primary");
        browser.wait_for(&action).expect("the node is ready to become primary");
        order(&mut browser, &action, id, "wrong");
        browser.wait_for("Authorization: Bearer").expect("a wrong token is refused");
        order(&mut browser, &action, id, "a-secret-of-the-test");
        browser.wait_for(&format!("{action}: done.")).expect("the role moves");
        assert!(cluster.client(node).probe("/primary"), "{}", cluster.logs());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_embedded_node_serves_the_page_on_its_own_port() {
    let Some(program) = chromium() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let api = address();
    let config = config(&directory).api_bind(api).zone("eu-west-1a").build().expect("valid");
    let node = quorate_api::start(Node::builder(config)).await.expect("it starts");
    assert_shows(&program, &format!("http://{api}"), &["n1 is the leader", "eu-west-1a"]);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_web_server_serves_the_page_below_a_path() {
    let Some(program) = chromium() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let path = format!("{}/shop/cluster", listener.local_addr().expect("it is bound"));
    let config = config(&directory).flag("api.insecure", "true").flag("api.advertise", &path);
    let node = Node::builder(config.build().expect("valid")).start().await.expect("it starts");
    let api = quorate_api::router(&node).expect("it is allowed");
    let app = axum::Router::new().nest_service("/shop/cluster", api);
    tokio::spawn(axum::serve(listener, app).into_future());
    for slash in ["", "/"] {
        assert_shows(&program, &format!("http://{path}{slash}"), &["n1 is the leader"]);
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_response_of_a_proxy_does_not_count_as_success() {
    const TOKEN: &str = "a-secret-of-the-test";
    let Some(program) = chromium() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let config = config(&directory).enable_failover().flag("api.insecure", "true").api_token(TOKEN);
    let node = Node::builder(config.build().expect("valid")).start().await.expect("it starts");
    let api = quorate_api::router(&node).expect("it is allowed");
    for proxy in [post(async || Redirect::to("/v1/status")), post(async || "{}")] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/", listener.local_addr().expect("it is bound"));
        let app = axum::Router::new().route("/v1/failover/pause", proxy);
        tokio::spawn(axum::serve(listener, app.fallback_service(api.clone())).into_future());
        let mut browser = Browser::open(&program, &url).expect("the browser starts");
        browser.wait_for("This node needs a token").expect("the page asks");
        let sign_in = format!("sessionStorage.setItem('quorate:', '{TOKEN}'); location.reload()");
        browser.evaluate(&sign_in).expect("the script runs");
        let action = "Pause automatic failover";
        browser.wait_for(action).expect("the page offers the action");
        order(&mut browser, action, "pause", TOKEN);
        browser.wait_for("not from a quorate node").expect("the page claims no success");
    }
    node.shutdown().await;
}

#[test]
fn the_name_and_the_error_of_a_job_stay_text() {
    const ERROR: &str = "the <i>bank</i> is closed";
    let Some(program) = chromium() else { return };
    let cluster = single_node();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let client = quorate_client::Client::builder().cluster_name("test");
    let client = runtime.block_on(client.connect([cluster.cluster_address(0)])).expect("a client");
    runtime.spawn(client.job(NAME).cron(FAR_AWAY, "UTC").try_run(|_| async { Err(ERROR.into()) }));
    // Unlike the failing job, this one always has a holder.
    runtime.spawn(client.job("idle").on("<u>host").cron(FAR_AWAY, "UTC").try_run(async |_| Ok(())));
    cluster.until(|| runtime.block_on(client.jobs().run_now(NAME)).ok());
    let url = format!("http://{}/", cluster.api_address(0));
    assert_shows(&program, &url, &[NAME, ERROR, "<u>host", "Jobs per instance"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_retries_a_run_that_was_given_up() {
    const TOKEN: &str = "a-secret-of-the-test";
    let Some(program) = chromium() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let api = address();
    let config = config(&directory).api_bind(api).api_token(TOKEN).build().expect("valid");
    let node = quorate_api::start(Node::builder(config)).await.expect("it starts");
    let mut attempts = 0;
    tokio::spawn(node.state().job("payroll").attempts(1).try_run(move |_| {
        attempts += 1;
        std::future::ready(Err(format!("failure {attempts}").into()))
    }));
    let mut browser =
        Browser::open(&program, &format!("http://{api}/")).expect("the browser starts");
    browser.wait_for("This node needs a token").expect("the page asks");
    let sign_in = format!("sessionStorage.setItem('quorate:', '{TOKEN}'); location.reload()");
    browser.evaluate(&sign_in).expect("the script runs");
    let action = "Retry the given-up run of payroll";
    browser.wait_for(action).expect("the page offers the action");
    order(&mut browser, action, "retry", TOKEN);
    browser.wait_for("failure 2").expect("the run gets another attempt");
    node.shutdown().await;
}

#[test]
fn a_hidden_page_closes_its_event_stream() {
    let Some(program) = chromium() else { return };
    let cluster = single_node();
    let url = format!("http://{}/", cluster.api_address(0));
    let mut browser = Browser::open(&program, &url).expect("the browser starts");
    browser.wait_for("is the leader in term").expect("the page shows an event");
    for is_hidden in [true, false] {
        let script = format!(
            "Object.defineProperty(document, 'hidden', {{ value: {is_hidden}, configurable: true }});
            document.dispatchEvent(new Event('visibilitychange'));
            whileVisible.signal.aborted"
        );
        assert_eq!(browser.evaluate(&script).expect("the script runs"), is_hidden);
    }
}
