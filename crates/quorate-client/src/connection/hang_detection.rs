//! Detects a hanging node: pings it while a response is overdue, and reports when it stays silent.
//!
//! `reconnect.rs` then dials the next node. The silent one may only be slow, so its connection stays in use until
//! another node has responded.

use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_kv::ClientRequest;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::connection::{CHECK_EVERY, Connection, ConnectionState};

impl Connection {
    /// Checks the node while a response is overdue, even if its caller has gone: later calls would wait in vain, too.
    pub(super) async fn monitor_liveness(&self, on_silence: impl Fn()) {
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
            if self.calls().is_silent {
                on_silence();
            }
        }
    }

    /// Sends a ping to a node with an overdue response, and closes the connection if the node stays silent.
    pub(super) fn check_liveness(&self, now: Instant) -> ConnectionState {
        let mut calls = self.calls();
        let last_heard = calls.last_heard;
        let open_ping = calls.last_ping.filter(|ping| last_heard <= *ping);
        let silence = open_ping.map_or(Duration::ZERO, |ping| now - ping);
        calls.is_silent = silence >= SILENT_MAX;
        let is_retired = calls.state != ConnectionState::Open;
        let is_ping_due =
            calls.last_ping.is_none_or(|ping| last_heard > ping && now - ping >= CHECK_EVERY);
        if silence >= DEAD_AFTER || (calls.is_silent && is_retired) {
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

/// How long a node may stay silent after a ping before the client looks for another one.
pub(super) const SILENT_MAX: Duration = Duration::from_millis(1_500);

/// How long a client takes to leave a node that hangs.
pub(crate) const SWITCH_MAX: Duration = CHECK_EVERY.saturating_add(SILENT_MAX);

/// How long a silent connection stays in use if no other node responds either.
const DEAD_AFTER: Duration = Duration::from_secs(10);
