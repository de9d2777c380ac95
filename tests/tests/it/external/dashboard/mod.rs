//! The dashboard in a real browser. `page` drives it as a user does.

mod actions;
mod cluster;
mod lists;
mod page;
mod scale;

use std::net::SocketAddr;
use std::path::PathBuf;

use quorate::Node;
use quorate_tests::{Browser, skip};
use tempfile::TempDir;

use crate::embedded::{address, config};

const TOKEN: &str = "a-secret-of-the-test";
const READ_TOKEN: &str = "a-secret-for-readers";

/// The path of the browser. Skips the test and returns `None` if there is none.
pub(super) fn chromium() -> Option<PathBuf> {
    let program = Browser::find();
    if program.is_none() {
        skip(std::thread::current().name().unwrap_or_default(), "Chromium is not installed");
    }
    program
}

/// A node in this process with both tokens, and the address of its API.
async fn node_with_tokens(directory: &TempDir) -> (Node, SocketAddr) {
    let api = address();
    let config =
        config(directory).api_bind(api).api_token(TOKEN).flag("api.read_token", READ_TOKEN);
    let node = Node::builder(config.build().expect("valid"));
    (quorate_api::start(node).await.expect("it starts"), api)
}
