//! `/v1/txn`: transactions, which change several keys atomically if their conditions hold.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use quorate::FencingToken;
use quorate::state::{Condition, Expected, Op, Reply, Revision};
use serde::{Deserialize, Serialize};

use super::execute::{write, wrong_reply};
use super::response_bodies::CopiesBody;
use super::ttl::set_op;
use crate::app::App;
use crate::http::body;
use crate::http::encoding::{Encoding, KeyEncoding, bytes_of, key_of};
use crate::http::meta::ok_at;
use crate::http::problem::Problem;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct TxnBody {
    #[serde(default)]
    conditions: Vec<ConditionBody>,
    then: Vec<OpBody>,
    #[serde(default)]
    otherwise: Vec<OpBody>,
    #[serde(default)]
    key_encoding: KeyEncoding,
}

/// One of the forms of a condition; `value: null` expects an absent key.
#[derive(Debug, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "a condition has the fields `lock` and `fencing_token`, or `key` and `revision`, or `key` and \
                 `value` (`null` for an absent key), and no others but `encoding`"
)]
enum ConditionBody {
    Lock {
        lock: String,
        fencing_token: u64,
    },
    Revision {
        key: String,
        revision: u64,
    },
    Value {
        key: String,
        // Without the attribute, a missing field would expect an absent key.
        #[serde(deserialize_with = "Option::deserialize")]
        value: Option<String>,
        #[serde(default)]
        encoding: Encoding,
    },
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum OpBody {
    Set {
        key: String,
        value: String,
        #[serde(default)]
        encoding: Encoding,
        ttl_ms: Option<u64>,
    },
    Delete {
        key: String,
    },
}

#[derive(Debug, Serialize)]
struct TxnResponseBody {
    /// Whether all conditions were true, so that `then` was executed.
    succeeded: bool,
    #[serde(flatten)]
    copies: CopiesBody,
}

/// `POST /v1/txn`
pub(crate) async fn run(
    State(app): State<App>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let TxnBody { conditions, then, otherwise, key_encoding } = body::json(&app, &body)?;
    let conditions = conditions.into_iter().map(|body| condition(&app, body, key_encoding));
    let op = Op::Txn {
        conditions: conditions.collect::<Result<_, _>>()?,
        then: ops(&app, then, key_encoding)?,
        otherwise: ops(&app, otherwise, key_encoding)?,
    };
    let ran = write(&app, &headers, op, None).await?;
    let copies = CopiesBody::of(&ran);
    match ran.reply {
        Reply::Txn { succeeded, revision, .. } => {
            Ok(ok_at(&app, revision.0, TxnResponseBody { succeeded, copies }))
        }
        _ => Err(wrong_reply(&app)),
    }
}

fn condition(app: &App, body: ConditionBody, keys: KeyEncoding) -> Result<Condition, Problem> {
    let (key, expected) = match body {
        ConditionBody::Lock { lock, fencing_token } => {
            return Ok(Condition::Lock { name: lock.into(), ticket: FencingToken(fencing_token) });
        }
        ConditionBody::Revision { key, revision } => (key, Expected::Revision(Revision(revision))),
        ConditionBody::Value { key, value: None, .. } => (key, Expected::Absent),
        ConditionBody::Value { key, value: Some(value), encoding } => {
            (key, Expected::Value(bytes_of(app, value, encoding)?))
        }
    };
    Ok(Condition::Key { key: key_of(app, key, keys)?, expected })
}

fn ops(app: &App, bodies: Vec<OpBody>, keys: KeyEncoding) -> Result<Vec<Op>, Problem> {
    bodies.into_iter().map(|body| op(app, body, keys)).collect()
}

fn op(app: &App, body: OpBody, keys: KeyEncoding) -> Result<Op, Problem> {
    Ok(match body {
        OpBody::Set { key, value, encoding, ttl_ms } => {
            set_op(key_of(app, key, keys)?, bytes_of(app, value, encoding)?, ttl_ms)
        }
        OpBody::Delete { key } => Op::Delete { key: key_of(app, key, keys)? },
    })
}
