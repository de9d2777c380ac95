//! [`MemoryBudget`]: the memory for the bodies of requests and responses.
//!
//! A body is reserved before it is received or encoded, and stays reserved until the socket has taken its last byte.
//! Requests and responses get one half of the budget each, so readers can't block writers. A small body needs no
//! reservation, because its connection has paid for it. Probes, lock renewals and small writes therefore never wait here.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::response::Response;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// The largest body that needs no reservation, in bytes.
pub(crate) const SMALL_BODY: usize = 4 << 10;

/// The largest body that uses the part of a half which large ones can't take, in bytes.
pub(crate) const MEDIUM_BODY: usize = 128 << 10;

/// The largest page of keys or locks, in bytes.
const PAGE_BYTES: usize = 2 << 20;

/// The memory for bodies. Callers that wait for it are served in order.
pub(crate) struct MemoryBudget {
    requests: Half,
    responses: Half,
    page_reads: Semaphore,
}

impl MemoryBudget {
    /// A budget of `bytes`, at least 4 MiB.
    pub(crate) fn new(bytes: usize) -> Self {
        Self {
            requests: Half::new(bytes / 2),
            responses: Half::new(bytes / 2),
            page_reads: Semaphore::new(bytes / 2 / PAGE_BYTES),
        }
    }

    /// Waits for memory for a request body.
    pub(crate) async fn for_request(&self, bytes: usize) -> Reserved {
        self.requests.pool_for(bytes).reserve(bytes).await
    }

    /// Waits for memory for a response that may be withheld, because its request has changed nothing.
    pub(crate) async fn for_response(&self, bytes: usize) -> Reserved {
        self.responses.pool_for(bytes).reserve(bytes).await
    }

    /// Waits for memory for an event. It counts as large, because even small ones pile up at a watcher that stalls.
    pub(crate) async fn for_event(&self, bytes: usize) -> Reserved {
        self.responses.large.reserve(bytes).await
    }

    /// Like [`for_response`](Self::for_response), but returns `None` instead of waiting.
    pub(crate) fn try_for_response(&self, bytes: usize) -> Option<Reserved> {
        self.responses.pool_for(bytes).try_reserve(bytes)
    }

    /// Whether `reserved` is enough for a response of `bytes`.
    pub(crate) fn is_enough(&self, reserved: &Reserved, bytes: usize) -> bool {
        let needed = self.responses.pool_for(bytes).needed_for(bytes);
        needed.is_none_or(|size| size as usize <= reserved.size())
    }

    /// Waits for a turn to read a page whose size is still unknown, so that only a few arrive at once.
    pub(crate) async fn turn_for_page(&self) -> Option<SemaphorePermit<'_>> {
        self.page_reads.acquire().await.ok()
    }
}

/// The memory for one direction. A few clients that stall in large bodies must not block ordinary ones, which therefore
/// have a quarter of it to themselves.
struct Half {
    medium: Pool,
    large: Pool,
}

impl Half {
    fn new(bytes: usize) -> Self {
        Self { medium: Pool::new(bytes / 4), large: Pool::new(bytes - bytes / 4) }
    }

    const fn pool_for(&self, bytes: usize) -> &Pool {
        if bytes <= MEDIUM_BODY { &self.medium } else { &self.large }
    }
}

/// Memory in KiB.
struct Pool {
    size: u32,
    free: Arc<Semaphore>,
}

impl Pool {
    fn new(bytes: usize) -> Self {
        let size = kibibytes(bytes);
        Self { size, free: Arc::new(Semaphore::new(size as usize)) }
    }

    async fn reserve(&self, bytes: usize) -> Reserved {
        let Some(size) = self.needed_for(bytes) else { return Reserved::default() };
        // The semaphore is never closed.
        Reserved(Arc::clone(&self.free).acquire_many_owned(size).await.ok())
    }

    fn try_reserve(&self, bytes: usize) -> Option<Reserved> {
        let Some(size) = self.needed_for(bytes) else { return Some(Reserved::default()) };
        Arc::clone(&self.free).try_acquire_many_owned(size).ok().map(Reserved::from)
    }

    /// The KiB to reserve for a body, unless it is small. An oversized one takes the whole pool.
    fn needed_for(&self, bytes: usize) -> Option<u32> {
        (bytes > SMALL_BODY).then(|| kibibytes(bytes).min(self.size))
    }
}

/// How long a request with this `deadline` waits for memory. The other half is left for its work.
pub(crate) fn memory_wait(deadline: Duration) -> Duration {
    deadline / 2
}

fn kibibytes(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(1 << 10)).unwrap_or(u32::MAX)
}

/// A part of the budget. Dropping it frees the memory.
#[derive(Debug, Default)]
#[must_use]
pub(crate) struct Reserved(Option<OwnedSemaphorePermit>);

impl From<OwnedSemaphorePermit> for Reserved {
    fn from(permit: OwnedSemaphorePermit) -> Self {
        Self(Some(permit))
    }
}

impl Reserved {
    /// Frees what a request body of `bytes` doesn't need.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let excess = self.size().saturating_sub(kibibytes(bytes) as usize);
        if let Some(permit) = &mut self.0 {
            drop(permit.split(excess));
        }
    }

    /// Keeps the memory reserved until the body of `response` has been sent, or its connection has closed.
    pub(crate) fn until_sent(self, response: Response) -> Response {
        if self.0.is_none() {
            return response;
        }
        response.map(|body| Body::new(ReservedBody { body, reserved: Arc::new(self) }))
    }

    fn size(&self) -> usize {
        self.0.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }
}

/// `bytes`, which keep `guard` alive until they are dropped.
pub(crate) fn guarded(bytes: Bytes, guard: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Guarded { bytes, _guard: guard })
}

struct Guarded<G> {
    bytes: Bytes,
    _guard: G,
}

impl<G> AsRef<[u8]> for Guarded<G> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// hyper drops a body as soon as it has queued the last frame, so the frames must hold the reservation.
struct ReservedBody {
    body: Body,
    reserved: Arc<Reserved>,
}

impl HttpBody for ReservedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, reserved } = self.get_mut();
        let guard = |bytes| guarded(bytes, Arc::clone(reserved));
        Pin::new(body).poll_frame(cx).map_ok(|frame| frame.map_data(guard))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn responses_leave_half_of_the_budget_to_requests() {
        let budget = MemoryBudget::new(8 * MIB);
        let responses: Vec<_> = (0..8).filter_map(|_| budget.try_for_response(MIB)).collect();
        assert_eq!(responses.len(), 3);
        assert!(budget.for_response(MIB).now_or_never().is_none());
        let medium: Vec<_> = (0..16).filter_map(|_| budget.try_for_response(MIB / 8)).collect();
        assert_eq!(medium.len(), 8);
        assert!(budget.try_for_response(4_096).is_some(), "a small one needs nothing");
        assert!(budget.for_request(4 * MIB).now_or_never().is_some());
    }

    #[test]
    fn a_request_frees_what_it_has_not_used() {
        let budget = MemoryBudget::new(8 * MIB);
        let mut request = budget.for_request(4 * MIB).now_or_never().unwrap();
        assert!(budget.for_request(MIB).now_or_never().is_none());
        request.shrink_to(2 * MIB);
        assert!(budget.for_request(MIB).now_or_never().is_some());
        assert!(budget.for_request(MIB + 1).now_or_never().is_none());
    }

    #[test]
    fn an_oversized_response_is_sent_alone() {
        let budget = MemoryBudget::new(8 * MIB);
        let reserved = budget.try_for_response(12 * MIB).unwrap();
        assert!(budget.is_enough(&reserved, 12 * MIB));
        assert!(budget.try_for_response(MIB / 4).is_none());
    }

    #[tokio::test]
    async fn the_memory_stays_reserved_until_the_last_frame_is_dropped() {
        let budget = MemoryBudget::new(8 * MIB);
        let reserved = budget.try_for_response(4 * MIB).unwrap();
        let body = reserved.until_sent(Response::new(Body::from("text"))).into_body();
        let frame = axum::body::to_bytes(body, MIB).await.unwrap();
        assert!(budget.try_for_response(MIB).is_none());
        drop(frame);
        assert!(budget.try_for_response(MIB).is_some());
    }
}
