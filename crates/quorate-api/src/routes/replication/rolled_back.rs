//! `/v1/replication/rejected`: rolled-back writes, which this node removed from its log because a
//! new leader did not have them. An operator can resubmit or discard them.

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use quorate::internal::{Resubmitted, RolledBackBatch, RolledBackWrite, rolled_back_writes};
use quorate::parts::Command;
use quorate::state::{Expected, Op};
use quorate::status::LogId;
use quorate_kv::KeyWrite;
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::http::body;
use crate::http::encoding::{Encoding, KeyEncoding, key_text, text_of};
use crate::http::forwarding::refuse_forwarding;
use crate::http::meta::{LogIdBody, if_room, ok};
use crate::http::params::{self, deadline};
use crate::http::problem::Problem;

#[derive(Debug, Serialize)]
struct RolledBackListBody {
    rejected_tails: Vec<RolledBackSummary>,
}

/// A batch of rolled-back writes, without their content.
#[derive(Debug, Serialize)]
pub(crate) struct RolledBackSummary {
    id: String,
    writes: usize,
    first: Option<LogIdBody>,
    last: Option<LogIdBody>,
}

#[derive(Debug, Serialize)]
struct RolledBackBody {
    id: String,
    writes: Vec<WriteBody>,
}

/// A write as the client requested it.
#[derive(Debug, Serialize)]
struct WriteBody {
    log_id: LogIdBody,
    op: &'static str,
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_encoding: Option<KeyEncoding>,
    /// `null` deletes the key.
    value: Option<String>,
    encoding: Encoding,
    #[serde(flatten)]
    expected: ExpectedBody,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    otherwise: bool,
    /// The session and the sequence number, if the write had them.
    session: Option<u64>,
    seq: Option<u64>,
}

/// The condition of a compare-and-swap.
#[derive(Debug, Default, Serialize)]
struct ExpectedBody {
    #[serde(skip_serializing_if = "Option::is_none")]
    expected: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expected_encoding: Option<Encoding>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expected_revision: Option<u64>,
}

#[derive(Debug, Serialize)]
struct ResubmittedBody {
    written: u64,
    present: u64,
    in_doubt: u64,
}

#[derive(Debug, Serialize)]
struct DiscardedBody {
    discarded: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct EmptyBody {}

impl From<RolledBackBatch> for RolledBackSummary {
    fn from(RolledBackBatch { id, writes }: RolledBackBatch) -> Self {
        let log_id = |write: &RolledBackWrite| write.log_id.into();
        Self {
            id: name(id),
            first: writes.first().map(log_id),
            last: writes.last().map(log_id),
            writes: writes.len(),
        }
    }
}

impl WriteBody {
    /// One body for each change of a key. `otherwise` marks the changes of a transaction that take effect
    /// if its conditions are false.
    fn of(RolledBackWrite { log_id, command: Command { tag, op } }: RolledBackWrite) -> Vec<Self> {
        let (ops, alternatives) = match op {
            Op::Txn { then, otherwise, .. } => (then, otherwise),
            op => (vec![op], Vec::new()),
        };
        let body = |op: &Op, otherwise| {
            // The node stores only commands that change keys.
            let KeyWrite { key, expected, value, .. } = op.key_write()?;
            let name = match (expected, value) {
                (Some(_), _) => "cas",
                (None, Some(_)) => "set",
                (None, None) => "delete",
            };
            let (key, keys) = key_text(key, KeyEncoding::Utf8);
            let value = value.map(|value| text_of(value));
            Some(Self {
                log_id: log_id.into(),
                op: name,
                key: key.into_owned(),
                key_encoding: (keys != KeyEncoding::Utf8).then_some(keys),
                encoding: value.as_ref().map_or(Encoding::Utf8, |(_, encoding)| *encoding),
                value: value.map(|(text, _)| text.into_owned()),
                expected: expected.map_or_else(ExpectedBody::default, ExpectedBody::from),
                otherwise,
                session: tag.map(|tag| tag.session.0),
                seq: tag.map(|tag| tag.seq),
            })
        };
        let then = ops.iter().filter_map(|op| body(op, false));
        then.chain(alternatives.iter().filter_map(|op| body(op, true))).collect()
    }
}

impl From<&Expected> for ExpectedBody {
    fn from(expected: &Expected) -> Self {
        match expected {
            Expected::Absent => Self { expected: Some(None), ..Self::default() },
            Expected::Value(value) => {
                let (text, encoding) = text_of(value);
                let expected_encoding = Some(encoding);
                Self {
                    expected: Some(Some(text.into_owned())),
                    expected_encoding,
                    ..Self::default()
                }
            }
            Expected::Revision(revision) => {
                Self { expected_revision: Some(revision.0), ..Self::default() }
            }
        }
    }
}

/// The id of a batch in paths.
fn name(id: LogId) -> String {
    format!("{}-{}", id.term.0, id.index.0)
}

/// The rolled-back batches of this node.
pub(crate) async fn rolled_back_batches(app: &App) -> Result<Vec<RolledBackSummary>, Problem> {
    let batches = rolled_back_writes(&app.node.replication()).list().await;
    let batches = batches.map_err(|failure| Problem::of_failure(app, &failure))?;
    Ok(batches.into_iter().map(RolledBackSummary::from).collect())
}

fn id(app: &App, path: Result<Path<String>, PathRejection>) -> Result<LogId, Problem> {
    let text = params::path(app, path)?;
    super::write_status::log_id(&text).ok_or_else(|| {
        let detail =
            format!("`{text}` is not an id of rolled-back writes: use term-index, as in `id`");
        Problem::bad_request(app, detail)
    })
}

/// `GET /v1/replication/rejected`
pub(crate) async fn list(State(app): State<App>) -> Result<Response, Problem> {
    Ok(ok(&app, RolledBackListBody { rejected_tails: rolled_back_batches(&app).await? }))
}

/// `GET /v1/replication/rejected/{id}`
pub(crate) async fn read(
    State(app): State<App>,
    path: Result<Path<String>, PathRejection>,
) -> Result<Response, Problem> {
    let id = id(&app, path)?;
    let batch = rolled_back_writes(&app.node.replication()).read(id).await;
    let batch = batch.map_err(|failure| Problem::of_failure(&app, &failure))?;
    let batch = batch.ok_or_else(|| Problem::no_rolled_back_writes(&app, id))?;
    let writes = batch.writes.into_iter().flat_map(WriteBody::of).collect();
    if_room(&app, ok(&app, RolledBackBody { id: name(id), writes }))
}

/// `POST /v1/replication/rejected/{id}/resubmit`
pub(crate) async fn resubmit(
    State(app): State<App>,
    path: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let EmptyBody {} = body::json(&app, &body)?;
    let id = id(&app, path)?;
    let wait = deadline(&app, &headers)?;
    refuse_forwarding(&app, &headers)?;
    let hint = "repeat the request: no write takes effect twice";
    let done = rolled_back_writes(&app.node.replication()).resubmit(id, wait).await;
    let done = done.map_err(|error| Problem::of_error(&app, &error));
    // Some of the writes may have taken effect.
    let done =
        done.map_err(|problem| problem.with_unknown_outcome().with_hint(Some(hint.to_owned())))?;
    let Resubmitted { written, present, in_doubt } =
        done.ok_or_else(|| Problem::no_rolled_back_writes(&app, id))?;
    Ok(ok(&app, ResubmittedBody { written, present, in_doubt }))
}

/// `POST /v1/replication/rejected/{id}/discard`
pub(crate) async fn discard(
    State(app): State<App>,
    path: Result<Path<String>, PathRejection>,
    body: Bytes,
) -> Result<Response, Problem> {
    let EmptyBody {} = body::json(&app, &body)?;
    let id = id(&app, path)?;
    let discarded = rolled_back_writes(&app.node.replication()).discard(id).await;
    // The node may have discarded the writes, and only the response was late.
    let discarded =
        discarded.map_err(|failure| Problem::of_failure(&app, &failure).with_unknown_outcome())?;
    if !discarded {
        return Err(Problem::no_rolled_back_writes(&app, id));
    }
    Ok(ok(&app, DiscardedBody { discarded: true }))
}

#[cfg(test)]
mod tests {
    use quorate_kv::{SessionId, Tag};

    use super::*;

    #[test]
    fn each_change_of_a_key_is_listed() {
        let key = Bytes::from("k");
        let value = Bytes::from("v");
        let set = Op::Set { key: key.clone(), value: value.clone() };
        let keep = Op::Keep { session: SessionId(7), key: key.clone(), value };
        let delete = Op::Delete { key: key.clone() };
        let swap = Op::CompareAndSwap { key, expected: Expected::Absent, new: None };
        let then = vec![set, keep, delete];
        let op = Op::Txn { conditions: Vec::new(), then, otherwise: vec![swap] };
        let tag = Some(Tag { session: SessionId(3), seq: 2, acked: 1 });
        let write = RolledBackWrite { log_id: LogId::new(1, 5), command: Command { tag, op } };
        let listed = WriteBody::of(write);
        let listed: Vec<_> =
            listed.iter().map(|body| (body.op, body.value.as_deref(), body.otherwise)).collect();
        let set = ("set", Some("v"), false);
        assert_eq!(listed, [set, set, ("delete", None, false), ("cas", None, true)]);
    }
}
