//! Detects a hanging node: pings it while a response is overdue, and closes the connection if it stays silent.
//!
//! Once the connection is closed, `reconnect.rs` moves the client to the next node.

use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_dist_state::ClientRequest;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::connection::{CHECK_EVERY, Connection, ConnectionState};

impl Connection {
    /// Checks the node while a response is overdue, even if its caller has gone: later calls would wait in vain, too.
    pub(super) async fn monitor_liveness(&self) {
        loop {
            let last = self.calls().next;
            sleep(CHECK_EVERY).await;
            // After a pause of this process, let the reader take the bytes that have arrived
            // meanwhile.
            yield_now().await;
            let oldest = self.calls().waiting.first_key_value().map(|(number, _)| *number);
            if oldest.is_some_and(|oldest| oldest <= last) {
                self.check_liveness(Instant::now());
            }
        }
    }

    /// Sends a ping to a node with an overdue response, and closes the connection if the node stays silent.
    pub(super) fn check_liveness(&self, now: Instant) -> ConnectionState {
        let mut calls = self.calls();
        let last_heard = calls.last_heard;
        let is_silent =
            calls.last_ping.is_some_and(|ping| last_heard <= ping && now - ping >= SILENT_MAX);
        let is_ping_due =
            calls.last_ping.is_none_or(|ping| last_heard > ping && now - ping >= CHECK_EVERY);
        if is_silent {
            calls.state = ConnectionState::Closed;
            self.state_changed.notify_one();
        } else if is_ping_due && calls.state != ConnectionState::Closed {
            calls.last_ping = Some(now);
            // A ping always fits into a frame.
            let _ = self.queue_frame(&mut calls, &ClientRequest::Ping);
            self.ping_ends.store(calls.queued_bytes, Ordering::Relaxed);
        }
        calls.state
    }

    pub(super) fn note_sent(&self, bytes: usize, now: impl FnOnce() -> Instant) {
        let before = self.sent.fetch_add(bytes as u64, Ordering::Relaxed);
        if before < self.ping_ends.load(Ordering::Relaxed) {
            self.calls().last_ping = Some(now());
        }
    }
}

/// How long a node may stay silent after a ping.
pub(super) const SILENT_MAX: Duration = Duration::from_millis(1_500);
