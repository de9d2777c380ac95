//! [`OwnLink`]: keeps the promises of a [`State`](crate::State) that a user's [`Link`] could easily miss.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::ConsistencyLevel;
use quorate_kv::{
    Command, ErrorKind, Found, Query, ReadLevel, Reply, Revision, UnknownOutcome, WriteResponse,
};
use tokio::runtime::Handle;
use tokio::time::{Timeout, timeout};

use super::Link;
use super::wrapper::LinkWrapper;
use crate::error::Error;

/// Ends each call at its deadline, because no test can show that a store never stalls. It also turns the store's
/// refusals into errors.
pub(crate) struct OwnLink {
    pub(crate) runtime: Handle,
}

impl OwnLink {
    /// The caller may be outside of any runtime.
    fn within<F: Future>(&self, wait: Duration, call: F) -> Timeout<F> {
        let _entered = self.runtime.enter();
        timeout(wait, call)
    }
}

impl LinkWrapper for OwnLink {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        let response = self.within(wait, link.write(command, level, wait)).await;
        let response = response.map_err(|_| UnknownOutcome::Deadline)??;
        match response.reply {
            Reply::Rejected(why) => Err(Error::of_rejection(why)),
            _ => Ok(response),
        }
    }

    async fn read(
        &self,
        link: &Arc<dyn Link>,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), Error> {
        let found = self.within(wait, link.read(query, level, wait)).await;
        found
            .map_err(|_| Error::new(ErrorKind::Unavailable, "the store did not respond in time"))?
    }
}
