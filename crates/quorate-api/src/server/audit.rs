//! [`AuditLog`]: logs what operators do, and the tokens that are refused.
//!
//! An action is logged before it runs, so that neither a crash nor a caller that hangs up can hide it. A second line follows
//! only if it doesn't succeed.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::{Query, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use quorate_core::internal::printable;
use quorate_core::{BootClock, Clock as _, Instant};
use serde_json::Value;

use crate::http::caller::Caller;
use crate::routes::access::{AUDIT_LOG, Audit};

/// Each kind of line with a bounded rate has its own budget, so that a flood of one doesn't hide the others.
#[derive(Debug, Default)]
pub(super) struct AuditLog(Mutex<BTreeMap<Kind, Budget>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    action: &'static str,
    is_delete: bool,
}

/// An action that has been logged.
pub(super) struct Logged {
    action: &'static str,
    target: String,
    from: String,
}

impl AuditLog {
    /// Logs `request` if its route calls for that. Its body must be in memory.
    pub(super) async fn record(
        &self,
        audit: Audit,
        caller: Caller,
        request: Request,
    ) -> (Request, Option<Logged>) {
        let is_change = !request.method().is_safe();
        let (action, is_data) = match audit {
            Audit::Export(action) => (action, false),
            Audit::Action(action) if is_change => (action, false),
            Audit::BulkWrite(action) if is_change => (action, true),
            Audit::Write(action) if is_change && caller.is_operator() => (action, true),
            _ => return (request, None),
        };
        let kind = Kind { action, is_delete: request.method() == Method::DELETE };
        let turn = if is_data { self.spend(kind) } else { Some(0) };
        let Some(omitted) = turn else { return (request, None) };
        let (parts, body) = request.into_parts();
        let body = to_bytes(body, usize::MAX).await.expect("the body is in memory");
        let logged = Logged { action, target: target(&parts, &body, is_data), from: from(caller) };
        tracing::info!(
            target: AUDIT_LOG,
            action,
            target = logged.target,
            from = logged.from,
            forwarded_for = forwarded_for(&parts.headers),
            token = caller.token.map_or("none", |token| token.option),
            omitted = (omitted > 0).then_some(omitted),
            "operator action"
        );
        (Request::from_parts(parts, Body::from(body)), Some(logged))
    }

    /// `token` describes what the request has sent.
    pub(super) fn refused<B>(&self, request: &hyper::Request<B>, token: &'static str) {
        let kind = Kind { action: "send a refused token", is_delete: false };
        let Some(omitted) = self.spend(kind) else { return };
        // Without the query, in which a confused client may have sent its token too.
        let path = percent_decode_str(request.uri().path()).decode_utf8_lossy();
        tracing::warn!(
            target: AUDIT_LOG,
            target = one_line(&format!("{} {path}", request.method())),
            from = from(Caller::of(request, None)),
            forwarded_for = forwarded_for(request.headers()),
            token,
            omitted = (omitted > 0).then_some(omitted),
            "refused a token"
        );
    }

    /// Returns how many lines of this kind were left out before this one, or `None` if this one is left out too.
    fn spend(&self, kind @ Kind { action, .. }: Kind) -> Option<u64> {
        let turn = self.0.lock().entry(kind).or_default().spend(BootClock.now());
        match turn {
            Turn::Log { omitted } => Some(omitted),
            Turn::FirstOmitted => {
                tracing::info!(target: AUDIT_LOG, action, "too many such requests: the rest of this minute's are only counted");
                None
            }
            Turn::Omitted => None,
        }
    }
}

impl Logged {
    pub(super) fn conclude(self, status: StatusCode) {
        if !status.is_success() {
            let Self { action, target, from } = self;
            let status = status.as_u16();
            tracing::info!(target: AUDIT_LOG, action, target, from, status, "the operator action did not report success");
        }
    }
}

/// Counts the requests of one minute.
#[derive(Debug, Default)]
struct Budget {
    since: Option<Instant>,
    requests: u64,
}

#[derive(Debug, PartialEq, Eq)]
enum Turn {
    Log { omitted: u64 },
    FirstOmitted,
    Omitted,
}

impl Budget {
    fn spend(&mut self, now: Instant) -> Turn {
        if self.since.is_none_or(|since| now.since(since) >= MINUTE) {
            let omitted = self.requests.saturating_sub(LINES_PER_MINUTE);
            *self = Self { since: Some(now), requests: 1 };
            return Turn::Log { omitted };
        }
        self.requests += 1;
        match self.requests.saturating_sub(LINES_PER_MINUTE) {
            0 => Turn::Log { omitted: 0 },
            1 => Turn::FirstOmitted,
            _ => Turn::Omitted,
        }
    }
}

const MINUTE: Duration = Duration::from_secs(60);
const LINES_PER_MINUTE: u64 = 30;

/// The method, the path, and what the query and the body say about the target. It never has a value or a secret.
fn target(request: &Parts, body: &[u8], is_data: bool) -> String {
    let path = percent_decode_str(request.uri.path()).decode_utf8_lossy();
    let mut text = format!("{} {path}", request.method);
    let query = Query::<Vec<(String, String)>>::try_from_uri(&request.uri).unwrap_or_default();
    for (name, value) in query.iter().filter(|(name, _)| TARGET_PARAMETERS.contains(&&**name)) {
        write!(text, " {name}={value}").expect("a string has room");
    }
    // The body of most writes of data is the value itself.
    if is_data && request.uri.path() != "/v1/txn" {
        return one_line(&text);
    }
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    let fields = TARGET_FIELDS.into_iter().map(|field| (field, &body[field]));
    let branches = ["then", "otherwise"].into_iter().filter_map(|branch| body[branch].as_array());
    let keys = branches.flatten().flat_map(|op| ["set", "delete"].map(|it| (it, &op[it]["key"])));
    for (name, value) in fields.chain(keys).filter(|(_, value)| !value.is_null()) {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        write!(text, " {name}={value}").expect("a string has room");
    }
    one_line(&text)
}

const TARGET_PARAMETERS: [&str; 3] = ["name", "prefix", "key_encoding"];

/// The fields of actions that may be logged. The `key` of the keyring is a secret.
const TARGET_FIELDS: [&str; 9] =
    ["node_id", "to", "with", "kind", "priority", "recoveries", "id", "plain", "fencing_token"];

fn from(caller: Caller) -> String {
    caller.address.map_or_else(|| "unknown".to_owned(), |address| address.to_string())
}

/// The client of a proxy. Anyone can send this header, so it only adds to the peer's address.
fn forwarded_for(headers: &HeaderMap) -> Option<String> {
    let addresses = headers.get_all("x-forwarded-for").iter().next_back()?;
    Some(one_line(&String::from_utf8_lossy(addresses.as_bytes())))
}

/// A caller's text, cut short, and unable to forge a line.
fn one_line(text: &str) -> String {
    match text.char_indices().nth(TEXT_MAX) {
        Some((end, _)) => printable(&text[..end]) + "…",
        None => printable(text),
    }
}

const TEXT_MAX: usize = 500;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_of_a_minute_counts_those_that_were_left_out() {
        let start = BootClock.now();
        let mut budget = Budget::default();
        for _ in 0..30 {
            assert_eq!(budget.spend(start), Turn::Log { omitted: 0 });
        }
        assert_eq!(budget.spend(start), Turn::FirstOmitted);
        assert_eq!(budget.spend(start + Duration::from_secs(59)), Turn::Omitted);
        assert_eq!(budget.spend(start + Duration::from_secs(60)), Turn::Log { omitted: 2 });
        assert_eq!(budget.spend(start + Duration::from_secs(61)), Turn::Log { omitted: 0 });
    }
}
