//! [`Queued`]: a link whose writes wait for a moment before they leave the process.
//!
//! A real process can be paused after its work has made a write, and before the thread that sends it has run. The simulator
//! pauses a process only while all its tasks wait, so without this link, no pause would ever delay a write.

use std::sync::Arc;
use std::time::Duration;

use quorate::Error;
use quorate::parts::{Command, Link, LinkWrapper, WriteResponse};
use quorate_core::ConsistencyLevel;
use tokio::time::sleep;

pub(super) struct Queued;

const QUEUED_FOR: Duration = Duration::from_millis(100);

impl LinkWrapper for Queued {
    /// Dropping the future doesn't take the write out of the queue.
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        let link = Arc::clone(link);
        let sender = tokio::spawn(async move {
            sleep(QUEUED_FOR).await;
            link.write(command, level, wait).await
        });
        sender.await.expect("the task ends only with its process")
    }
}
