//! Recovers a running cluster of ephemeral nodes whose majority is gone.

use std::sync::Arc;

use quorate_core::{BootClock, Clock as _, NodeId};
use quorate_machine::Remedy;
use quorate_machine::internal::{LEADERLESS_MIN, Survey};
use tokio::task::JoinHandle;

use crate::runtime::handles::creation::survey::{refresh_contacts, survey};
use crate::runtime::handles::node::Node;
use crate::runtime::inner::Inner;

/// Why [`Node::recover_live`] was refused. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// Only an ephemeral node recovers while it runs.
    #[error("this node is not ephemeral: stop it, and use `quoratectl recover --from-this-node`")]
    NotEphemeral,
    /// The cluster works, or may still come back by itself.
    #[error(
        "a node has heard a leader in the last 30 s, or is starting or stopping: wait, and check `quoratectl status`"
    )]
    TooEarly,
    /// Another node has newer data.
    #[error("{0} has the newest data: recover the cluster there")]
    OtherNode(NodeId),
    /// No running node has data.
    #[error("no running node has data: create a cluster with `quoratectl init`")]
    NoData,
    /// Another cluster of this name is running, or has newer data.
    #[error("another cluster has taken the place of this one: `quoratectl status` names it")]
    Superseded,
    /// The node could not find out whether a cluster is running.
    #[error("cannot tell whether a cluster is running, so nothing was changed: {0}")]
    InDoubt(String),
}

impl<S> Node<S> {
    /// Recovers a cluster of [ephemeral](crate::ConfigBuilder::ephemeral) nodes whose majority is permanently gone. The node
    /// first queries every address that it knows. Silent nodes count as missing, and writes that only they had are lost.
    ///
    /// The node stops with [`StopReason::Recovered`](crate::errors::StopReason::Recovered). Start it again on the same data
    /// directory, and it is a new cluster with the old data. Then replace the other old nodes.
    ///
    /// # Errors
    ///
    /// [`RecoverError`], unless no node has a leader, and this one has the newest data and has had no leader for 30 s.
    ///
    /// # Cancel safety
    ///
    /// Safe: if the future is dropped, nothing is changed.
    pub async fn recover_live(&self) -> Result<(), RecoverError> {
        if !self.config().cluster.ephemeral {
            return Err(RecoverError::NotEphemeral);
        }
        let survey = start_survey(&self.inner).await.unwrap_or_else(|error| Err(error.to_string()));
        begin(&self.inner, &survey.map_err(RecoverError::InDoubt)?)
    }
}

/// Neither generic nor async, or each caller's crate would compile the task again.
fn start_survey(inner: &Arc<Inner>) -> JoinHandle<Result<Survey, String>> {
    inner.calls.runtime().spawn(survey_all(inner.clone()))
}

async fn survey_all(inner: Arc<Inner>) -> Result<Survey, String> {
    refresh_contacts(&inner)
        .await
        .map_err(|why| format!("peer discovery is failing, so repair its store first: {why}"))?;
    survey(&inner).await
}

fn begin(inner: &Inner, survey: &Survey) -> Result<(), RecoverError> {
    if inner.stop.has_begun() {
        return Err(RecoverError::TooEarly);
    }
    match survey.remedy() {
        Some(Remedy::Recover(node)) if node != inner.me => Err(RecoverError::OtherNode(node)),
        Some(Remedy::Recover(_)) if is_still_due(inner) => {
            inner.stop.request_recovery();
            Ok(())
        }
        Some(Remedy::Init) => Err(RecoverError::NoData),
        Some(Remedy::Replace) => Err(RecoverError::Superseded),
        _ => Err(RecoverError::TooEarly),
    }
}

/// Whether this node has had no leader since its survey allowed a recovery.
pub(crate) fn is_still_due(inner: &Inner) -> bool {
    inner.published.leaderless_for(BootClock.now()) >= LEADERLESS_MIN
}
