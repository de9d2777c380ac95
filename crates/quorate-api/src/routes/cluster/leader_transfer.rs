//! `/v1/leader/transfer`: transfers leadership to another node.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use quorate::NodeId;
use quorate::errors::TransferError;
use quorate_core::{BootClock, Clock as _, millis};
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::http::body;
use crate::http::forwarding::refuse_forwarding;
use crate::http::meta::ok;
use crate::http::params::deadline;
use crate::http::problem::Problem;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct TransferBody {
    /// The transfer target; by default the leader chooses it.
    to: Option<String>,
}

#[derive(Debug, Serialize)]
struct TransferredBody {
    leader: String,
    term: u64,
    took_ms: u64,
}

/// `POST /v1/leader/transfer`
pub(crate) async fn transfer(
    State(app): State<App>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    refuse_forwarding(&app, &headers)?;
    let TransferBody { to } = body::json(&app, &body)?;
    let to = match to.as_deref().map(NodeId::new).transpose() {
        Ok(to) => to,
        Err(error) => return Err(Problem::bad_request(&app, format!("`to`: {error}"))),
    };
    let wait = deadline(&app, &headers)?;
    let began = BootClock.now();
    match app.node.cluster().transfer_leadership(to, wait).await {
        Ok(transferred) => {
            let took_ms = millis(BootClock.now().since(began));
            let leader = transferred.leader.to_string();
            Ok(ok(&app, TransferredBody { leader, term: transferred.term.0, took_ms }))
        }
        Err(TransferError::Failed(failure)) => Err(Problem::of_failure(&app, &failure)),
        Err(TransferError::Unknown(unknown)) => {
            let hint =
                "check `meta.leader`, and repeat the request if it is not the node you chose";
            Err(Problem::of_unknown_outcome(&app, &unknown).with_hint(Some(hint.to_owned())))
        }
        Err(error) => Err(Problem::internal(&app, error.to_string())),
    }
}
