//! A client whose tokio runtime shuts down.

use std::net::TcpListener;
use std::pin::pin;
use std::sync::mpsc;
use std::task::{Context, Waker};

use quorate_client::Client;
use tokio::runtime::Runtime;

use crate::WAIT_MAX;

/// A task that never yields would keep its process from exiting.
#[test]
fn a_call_yields_if_its_runtime_starts_no_more_tasks() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let shut_down = Runtime::new().unwrap().handle().clone();
    let (sender, has_yielded) = mpsc::channel();
    std::thread::spawn(move || {
        let _inside = shut_down.enter();
        let call = pin!(Client::builder().connect([address]));
        sender.send(call.poll(&mut Context::from_waker(Waker::noop())).is_pending())
    });
    assert_eq!(has_yielded.recv_timeout(WAIT_MAX), Ok(true));
}
