//! Errors as problem details (RFC 9457): the reason, whether the request had an effect, and the
//! fix.

use std::time::Duration;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use quorate::errors::{ChangeRefused, Failure, LockError, UnknownOutcome};
use quorate::internal::{KeyringError, RingError};
use quorate::state::ConsistencyLevel;
use quorate::status::LogId;
use quorate::{Error, ErrorKind, NodeId, merged};
use quorate_kv::Rejection;
use serde::Serialize;

use super::meta::{LogIdBody, Meta};
use super::responder::Responder;

/// Whether an unsuccessful request may have had an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RequestOutcome {
    Failed,
    Unknown,
}

/// An error as the client reads it. Boxed, to keep the `Result` of the handlers small.
#[derive(Debug)]
pub(crate) struct Problem(Box<Details>);

#[derive(Debug, Serialize)]
struct Details {
    #[serde(rename = "type")]
    kind: String,
    title: &'static str,
    status: u16,
    detail: String,
    code: &'static str,
    outcome: RequestOutcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    guard: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_after_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader_api: Option<String>,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    write: Option<WriteProgress>,
    meta: Meta,
}

/// The progress of a write that did not reach its consistency level.
#[derive(Debug, Default, Serialize)]
struct WriteProgress {
    /// The log entry of the write, if the leader has appended one.
    #[serde(skip_serializing_if = "Option::is_none")]
    log_id: Option<LogIdBody>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wanted: Option<String>,
    /// The highest level that the write has reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    reached: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    acked: Option<Vec<String>>,
    /// The nodes that are unreachable or have not acknowledged the write.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    written: Option<bool>,
}

fn names(ids: &[NodeId]) -> Option<Vec<String>> {
    Some(ids.iter().map(ToString::to_string).collect())
}

/// Shortens a text that quotes a large input.
fn start_of(detail: String) -> String {
    match detail.char_indices().nth(DETAIL_MAX) {
        Some((end, _)) => format!("{}…", &detail[..end]),
        None => detail,
    }
}

/// The longest `detail`, in characters.
const DETAIL_MAX: usize = 1_000;

impl Problem {
    pub(crate) fn new(
        app: &dyn Responder,
        what: (u16, &'static str, &'static str),
        outcome: RequestOutcome,
        detail: impl Into<String>,
    ) -> Self {
        Self::with_meta(app.meta(), what, outcome, detail)
    }

    /// The node is still loading its state. Clients try again, or try another node.
    pub(crate) fn starting(progress: &str) -> Self {
        let what = (503, "starting", "starting");
        let detail = format!("this node is {progress}");
        Self::with_meta(Meta::default(), what, RequestOutcome::Failed, detail).retry_after(1_000)
    }

    /// The request has no `meta`, because it never reached a route.
    pub(crate) fn head_too_large(bytes_max: usize, headers_max: usize) -> Self {
        let detail = format!(
            "the path, the query and the headers of a request may have at most {bytes_max} bytes, and there may be \
             at most {headers_max} headers: send values in the body"
        );
        let what = (431, "too_large", "too large");
        Self::with_meta(Meta::default(), what, RequestOutcome::Failed, detail)
    }

    fn with_meta(
        meta: Meta,
        (status, code, title): (u16, &'static str, &'static str),
        outcome: RequestOutcome,
        detail: impl Into<String>,
    ) -> Self {
        Self(Box::new(Details {
            kind: format!("urn:quorate:{code}"),
            title,
            status,
            detail: start_of(detail.into()),
            code,
            outcome,
            guard: None,
            hint: None,
            retry_after_ms: None,
            leader_api: None,
            write: None,
            meta,
        }))
    }

    fn failed(
        app: &dyn Responder,
        what: (u16, &'static str, &'static str),
        detail: String,
    ) -> Self {
        Self::new(app, what, RequestOutcome::Failed, detail)
    }

    pub(crate) fn bad_request(app: &dyn Responder, detail: impl Into<String>) -> Self {
        Self::failed(app, (400, "bad_request", "the request cannot be read"), detail.into())
    }

    pub(crate) fn unknown_field(app: &dyn Responder, detail: String, hint: Option<String>) -> Self {
        Self::failed(app, (400, "unknown_field", "a field is unknown"), detail).with_hint(hint)
    }

    pub(crate) fn not_found(app: &dyn Responder, detail: String) -> Self {
        Self::failed(app, (404, "key_not_found", "not found"), detail)
    }

    pub(crate) fn too_large(app: &dyn Responder, detail: String) -> Self {
        Self::failed(app, (413, "too_large", "too large"), detail)
    }

    /// The request lacks the token that it needs. Nothing was changed.
    pub(crate) fn unauthorised(app: &dyn Responder, options: &[&str]) -> Self {
        let token = options.join("` or `");
        let detail = format!("send `{token}` of this node: `Authorization: Bearer TOKEN`");
        Self::failed(app, (401, "unauthorised", "no valid token"), detail)
    }

    /// A browser sent the request for a web page. Nothing was changed.
    pub(crate) fn from_web_page(app: &dyn Responder) -> Self {
        let detail = "web pages may only read, unless the option `api.token` is set".to_owned();
        Self::failed(app, (403, "forbidden", "refused for web pages"), detail)
    }

    /// The request was sent to a name that an API without a token doesn't answer to. Nothing was changed.
    pub(crate) fn foreign_host(app: &dyn Responder) -> Self {
        let detail = "without a token, `Host` must be an IP address, localhost or `api.advertise`: use one of \
                      those, or set `api.token` or `api.insecure`";
        Self::failed(app, (403, "forbidden", "refused for this host name"), detail.to_owned())
    }

    /// The client did not send the whole body in time. Nothing was changed.
    pub(crate) fn body_late(app: &dyn Responder, waited: Duration) -> Self {
        let detail = format!("the body did not arrive within {waited:?}");
        Self::failed(app, (408, "deadline", "the body arrived too late"), detail)
    }

    /// This node has no rolled-back writes with this id, or they were resubmitted or discarded.
    pub(crate) fn no_rolled_back_writes(app: &dyn Responder, id: LogId) -> Self {
        Self::not_found(app, format!("this node has no rolled-back writes with the id {id}"))
    }

    /// The path does not exist. The code differs from that of an absent key.
    pub(crate) fn no_such_path(app: &dyn Responder, path: &str) -> Self {
        let detail = format!("there is no route {path}; the state is below /v1/kv");
        let has_key = path.starts_with("/v1/kv/") || path.starts_with("/v1/ttl/");
        let hint =
            has_key.then(|| "write a leading, trailing or double / of a key as %2F".to_owned());
        Self::failed(app, (404, "bad_request", "no such path"), detail).with_hint(hint)
    }

    /// A part of the API that is not implemented yet.
    pub(crate) fn not_implemented(app: &dyn Responder, what: &str) -> Self {
        let detail = format!("{what}: not implemented in this version");
        Self::failed(app, (501, "feature_disabled", "not implemented"), detail)
    }

    pub(crate) fn disabled(app: &dyn Responder) -> Self {
        let detail = "the shared state is disabled: set `state.enabled`".to_owned();
        Self::failed(app, (503, "feature_disabled", "the feature is disabled"), detail)
    }

    /// The node has no multi-master data.
    pub(crate) fn not_merged(app: &dyn Responder) -> Self {
        let detail = "this node has no multi-master data: set `replication.mode` to `multi_master`";
        let what = (503, "feature_disabled", "the feature is disabled");
        Self::failed(app, what, detail.to_owned())
    }

    /// A write of multi-master data that was not acknowledged.
    pub(crate) fn of_merged(app: &dyn Responder, error: &merged::WriteError) -> Self {
        use merged::WriteError;
        let detail = error.to_string();
        match error {
            WriteError::Unavailable { .. } | WriteError::Empty | WriteError::Removed => {
                let what = (503, "no_quorum", "too few nodes are reachable for this level");
                Self::failed(app, what, detail).retry_after(500)
            }
            WriteError::Busy { .. } => {
                Self::failed(app, (429, "overloaded", "overloaded"), detail).retry_after(100)
            }
            WriteError::Full { .. } => {
                Self::failed(app, (507, "state_full", "the multi-master data is full"), detail)
            }
            WriteError::TooLarge { .. } => Self::too_large(app, detail),
            WriteError::Name { .. } | WriteError::Overflow => Self::bad_request(app, detail),
            _ => Self::new(
                app,
                (504, "deadline", "no response in time"),
                RequestOutcome::Unknown,
                detail,
            ),
        }
    }

    /// The node does not encrypt its gossip.
    pub(crate) fn no_keyring(app: &dyn Responder) -> Self {
        let detail = "this node has no keyring".to_owned();
        Self::failed(app, (503, "feature_disabled", "the feature is disabled"), detail)
    }

    /// A change of the keyring that was refused. The keyring is unchanged.
    pub(crate) fn of_keyring(app: &dyn Responder, error: &KeyringError) -> Self {
        let what = match error {
            KeyringError::Key(_) => (400, "bad_request", "the request cannot be read"),
            KeyringError::Ring(RingError::Unknown { .. }) => (404, "key_not_found", "not found"),
            KeyringError::Ring(RingError::InUse { .. }) => {
                (412, "guard_refused", "the key is in use")
            }
            KeyringError::Ring(_) => (409, "conflict", "the keyring does not allow it"),
            _ => (500, "internal", "internal error"),
        };
        Self::failed(app, what, error.to_string())
    }

    /// An internal error that occurred before the request had any effect.
    pub(crate) fn internal(app: &dyn Responder, detail: String) -> Self {
        Self::failed(app, (500, "internal", "internal error"), detail)
    }

    /// This node is not the leader, and the client forbids forwarding.
    pub(crate) fn not_here(app: &dyn Responder) -> Self {
        let detail = "this node is not the leader, and the request forbids forwarding".to_owned();
        let mut problem =
            Self::failed(app, (421, "not_here", "send the request to the leader"), detail);
        problem.0.leader_api = problem.0.meta.leader_api().map(str::to_owned);
        problem
    }

    /// The same problem for a request that cannot have had an effect.
    pub(crate) fn without_effect(mut self) -> Self {
        self.0.outcome = RequestOutcome::Failed;
        self
    }

    /// The same problem for a request that may have taken effect, in part or in an earlier attempt.
    pub(crate) fn with_unknown_outcome(mut self) -> Self {
        self.0.outcome = RequestOutcome::Unknown;
        self
    }

    /// The same problem, with the `revision` at which it was found in its `meta`.
    pub(crate) fn at(mut self, revision: u64) -> Self {
        self.0.meta = self.0.meta.at(revision);
        self
    }

    pub(crate) fn with_status(mut self, status: u16) -> Self {
        self.0.status = status;
        self
    }

    pub(crate) fn with_hint(mut self, hint: Option<String>) -> Self {
        self.0.hint = hint;
        self
    }

    const fn guarded(mut self, guard: &'static str) -> Self {
        self.0.guard = Some(guard);
        self
    }

    pub(crate) fn too_many_waits(app: &dyn Responder) -> Self {
        let detail = "watches, event streams and waits for locks may use at most three quarters of this node's \
                      connections: close some, use another node, or raise its memory or its open-file limit";
        Self::failed(app, (429, "overloaded", "overloaded"), detail.to_owned()).retry_after(1_000)
    }

    /// Other requests have taken the memory for bodies. Nothing was changed.
    pub(crate) fn no_memory(app: &dyn Responder) -> Self {
        let detail = "other large requests and responses take all the memory that this node has for them: try again, \
                      or give it more memory";
        Self::failed(app, (429, "overloaded", "overloaded"), detail.to_owned()).retry_after(100)
    }

    pub(crate) fn other_backup(app: &dyn Responder) -> Self {
        let detail =
            "this node is transferring another backup: try again later, or use another node";
        Self::failed(app, (429, "overloaded", "overloaded"), detail.to_owned()).retry_after(1_000)
    }

    pub(crate) fn detail(&self) -> &str {
        &self.0.detail
    }

    /// Whether the request was for a feature that is off.
    pub(crate) fn is_disabled(&self) -> bool {
        self.0.code == "feature_disabled"
    }

    pub(crate) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(&self.0).unwrap_or_default()
    }

    fn retry_after(mut self, millis: u64) -> Self {
        self.0.retry_after_ms = Some(millis);
        self
    }

    /// A request that had no effect.
    pub(crate) fn of_failure(app: &dyn Responder, failure: &Failure) -> Self {
        let detail = failure.to_string();
        match failure {
            Failure::NoLeader | Failure::NotLeading => {
                Self::failed(app, (503, "no_leader", "no leader"), detail).retry_after(200)
            }
            Failure::NoQuorum => {
                Self::failed(app, (503, "no_quorum", "no quorum"), detail).retry_after(500)
            }
            Failure::Overloaded => {
                Self::failed(app, (429, "overloaded", "overloaded"), detail).retry_after(100)
            }
            Failure::Rejected(rejection) => Self::of_rejection(app, rejection),
            Failure::Change(refused) => Self::of_change(app, refused, detail),
            Failure::Stopping => Self::failed(app, (503, "stopping", "stopping"), detail),
            Failure::ForwardLost => {
                Self::failed(app, (503, "forward_lost", "the leader was lost"), detail)
                    .retry_after(200)
            }
            Failure::NoTransferTarget => {
                Self::failed(app, (412, "guard_refused", "no node can take over"), detail)
            }
            Failure::TransferInProgress | Failure::TransferTimedOut => {
                let what = (409, "conflict", "leadership was not transferred");
                Self::failed(app, what, detail).retry_after(500)
            }
            Failure::Unavailable { level, missing } => {
                let what = (503, "no_quorum", "too few nodes are reachable for this level");
                Self::failed(app, what, detail).retry_after(500).with_write(WriteProgress {
                    wanted: Some(level.to_string()),
                    missing: names(missing),
                    written: Some(false),
                    ..WriteProgress::default()
                })
            }
            Failure::TtlBlocked { .. } => {
                Self::failed(app, (503, "ttl_blocked", "a member is down"), detail)
            }
            Failure::Disabled => Self::disabled(app),
            Failure::Behind => Self::failed(app, (504, "deadline", "the node is behind"), detail),
            Failure::NeedsUpgrade { .. } => Self::failed(
                app,
                (501, "needs_upgrade", "the leader runs an older release"),
                detail,
            ),
            Failure::LevelNotOffered { .. } | Failure::OlderRelease | Failure::Unsupported(_) => {
                Self::failed(app, (501, "feature_disabled", "not implemented"), detail)
            }
            _ => Self::failed(app, (500, "internal", "internal error"), detail),
        }
    }

    /// Another owner held the lock for the whole wait.
    pub(crate) fn lock_held(app: &dyn Responder, name: &str) -> Self {
        let detail = format!("another owner holds `{name}`: `GET /v1/locks/{name}` shows it");
        Self::failed(app, (409, "lock_held", "the lock is held"), detail).retry_after(500)
    }

    /// A call to the shared state that did not succeed.
    pub(crate) fn of_error(app: &dyn Responder, error: &Error) -> Self {
        if let Some(failure) = error.failure() {
            return Self::of_failure(app, failure);
        }
        if let Some(error) = error.lock_error() {
            return Self::of_lock(app, error);
        }
        match error.unknown_outcome() {
            Some(outcome) => Self::of_unknown_outcome(app, outcome),
            None if error.kind() == ErrorKind::Unavailable => {
                Self::failed(app, (504, "deadline", "no time left"), error.to_string())
            }
            None if error.kind() == ErrorKind::Rejected => {
                Self::bad_request(app, error.to_string())
            }
            None => Self::internal(app, error.to_string()),
        }
    }

    /// The delete of a prefix has ended early.
    pub(crate) fn partly_deleted(app: &dyn Responder, detail: String) -> Self {
        let what = (504, "deadline", "some keys may remain");
        let hint = "repeat the request until it succeeds".to_owned();
        Self::new(app, what, RequestOutcome::Unknown, detail).with_hint(Some(hint))
    }

    /// Whether the request was refused because the leader's release lacks its query.
    pub(crate) fn needs_upgrade(&self) -> bool {
        self.0.code == "needs_upgrade"
    }

    /// A lock that was not acquired.
    fn of_lock(app: &dyn Responder, error: &LockError) -> Self {
        let detail = error.to_string();
        match error {
            LockError::Deadlock { .. } => {
                Self::failed(app, (409, "deadlock", "waiting would deadlock"), detail)
            }
            LockError::Reserved => Self::bad_request(app, detail),
            _ => Self::new(
                app,
                (504, "deadline", "no response in time"),
                RequestOutcome::Unknown,
                detail,
            ),
        }
    }

    fn with_write(mut self, write: WriteProgress) -> Self {
        self.0.write = Some(write);
        self
    }

    /// A change of the members that was refused. The members are unchanged.
    fn of_change(app: &dyn Responder, refused: &ChangeRefused, detail: String) -> Self {
        match refused {
            ChangeRefused::UnderWay | ChangeRefused::NotReady => {
                let what = (409, "conflict", "not possible now");
                Self::failed(app, what, detail).retry_after(500)
            }
            ChangeRefused::UnknownNode { .. } => {
                Self::failed(app, (404, "key_not_found", "no such member"), detail)
            }
            ChangeRefused::AlreadyMember { .. } => {
                Self::failed(app, (409, "conflict", "already a member"), detail)
            }
            ChangeRefused::NotCaughtUp { .. } => {
                let what = (412, "guard_refused", "the learner is behind");
                Self::failed(app, what, detail).guarded("caught_up").retry_after(1_000)
            }
            ChangeRefused::NotConnected { .. } => {
                Self::failed(app, (412, "guard_refused", "the node is not connected"), detail)
                    .guarded("connected")
                    .retry_after(1_000)
            }
            ChangeRefused::OlderRelease { .. } => {
                let what = (412, "guard_refused", "the node runs an older release");
                Self::failed(app, what, detail).guarded("release")
            }
            ChangeRefused::WouldLoseQuorum { .. } | ChangeRefused::LastVoter { .. } => {
                let what = (412, "guard_refused", "the quorum would be lost");
                Self::failed(app, what, detail).guarded("quorum")
            }
            ChangeRefused::AutopilotWouldUndo { .. } => {
                let what = (412, "guard_refused", "the autopilot would undo the change");
                Self::failed(app, what, detail).guarded("autopilot")
            }
            ChangeRefused::TooManyMembers { .. } => {
                Self::failed(app, (412, "guard_refused", "too many members"), detail)
                    .guarded("members")
            }
            _ => Self::failed(app, (400, "bad_request", "the change is invalid"), detail),
        }
    }

    fn of_rejection(app: &dyn Responder, rejection: &Rejection) -> Self {
        let detail = rejection.to_string();
        match rejection {
            Rejection::SeqReused => {
                let what = (422, "seq_reused", "the number belongs to another command");
                Self::failed(app, what, detail)
            }
            Rejection::TooManySessions { .. } | Rejection::TooManyLocks { .. } => {
                Self::failed(app, (429, "overloaded", "overloaded"), detail).retry_after(1_000)
            }
            Rejection::TooLarge { .. } => Self::too_large(app, detail),
            Rejection::Full { .. } => {
                Self::failed(app, (507, "state_full", "the state is full"), detail)
            }
            Rejection::LockLost => {
                // A request names its lock, so the advice for scopes doesn't apply.
                let detail = "the lock was lost, so nothing was written: acquire it again";
                Self::failed(app, (409, "lock_lost", "the lock was lost"), detail.to_owned())
            }
            Rejection::AlreadyApplied => {
                Self::failed(app, (409, "conflict", "already applied"), detail)
            }
            _ => Self::bad_request(app, detail),
        }
    }

    /// A request that may have had an effect.
    pub(crate) fn of_unknown_outcome(app: &dyn Responder, unknown: &UnknownOutcome) -> Self {
        let what = match unknown {
            UnknownOutcome::Deadline => (504, "deadline", "no response in time"),
            UnknownOutcome::Deposed { .. } => (504, "deposed", "the leader changed"),
            UnknownOutcome::ForwardLost => (504, "forward_lost", "the leader was lost"),
            UnknownOutcome::TransferPending => {
                (504, "deadline", "leadership is still being transferred")
            }
            UnknownOutcome::Stopping => (503, "stopping", "stopping"),
            UnknownOutcome::Session(Rejection::SeqForgotten) => {
                (409, "seq_forgotten", "the response is no longer stored")
            }
            UnknownOutcome::Indeterminate { .. } => {
                (504, "indeterminate", "the level was not reached in time")
            }
            UnknownOutcome::Session(_) => (410, "session_expired", "the session has ended"),
            _ => (500, "internal", "internal error"),
        };
        let hint = "in a session, retry with the same Quorate-Seq; otherwise read before you retry";
        let problem = Self::new(app, what, RequestOutcome::Unknown, unknown.to_string());
        let write_query = |at: LogId| format!("GET /v1/writes/{}-{}", at.term.0, at.index.0);
        match unknown {
            UnknownOutcome::Indeterminate { log_id, wanted, reached, acked, missing } => {
                let hint = format!("{}?level={wanted}&wait_ms= waits for it", write_query(*log_id));
                problem.with_hint(Some(hint)).with_write(WriteProgress {
                    log_id: Some((*log_id).into()),
                    wanted: Some(wanted.to_string()),
                    reached: reached.as_ref().map(ConsistencyLevel::to_string),
                    acked: names(acked),
                    missing: names(missing),
                    written: None,
                })
            }
            UnknownOutcome::Deposed { at: Some(at) } => {
                let hint = format!("{} shows whether it was committed", write_query(*at));
                let log_id = Some((*at).into());
                problem
                    .with_hint(Some(hint))
                    .with_write(WriteProgress { log_id, ..WriteProgress::default() })
            }
            // The session or the stored response is gone, so a retry would get the same error.
            UnknownOutcome::Session(_) => {
                let hint = "read whether the write took effect; then use a new session or number";
                problem.with_hint(Some(hint.to_owned()))
            }
            _ => problem.with_hint(Some(hint.to_owned())),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let body = self.to_json();
        let details = self.0;
        let status =
            StatusCode::from_u16(details.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let kind = [(header::CONTENT_TYPE, "application/problem+json")];
        let mut response = (status, kind, body).into_response();
        if let Some(millis) = details.retry_after_ms {
            // Whole seconds, for clients that know only the header.
            let seconds = HeaderValue::from(millis.div_ceil(1_000));
            response.headers_mut().insert(header::RETRY_AFTER, seconds);
        }
        response
    }
}
