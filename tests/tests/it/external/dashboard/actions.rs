//! The actions on jobs and locks, their confirmation, and their failures.

use std::future::ready;
use std::time::Duration;

use axum::response::Redirect;
use axum::routing::post;
use quorate::Node;

use super::page::Page;
use super::{READ_TOKEN, TOKEN, chromium, node_with_tokens};
use crate::common::ctl_at;
use crate::embedded::config;
use crate::jobs::FAR_AWAY;

#[tokio::test(flavor = "multi_thread")]
async fn each_row_has_the_actions_that_work_and_the_focus_stays() {
    let Some(program) = chromium() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let (node, api) = node_with_tokens(&directory).await;
    let state = node.state();
    let mut attempts = 0;
    tokio::spawn(state.job("payroll").attempts(1).try_run(move |_| {
        attempts += 1;
        ready(Err(format!("failure {attempts}").into()))
    }));
    tokio::spawn(state.job("feed").try_run(async |lock| {
        lock.ends().await;
        Ok(())
    }));
    for name in ["..", "shop/report"] {
        tokio::spawn(state.job(name).cron(FAR_AWAY, "UTC").try_run(async |_| Ok(())));
    }

    let mut page = Page::signed_in(&program, format!("{api}/#/jobs"), TOKEN);
    page.lists_first(&["payroll", "..", "feed", "shop/report"]);
    page.act("Retry the given-up run of payroll", "retry");
    page.sees("failure 2");

    // The row moves up, and the same button now resumes the job.
    page.act("Pause the job shop/report", " Pause");
    page.lists_first(&["payroll", "shop/report", "..", "feed"]);
    page.until("document.activeElement.ariaLabel", "Resume the job shop/report");
    page.press("Tab");
    page.until("document.activeElement.ariaLabel", "Run the job shop/report now");

    page.act("Run the job .. now", "run");
    page.sees("Run the job .. now: requested.");
    page.sees("History: succeeded");

    page.focus("Restart the job feed");
    assert!(!page.offers("Run the job feed now"));
    page.act("Pause the job feed", "pause");
    page.until("document.querySelector('[data-key=feed] .chip').innerText", "paused");
    assert!(!page.offers("Run the job feed now"));
    state.jobs().pause("payroll").await.expect("it is stored");
    page.focus("Resume the job payroll");
    page.until("document.querySelector('[data-key=payroll] .error').innerText", "failure 2");
    let (_, advice) = ctl_at(&api.to_string(), &format!("--token {TOKEN} jobs"));
    assert!(advice.contains("payroll: after `quoratectl jobs resume`"), "{advice}");
    page.choose("Overview");
    page.sees("The jobs feed, payroll and shop/report are paused.");

    // A row that goes away leaves the focus in its list.
    let lock = state.lock("..", Duration::from_secs(600)).await.expect("it is free");
    page.choose("Locks");
    page.act("Release the lock ..", "release");
    page.sees("No lock is held.");
    page.until("document.activeElement.innerText", "Locks");
    assert!(lock.state().set("key", "value").await.is_err(), "the holder is fenced");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_action_looks_like_a_failure() {
    let Some(program) = chromium() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let (node, api) = node_with_tokens(&directory).await;
    let state = node.state();
    let hour = Duration::from_secs(3_600);
    let first = state.acquire_lock("deploy", hour, hour).await.unwrap().expect("it is free");
    let error = "document.querySelector('dialog[open] .bad[role=alert]')?.innerText";

    let mut page = Page::signed_in(&program, format!("{api}/#/locks"), READ_TOKEN);
    page.send("Release the lock deploy", "relax");
    page.until(error, "Nothing was sent. Type release to confirm.");
    assert_eq!(page.value("byId('action-word').autocapitalize"), "none");
    assert_eq!(page.value("byId('action-token').value"), "");
    page.fill("#action-word", "release");
    page.fill("#action-token", READ_TOKEN);
    page.press("Enter");
    page.until(error, "Failed: this is not the node's api.token");

    // The lock changes hands while the dialog shows the first holder.
    let waiter = state.clone();
    let waiting = tokio::spawn(async move { waiter.acquire_lock("deploy", hour, hour).await });
    page.sees("1 waiting");
    assert!(state.release_lock("deploy", first).await.unwrap());
    let second = waiting.await.unwrap().unwrap().expect("its turn has come");
    page.fill("#action-token", TOKEN);
    page.press("Enter");
    page.until(&format!("{error}.includes('has changed hands')"), true);
    assert!(state.extend_lock("deploy", second).await.unwrap());
    page.press("Escape");
    page.until("document.activeElement.ariaLabel", "Release the lock deploy");
    assert_eq!(page.value("byId('result').innerText"), "");

    // The row goes away while its dialog is open.
    page.press("Enter");
    assert!(state.release_lock("deploy", second).await.unwrap());
    page.sees("No lock is held.");
    page.press("Escape");
    page.until("document.activeElement.innerText", "Locks");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_response_of_a_proxy_does_not_count_as_success() {
    let Some(program) = chromium() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let config = config(&directory).enable_failover().flag("api.insecure", "true").api_token(TOKEN);
    let node = Node::builder(config.build().expect("valid")).start().await.expect("it starts");
    let api = quorate_api::router(&node).expect("it is allowed");
    for proxy in [post(async || Redirect::to("/v1/status")), post(async || "{}")] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let app = axum::Router::new().route("/v1/failover/pause", proxy);
        tokio::spawn(axum::serve(listener, app.fallback_service(api.clone())).into_future());
        let mut page = Page::signed_in(&program, address, TOKEN);
        page.send("Pause failover", "pause");
        page.sees("the outcome is unknown");
        page.sees("not from a quorate node");
    }
    node.shutdown().await;
}
