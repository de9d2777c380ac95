//! [`BatchQueue`]: combines concurrent calls into one statement, because a connection carries only one per round trip.
//!
//! A call joins only a statement that has not been sent, so it sees every write that was acknowledged before it began.

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::tasks::Tasks;
use super::{Fault, SLOT_WITHIN, interrupted};

#[derive(Debug)]
pub(crate) struct BatchQueue<K, V>(mpsc::Sender<Request<K, V>>);

struct Request<K, V> {
    key: K,
    began: Instant,
    reply: oneshot::Sender<Result<V, Fault>>,
}

impl<K: Send + 'static, V: Send + 'static> BatchQueue<K, V> {
    /// `send_batch` gets at most `batch_max` keys, and returns their values in the same order.
    pub(crate) fn start<F>(
        tasks: &Tasks,
        batch_max: usize,
        send_batch: impl Fn(Vec<K>) -> F + Send + 'static,
    ) -> Self
    where
        F: Future<Output = Result<Vec<V>, Fault>> + Send + 'static,
    {
        let (sender, requests) = mpsc::channel(QUEUE_MAX);
        tasks.spawn("batching statements", run(requests, batch_max, send_batch));
        Self(sender)
    }

    pub(crate) async fn read(&self, key: K) -> Result<V, Fault> {
        self.send(key).await.map_err(Fault::without_effect)
    }

    pub(crate) async fn send(&self, key: K) -> Result<V, Fault> {
        let (reply, response) = oneshot::channel();
        let request = Request { key, began: Instant::now(), reply };
        self.0.send(request).await.map_err(|_| Fault::stopped())?;
        response.await.unwrap_or_else(|_| Err(interrupted()))
    }
}

/// Sending a reply fails only if its caller has given up.
async fn run<K, V, F>(
    mut requests: mpsc::Receiver<Request<K, V>>,
    batch_max: usize,
    send_batch: impl Fn(Vec<K>) -> F,
) where
    F: Future<Output = Result<Vec<V>, Fault>>,
{
    let mut last_fault: Option<Fault> = None;
    while let Some(first) = requests.recv().await {
        // Otherwise each batch in the queue would wait for a timeout of its own.
        if let Some(fault) = &last_fault
            && first.began.elapsed() >= SLOT_WITHIN
        {
            let _ = first.reply.send(Err(fault.clone()));
            continue;
        }
        let waiting = std::iter::from_fn(|| requests.try_recv().ok());
        let awaited = [first].into_iter().chain(waiting).filter(|it| !it.reply.is_closed());
        let (keys, replies): (Vec<K>, Vec<_>) =
            awaited.take(batch_max).map(|it| (it.key, it.reply)).unzip();
        if keys.is_empty() {
            continue;
        }
        match send_batch(keys).await {
            Ok(values) => {
                for (reply, value) in replies.into_iter().zip(values) {
                    let _ = reply.send(Ok(value));
                }
                last_fault = None;
            }
            Err(fault) => {
                for reply in replies {
                    let _ = reply.send(Err(fault.clone()));
                }
                last_fault = Some(fault.without_effect());
            }
        }
    }
}

const QUEUE_MAX: usize = 4_096;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::future::join_all;

    use super::*;
    use crate::connection::Kind;

    const STATEMENT_TIME: Duration = Duration::from_secs(5);

    /// Doubles positive numbers. A batch with any other number fails.
    fn slow_queue() -> BatchQueue<i32, i32> {
        BatchQueue::start(&Tasks::on_current_runtime(), 2, |keys: Vec<i32>| async move {
            tokio::time::sleep(STATEMENT_TIME).await;
            if keys.iter().any(|key| *key <= 0) {
                return Err(Fault::late(Kind::Unavailable));
            }
            Ok(keys.iter().map(|key| key * 2).collect())
        })
    }

    #[tokio::test(start_paused = true)]
    async fn a_backlog_fails_with_the_first_statement_that_times_out() {
        let queue = slow_queue();
        let began = Instant::now();
        let results = join_all((-20..0).map(|key| queue.read(key))).await;
        assert!(results.iter().all(Result::is_err));
        assert_eq!(began.elapsed(), STATEMENT_TIME);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_server_works_off_a_backlog_after_an_earlier_failure() {
        let queue = slow_queue();
        queue.read(0).await.unwrap_err();
        let results = join_all((1..=5).map(|key| queue.read(key))).await;
        let values: Vec<i32> = results.into_iter().map(Result::unwrap).collect();
        assert_eq!(values, [2, 4, 6, 8, 10]);
    }
}
