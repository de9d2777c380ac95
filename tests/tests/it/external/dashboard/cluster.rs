//! The overview of a cluster whose nodes fail, and of nodes that are embedded.

use quorate::Node;
use quorate_tests::{Client, Cluster, ClusterOptions};
use serde_json::{Value, json};

use super::page::Page;
use super::{TOKEN, chromium};
use crate::common::ctl_at;
use crate::embedded::config;

/// Refreshes the page, and counts the timers that this sets.
const NEW_TIMERS: &str = "(async () => {
    const before = refreshTimer;
    await refresh();
    return Number(refreshTimer !== before);
})()";

/// Three nodes with failover and a token, and the leader.
fn cluster_with_token() -> (Cluster, usize) {
    let file = Some(format!("state.enabled = true\napi.token = '{TOKEN}'\n"));
    let options = ClusterOptions { file, ..ClusterOptions::default() };
    let flags = ["--enable", "state", "--enable", "failover", "--zone", "eu-central-1a"];
    let cluster = Cluster::start(options.with_flags(&flags)).expect("it starts");
    let leader = cluster.until(|| (0..3).find(|node| cluster.client(*node).probe("/leader")));
    (cluster, leader)
}

fn client(cluster: &Cluster, node: usize) -> Client {
    cluster.client(node).with_header("quorate-token", TOKEN)
}

fn failover(cluster: &Cluster, node: usize) -> Value {
    client(cluster, node).call_with_retry("GET", "/v1/failover", None).1
}

fn primary(cluster: &Cluster) -> usize {
    let is_primary = |node: &usize| cluster.client(*node).probe("/primary");
    cluster.until(|| cluster.running().into_iter().find(is_primary))
}

#[test]
fn an_open_page_follows_the_loss_of_the_leader_the_quorum_and_its_own_node() {
    let Some(program) = chromium() else { return };
    let (mut cluster, leader) = cluster_with_token();
    let [seen, other] = [1, 2].map(|step| (leader + step) % 3);
    let body = json!({"ttl_ms": 3_600_000});
    client(&cluster, seen).call_with_retry("POST", "/v1/locks/deploy/acquire", Some(&body));

    let mut page = Page::open(&program, cluster.api_address(seen));
    page.sees("This node needs a token");
    page.sign_in("“a-secret”");
    page.sees("This node rejected the token");
    assert_eq!(page.value(NEW_TIMERS), 0, "it would fill the log");
    page.sign_in(TOKEN);
    for text in ["All is well", "eu-central-1a", &format!("version {}", env!("CARGO_PKG_VERSION"))]
    {
        page.sees(text);
    }
    page.is_readable();

    let dead = cluster.id(leader).to_owned();
    cluster.kill(leader);
    page.sees(&format!("{dead} is not responding"));
    page.sees(&format!("Start {dead} again"));
    page.is_readable();

    cluster.kill(other);
    page.sees("The lag of the members couldn't be loaded");
    page.choose("Locks");
    page.sees("This may be old data");
    page.lists_first(&["deploy"]);

    for node in [leader, other] {
        cluster.start_node(node).expect("the node starts");
    }
    page.until("document.body.innerText.includes('old data')", false);
    cluster.daemon(seen).expect("it runs").signal("STOP").expect("it runs");
    page.choose("With waiters 0");
    page.until("document.querySelector('#view section').ariaBusy", "true");
    page.value("history.back()");
    cluster.kill(seen);
    page.sees(&format!("{} is not responding", cluster.id(seen)));
    page.sees("Old data from");
    page.lists_first(&["deploy"]);

    // The other node's page gets the token, and shows the same view.
    page.choose(&format!("Open the dashboard of {}", cluster.id(other)));
    page.0.switch_to(&format!("http://{}", cluster.api_address(other))).expect("a new tab");
    page.sees(&format!("as seen by {}", cluster.id(other)));
    page.lists_first(&["deploy"]);
}

#[test]
fn the_advice_about_the_primary_can_be_followed_and_no_move_is_reported_twice() {
    let Some(program) = chromium() else { return };
    let (mut cluster, _) = cluster_with_token();
    let mut restarted = primary(&cluster);
    let mut moves = 0;
    while moves < 3 || failover(&cluster, primary(&cluster))["state"] == "NORMAL" {
        restarted = primary(&cluster);
        let ready = || failover(&cluster, restarted)["secondary_nodes"].as_array().map(Vec::len);
        cluster.until(|| ready().filter(|count| *count == 2));
        cluster.kill(restarted);
        let next = primary(&cluster);
        let reason = format!("{} gave up its lock or failed", cluster.id(restarted));
        cluster.until(|| cluster.log(next).contains(&reason).then_some(()));
        cluster.start_node(restarted).expect("the node starts");
        moves += 1;
    }

    let api = cluster.api_address(restarted);
    let mut page = Page::signed_in(&program, format!("{api}/#/events?q=primary"), TOKEN);
    let present = cluster.id(primary(&cluster));
    page.sees(&format!("{present} is primary: it already was when this node started"));
    assert!(!page.text().contains("in place of"), "{}", page.text());

    page.choose("Overview");
    page.sees("failback is suspended");
    let (_, status) = ctl_at(api, &format!("--token {TOKEN} status"));
    assert!(status.contains("To allow the failback, resume failover: `quoratectl"), "{status}");
    page.act("Resume failover", "resume");
    page.until("document.body.innerText.includes('suspended')", false);

    let id = cluster.id(restarted);
    page.act(&format!("Make {id} primary"), id);
    assert!(cluster.client(restarted).probe("/primary"), "{}", cluster.logs());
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
    let _lock = node.state().lock("deploy", std::time::Duration::from_secs(600)).await;

    let mut page = Page::open(&program, &path);
    page.sees("n1 is the leader");
    page.value("location.href = location.pathname + '/#/locks'");
    page.lists_first(&["deploy"]);
    assert!(!page.offers("Release the lock deploy"), "without a token, the node would refuse it");

    let markup = "try { document.body.innerHTML = '<b>'; } catch (error) { error.name }";
    assert_eq!(page.value(markup), "TypeError", "the browser must refuse to parse text as markup");

    // A hidden tab sends no requests, and a visible one starts again at once.
    let hide = |is_hidden| {
        format!(
            "Object.defineProperty(document, 'hidden', {{ value: {is_hidden}, configurable: true }});
            document.dispatchEvent(new Event('visibilitychange'));"
        )
    };
    for (is_hidden, timers) in [(true, 0), (false, 1)] {
        let refreshes = page.value("newestRefresh");
        page.value(&hide(is_hidden));
        assert!(is_hidden || page.value("newestRefresh") != refreshes);
        assert_eq!(page.value(NEW_TIMERS), timers);
    }
    node.shutdown().await;
}
