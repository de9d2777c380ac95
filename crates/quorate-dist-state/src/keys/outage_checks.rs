//! Tells a quiet watch from one that is cut off.
//!
//! A watch receives nothing in either case. While a link has waiting watches, it therefore makes a linearizable read
//! every few seconds, and all of them share its result. A node that has a leader but doesn't catch up can take 12 s to
//! be reported.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt as _};
use parking_lot::Mutex;
use quorate_kv::{Query, ReadLevel};
use quorate_lock::internal::check_interval;
use tokio::sync::{mpsc, oneshot};

use crate::error::{Error, without_effect};
use crate::link::Link;
use crate::state::{State, WAIT};

type Waiter = oneshot::Sender<Result<(), Error>>;

/// The queue of the check that has not begun yet, if there is one. Each watch has at most one place in it.
#[derive(Debug, Default)]
pub(crate) struct NextCheck(Mutex<Option<mpsc::UnboundedSender<Waiter>>>);

impl State {
    /// The results of the checks from now on.
    pub(crate) fn outage_checks(&self) -> BoxStream<'static, Result<(), Error>> {
        let checks = stream::unfold(self.delaying_stop(false), |state| async move {
            // An error means that the link's runtime has shut down.
            let result = state.join_next_check().await.ok()?;
            Some((result, state))
        });
        checks.fuse().boxed()
    }

    fn join_next_check(&self) -> oneshot::Receiver<Result<(), Error>> {
        let (mut waiter, result) = oneshot::channel();
        let mut next = self.pools().next_check().0.lock();
        if let Some(queue) = &*next {
            match queue.send(waiter) {
                Ok(()) => return result,
                Err(too_late) => waiter = too_late.0,
            }
        }
        let (queue, others) = mpsc::unbounded_channel();
        *next = Some(queue);
        drop(next);
        self.spawn(check(Arc::clone(self.link()), waiter, others));
        result
    }
}

async fn check(link: Arc<dyn Link>, first: Waiter, mut others: mpsc::UnboundedReceiver<Waiter>) {
    tokio::time::sleep(check_interval(CHECK_EVERY)).await;
    others.close();
    let mut waiters = vec![first];
    while let Some(waiter) = others.recv().await {
        waiters.push(waiter);
    }
    if waiters.iter().all(Waiter::is_closed) {
        return;
    }
    let result = read_newest(&*link).await.map_err(without_effect);
    for waiter in waiters {
        // An error means that the watch was dropped.
        let _ = waiter.send(result.clone());
    }
}

/// The leader may serve a linearizable read, whereas watches depend on the queried node, which must catch up as well.
async fn read_newest(link: &dyn Link) -> Result<(), Error> {
    let (_, seen) = link.read(Query::Revision, ReadLevel::Linearizable, WAIT).await?;
    link.read(Query::Revision, ReadLevel::Session { seen }, WAIT).await?;
    Ok(())
}

const CHECK_EVERY: Duration = Duration::from_secs(2);
