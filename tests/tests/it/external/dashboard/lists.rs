//! What the lists show of names, errors, instances and values.

use std::future::pending;
use std::process::Command;
use std::time::Duration;

use quorate_client::Client;

use super::page::Page;
use super::{TOKEN, chromium, node_with_tokens};
use crate::common::{ctl_ok, single_node};
use crate::jobs::operators::NAME;

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test(flavor = "multi_thread")]
async fn long_names_and_foreign_errors_stay_readable_text() {
    const ERROR: &str = "Größe <i>überschritten</i>: 接続エラー";
    let Some(program) = chromium() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let (node, api) = node_with_tokens(&directory).await;
    let state = node.state();
    let long = "customer_invoice_reconciliation_export_0".repeat(5);
    for name in [&long, NAME] {
        tokio::spawn(state.job(name).attempts(1).try_run(async |_| Err(ERROR.into())));
    }
    tokio::spawn(state.job("feed").on("<u>host").try_run(|_| pending()));
    let _lock = state.owner(&long).lock(&long, HOUR).await.expect("it is free");
    let waiter = state.owner(long.to_uppercase()).within(HOUR);
    let name = long.clone();
    tokio::spawn(async move { waiter.lock(name, HOUR).await });
    state.set(&*long, "<script>".to_owned() + &long).await.expect("it is written");

    let mut page = Page::signed_in(&program, api, TOKEN);
    for text in [&format!("The job {long} has given up"), ERROR, "1 waiting"] {
        page.sees(text);
    }
    page.is_readable();
    page.choose("Jobs");
    for text in [NAME, "<u>host"] {
        page.sees(text);
    }
    page.value("document.querySelectorAll('details').forEach((it) => { it.open = true; })");
    page.is_readable();
    page.choose(&format!("Pause the job {long}"));
    page.sees(&format!("Pause the job {long}?"));
    page.is_readable();
    page.press("Escape");
    for (label, text) in [
        ("Locks", long.to_uppercase()),
        ("Events", "is the leader".to_owned()),
        ("Keys", "208 bytes".to_owned()),
        (&long, format!("<script>{long}")),
    ] {
        page.choose(label);
        page.sees(&text);
        page.is_readable();
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_keys_show_prefixes_counts_and_values() {
    let Some(program) = chromium() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let (node, api) = node_with_tokens(&directory).await;
    let state = node.state();
    let mut orders = state.transaction();
    for number in 100..160 {
        orders = orders.set(format!("order/{number}"), "paid");
    }
    assert!(orders.commit().await.expect("a response").succeeded);
    state.set(&b"\xff/raw"[..], &b"\xfe\0"[..]).await.expect("it is written");
    state.set("large", "ä".repeat(50_000)).await.expect("it is written");
    state.set_with_ttl("a b&c=#/cart", "tea", 10 * HOUR).await.expect("it is written");

    let mut page = Page::signed_in(&program, format!("{api}/#/keys"), TOKEN);
    page.lists_first(&["a b&c=#/…", "large", "order/…", "\\xff/…"]);
    page.choose("Count order/");
    page.sees("60 keys, 780 bytes");
    for (labels, texts) in [
        (&["a b&c=#/…", "a b&c=#/cart"][..], ["tea", "expires in 10 h"]),
        (&["\\xff/…", "\\xff/raw"], ["/gA=", "shown as base64"]),
        (&["large"], ["97.7 KiB, no TTL", "only its beginning is shown"]),
    ] {
        labels.iter().for_each(|label| page.choose(label));
        texts.iter().for_each(|text| page.sees(text));
        page.choose("All keys");
    }
    page.search("order/");
    page.lists_first(&["order/100"]);
    page.choose("Next");
    page.lists_first(&["order/150", "order/151"]);
    page.value("history.back()");
    page.lists_first(&["order/100"]);
    node.shutdown().await;
}

#[test]
fn an_instance_has_one_name_and_a_job_that_has_moved_shows_no_error() {
    let Some(program) = chromium() else { return };
    let cluster = single_node();
    let api = cluster.api_address(0);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let client = Client::builder().cluster_name("test").connect([cluster.cluster_address(0)]);
    let state = runtime.block_on(client).expect("a client").state();
    let _context = runtime.enter();
    let host = Command::new("uname").arg("-n").output().expect("it runs").stdout;
    let host = String::from_utf8_lossy(&host).trim().to_owned();
    let host = std::env::var("HOSTNAME").unwrap_or(host);
    let instance = format!("{host}:{}", std::process::id());

    let crashing = runtime.spawn(state.job("feed").on("doomed").try_run(|_| pending()));
    let mut page = Page::open(&program, format!("{api}/#/jobs"));
    page.sees("running");
    crashing.abort();
    runtime.spawn(state.job("feed").try_run(|_| pending()));
    runtime.spawn(state.spread("shards").job("shard/0").try_run(|_| pending()));
    page.choose("Jobs per instance");
    page.sees(&format!("{instance}: 2"));
    page.until("[...document.querySelectorAll('.chip')].map((it) => it.innerText)", ["running"; 2]);
    page.sees("History: interrupted");
    for text in [page.text(), ctl_ok(api, "jobs")] {
        assert!(!text.contains("the node died") && text.contains(&instance), "{text}");
    }

    let _lock = runtime.block_on(state.lock("invoice", HOUR)).expect("it is free");
    runtime.spawn(async move { state.within(HOUR).lock("invoice", HOUR).await });
    page.choose("Locks");
    page.sees("1 waiting");
    assert_eq!(page.text().matches(&format!("{instance}/")).count(), 2, "{}", page.text());
}
