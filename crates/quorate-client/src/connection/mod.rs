//! One connection to a node. It multiplexes many calls, whose responses may arrive in any order, and detects a hanging
//! node with pings.

pub(crate) mod hang_detection;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_core::{ClusterId, NodeId};
use quorate_dist_state::internal::QueuePlace;
use quorate_kv::internal::waits_max;
use quorate_kv::{Answer, ClientCall, ClientRequest, Failure, NodeMessage};
use quorate_tls::Stream;
use quorate_wire::{
    ClientGreeting, ClientHello, ClientWelcome, FrameDecoder, FrameHeader, FrameKind, Limit,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use crate::dial::{connect, greeting};
use crate::error::DialError;

/// A connection to a node, served by a [`ConnectionTask`] until it is closed.
pub(crate) struct Connection {
    pub(crate) node: NodeId,
    calls: Mutex<Calls>,
    head: FrameHeader,
    /// Limits the number and size of pending calls. Closed together with the connection.
    slots: Arc<Semaphore>,
    /// Bytes written to the socket.
    sent: AtomicU64,
    /// The end of the last ping, in queued bytes.
    ping_ends: AtomicU64,
    queued: Notify,
    state_changed: Notify,
}

struct Calls {
    state: ConnectionState,
    next: u64,
    waiting: BTreeMap<u64, Waiting>,
    /// Frames that the writer has not taken yet.
    out: Vec<u8>,
    /// All bytes that were ever added to `out`.
    queued_bytes: u64,
    last_heard: Instant,
    /// When the last ping was queued, or when the socket last took bytes up to its end: the node cannot respond
    /// earlier.
    last_ping: Option<Instant>,
    /// Whether the response to that ping is overdue.
    is_silent: bool,
}

/// The state of a connection. It only advances, in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConnectionState {
    Open,
    /// Pending calls continue. New calls use another connection.
    Retired,
    /// Like `Retired`, and the node has reported that it cannot serve clients.
    NotServing,
    Closed,
}

/// A call that the node works on, even if its caller has gone.
struct Waiting {
    /// The value of `queued_bytes` before this call.
    offset: u64,
    /// Whether it is a watch or a wait for a lock.
    waits: bool,
    answer: oneshot::Sender<CallResult>,
    _slots: OwnedSemaphorePermit,
}

/// What a request costs the node.
struct Cost {
    /// The size of its values.
    bytes: usize,
    /// Whether it waits for other clients, so that it must be cancelled when its caller is gone.
    waits: bool,
}

/// Ends a wait at the node, if it is still open when this is dropped.
struct Cancel<'a> {
    connection: &'a Connection,
    number: u64,
}

impl Drop for Cancel<'_> {
    fn drop(&mut self) {
        let Self { connection, number } = *self;
        let mut calls = connection.calls();
        if calls.waiting.contains_key(&number) {
            // It always fits into a frame.
            let _ = connection.queue_frame(&mut calls, &ClientRequest::Cancel { number });
        }
    }
}

/// The result of sending a call to a node.
#[derive(Debug)]
pub(crate) enum CallResult {
    Answered(Answer),
    /// No byte of the call was sent.
    Unsent,
    /// The connection ended before a response arrived.
    Lost,
    /// The node hangs or cannot serve. A call that may run twice can be sent to another node.
    Abandoned,
    Late,
}

impl Connection {
    /// Connects to a node. Returns the connection and the node's cluster. `on_silence` is called repeatedly while the
    /// node doesn't respond.
    pub(crate) async fn open(
        address: &str,
        hello: &ClientHello,
        tls_ca: Option<&Path>,
        on_silence: impl Fn() + Send + 'static,
    ) -> Result<(Arc<Self>, ClusterId), DialError> {
        let mut stream = connect(address, tls_ca).await?;
        let mut frame = Vec::new();
        let opening =
            FrameHeader { version: 0, ..FrameHeader::new(FrameKind::Client, ClusterId::NONE) };
        opening.encode(hello, &mut frame).map_err(|_| DialError::NoNode)?;
        stream.write_all(&frame).await?;
        stream.flush().await?;
        let mut decoder = FrameDecoder::new(ClusterId::NONE);
        decoder.admit_clients();
        let ClientWelcome { version, node, cluster, .. } =
            match greeting(&mut stream, &mut decoder).await? {
                ClientGreeting::Refused(refusal) => return Err(DialError::Refused(refusal)),
                ClientGreeting::Welcome(welcome) => {
                    hello.confirm(&welcome).map_err(DialError::Refused)?;
                    welcome
                }
            };
        decoder.join(cluster);
        decoder.open(version);
        let head = FrameHeader { version, ..FrameHeader::new(FrameKind::Client, cluster) };
        let connection = Arc::new(Self::new(node, head, Instant::now()));
        tokio::spawn(ConnectionTask(Arc::clone(&connection)).run(stream, decoder, on_silence));
        Ok((connection, cluster))
    }

    /// The version of the client protocol on which both sides have agreed.
    pub(crate) const fn version(&self) -> u8 {
        self.head.version
    }

    fn new(node: NodeId, head: FrameHeader, now: Instant) -> Self {
        Self {
            node,
            calls: Mutex::new(Calls {
                state: ConnectionState::Open,
                next: 0,
                waiting: BTreeMap::new(),
                out: Vec::new(),
                queued_bytes: 0,
                last_heard: now,
                last_ping: None,
                is_silent: false,
            }),
            head,
            slots: Arc::new(Semaphore::new(SLOTS as usize)),
            sent: AtomicU64::new(0),
            ping_ends: AtomicU64::new(0),
            queued: Notify::new(),
            state_changed: Notify::new(),
        }
    }

    fn calls(&self) -> MutexGuard<'_, Calls> {
        // No code panics in the middle of a change.
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the connection accepts new calls.
    pub(crate) fn is_open(&self) -> bool {
        self.calls().state == ConnectionState::Open
    }

    /// Whether the node has left a ping unanswered, so that it may hang.
    pub(crate) fn is_silent(&self) -> bool {
        self.calls().is_silent
    }

    /// Accepts no more calls, and lets the pending ones end.
    pub(crate) fn retire(&self) {
        self.advance_to(ConnectionState::Retired);
    }

    /// Closes the connection. Its task notifies all waiting callers.
    pub(crate) fn close(&self) {
        self.advance_to(ConnectionState::Closed);
    }

    fn advance_to(&self, state: ConnectionState) {
        let mut calls = self.calls();
        if calls.state < state {
            calls.state = state;
            self.state_changed.notify_one();
        }
    }

    /// Sends a call and waits for its response until `deadline`, or until the connection reaches the state
    /// `abandon_at`, after which the call may go to another node. The node works on it for at most `hold`.
    pub(crate) async fn ask(
        &self,
        call: &ClientCall,
        deadline: Instant,
        hold: Duration,
        abandon_at: Option<ConnectionState>,
    ) -> CallResult {
        let request = |number| {
            let left = deadline.saturating_duration_since(Instant::now());
            // The node must respond a little earlier, since its response may report how far a write got.
            let wait_ms = millis(hold.min(left - ANSWER_MARGIN.min(left / 4)));
            ClientRequest::Ask { number, wait_ms, call: call.clone() }
        };
        let cost = Cost { bytes: payload_size(call), waits: matches!(call, ClientCall::Wait(_)) };
        self.send(request, cost, deadline, abandon_at).await
    }

    /// Waits for the turn of `place`, as [`ask`](Self::ask) does for a call.
    pub(crate) async fn await_turn(
        &self,
        place: &QueuePlace,
        wait: Duration,
        deadline: Instant,
    ) -> CallResult {
        let QueuePlace { name, ticket, call } = place.clone();
        // Rounded up, so that the wait is over when the response arrives.
        let wait_ms = millis(wait).saturating_add(1);
        let request = |number| ClientRequest::AwaitTurn { number, wait_ms, name, ticket, call };
        let cost = Cost { bytes: 0, waits: true };
        self.send(request, cost, deadline, Some(ConnectionState::NotServing)).await
    }

    async fn send(
        &self,
        request: impl FnOnce(u64) -> ClientRequest,
        Cost { bytes, waits }: Cost,
        deadline: Instant,
        abandon_at: Option<ConnectionState>,
    ) -> CallResult {
        let slots = 1 + u32::try_from(bytes / SLOT_BYTES).unwrap_or(u32::MAX);
        let slots = slots.min(SLOTS);
        let permit = match Arc::clone(&self.slots).try_acquire_many_owned(slots) {
            Ok(permit) => permit,
            Err(_) => {
                // The node is slow or hangs. The deadline also applies to this wait.
                let room = Arc::clone(&self.slots).acquire_many_owned(slots);
                match self.watch(deadline, Some(ConnectionState::Retired), room).await {
                    Ok(Ok(permit)) => permit,
                    Ok(Err(_)) | Err(CallResult::Abandoned) => return CallResult::Unsent,
                    Err(_) => return CallResult::Answered(Answer::Failed(Failure::Overloaded)),
                }
            }
        };
        let (answer, answered) = oneshot::channel();
        let number = match self.queue(request, waits, answer, permit) {
            Ok(number) => number,
            Err(ended) => return ended,
        };
        let _cancel = waits.then(|| Cancel { connection: self, number });
        let ended = self.watch(deadline, abandon_at, answered).await;
        if let Err(CallResult::Abandoned) = ended {
            // The connection is closed without its last call. The node then ends all calls of this client.
            self.calls().waiting.remove(&number);
            self.state_changed.notify_one();
        }
        let result = match ended {
            Ok(Ok(result)) | Err(result) => result,
            Ok(Err(_)) => CallResult::Lost,
        };
        match result {
            CallResult::Answered(Answer::Failed(Failure::Overloaded))
                if waits && self.open_waits() >= waits_max() =>
            {
                let limit = waits_max() as u64;
                CallResult::Answered(Answer::Failed(Failure::TooManyWaits { limit }))
            }
            result => result,
        }
    }

    fn open_waits(&self) -> usize {
        self.calls().waiting.values().filter(|call| call.waits).count()
    }

    /// Queues a call for the writer. Returns its number.
    fn queue(
        &self,
        request: impl FnOnce(u64) -> ClientRequest,
        waits: bool,
        answer: oneshot::Sender<CallResult>,
        slots: OwnedSemaphorePermit,
    ) -> Result<u64, CallResult> {
        let mut calls = self.calls();
        if calls.state != ConnectionState::Open {
            return Err(CallResult::Unsent);
        }
        calls.next += 1;
        let number = calls.next;
        let offset = calls.queued_bytes;
        self.queue_frame(&mut calls, &request(number))?;
        calls.waiting.insert(number, Waiting { offset, waits, answer, _slots: slots });
        Ok(number)
    }

    /// Queues a frame for the writer.
    fn queue_frame(&self, calls: &mut Calls, message: &ClientRequest) -> Result<(), CallResult> {
        let before = calls.out.len();
        if self.head.encode(message, &mut calls.out).is_err() {
            // No limit of the state is as high as that of a frame.
            let size = quorate_wire::encoded_len(message).map_or(u64::MAX, |size| size as u64);
            let limit = Limit::Client.bytes() as u64;
            let what = quorate_kv::LimitKind::Value;
            let rejection = quorate_kv::Rejection::TooLarge { what, size, limit };
            return Err(CallResult::Answered(Answer::Failed(Failure::Rejected(rejection))));
        }
        calls.queued_bytes += (calls.out.len() - before) as u64;
        if before == 0 {
            self.queued.notify_one();
        }
        Ok(())
    }

    /// Waits for `event` until `deadline` or `abandon_at`.
    async fn watch<T>(
        &self,
        deadline: Instant,
        abandon_at: Option<ConnectionState>,
        event: impl Future<Output = T>,
    ) -> Result<T, CallResult> {
        let mut event = pin!(event);
        loop {
            let check_at = Instant::now() + CHECK_EVERY;
            if let Ok(found) = timeout_at(check_at.min(deadline), event.as_mut()).await {
                return Ok(found);
            }
            if Instant::now() >= deadline {
                return Err(CallResult::Late);
            }
            let state = self.calls().state;
            if abandon_at.is_some_and(|abandon_at| state >= abandon_at) {
                return Err(CallResult::Abandoned);
            }
        }
    }

    /// Notifies all waiting callers that no response will arrive.
    fn end(&self) {
        // The writer has ended, so queued bytes are never sent.
        let sent = self.sent.load(Ordering::Relaxed);
        self.slots.close();
        let waiting = {
            let mut calls = self.calls();
            calls.state = ConnectionState::Closed;
            calls.out = Vec::new();
            std::mem::take(&mut calls.waiting)
        };
        for Waiting { offset, answer, .. } in waiting.into_values() {
            // An error means that the caller has gone.
            let _ = answer.send(if offset >= sent { CallResult::Unsent } else { CallResult::Lost });
        }
    }

    async fn read(&self, mut stream: ReadHalf<Stream>, mut decoder: FrameDecoder) {
        let mut ended = Vec::new();
        loop {
            loop {
                let message = match decoder.next_frame() {
                    Ok(Some(frame)) => frame.read::<NodeMessage>(),
                    Ok(None) => break,
                    Err(_) => return,
                };
                match message {
                    Ok(NodeMessage::Answer { number, answer }) => {
                        if let Some(waiting) = self.calls().waiting.remove(&number) {
                            ended.push((waiting, answer));
                        }
                    }
                    Ok(NodeMessage::Pong { serves: true }) => {}
                    Ok(NodeMessage::Pong { serves: false }) => {
                        self.advance_to(ConnectionState::NotServing);
                    }
                    // The node has another version, or it is no quorate node.
                    Err(_) => return,
                }
            }
            for (waiting, answer) in ended.drain(..) {
                // An error means that the caller has gone.
                let _ = waiting.answer.send(CallResult::Answered(answer));
            }
            if self.is_done() {
                return;
            }
            match stream.read_buf(&mut decoder.space()).await {
                Ok(0) | Err(_) => return,
                Ok(_) => {
                    let mut calls = self.calls();
                    calls.last_heard = Instant::now();
                    calls.is_silent = false;
                }
            }
        }
    }

    async fn write(&self, mut stream: WriteHalf<Stream>, is_encrypted: bool) {
        let mut frames = Vec::new();
        loop {
            std::mem::swap(&mut self.calls().out, &mut frames);
            if frames.is_empty() {
                self.queued.notified().await;
                continue;
            }
            let mut written = 0;
            while written < frames.len() {
                match stream.write(&frames[written..]).await {
                    Ok(0) => return,
                    Err(_) => {
                        // TLS may have sent some of these bytes before the error.
                        if is_encrypted {
                            self.note_sent(frames.len() - written, Instant::now);
                        }
                        return;
                    }
                    Ok(more) => {
                        written += more;
                        self.note_sent(more, Instant::now);
                    }
                }
            }
            if stream.flush().await.is_err() {
                return;
            }
            frames.clear();
            frames.shrink_to(BUFFER_KEPT_MAX);
        }
    }

    fn is_done(&self) -> bool {
        let calls = self.calls();
        matches!(calls.state, ConnectionState::Retired | ConnectionState::NotServing)
            && calls.waiting.is_empty()
    }

    /// Waits until the connection is closed, or has been retired for longer than a node works on
    /// any call.
    async fn wait_until_closed(&self) {
        loop {
            let state = self.calls().state;
            match state {
                ConnectionState::Open => self.state_changed.notified().await,
                ConnectionState::Retired | ConnectionState::NotServing if self.is_done() => return,
                ConnectionState::Retired | ConnectionState::NotServing => {
                    if timeout(NODE_WORK_MAX, self.state_changed.notified()).await.is_err() {
                        return;
                    }
                }
                ConnectionState::Closed => return,
            }
        }
    }
}

/// The task of a connection. Waiting callers are notified however it ends, even with its runtime.
struct ConnectionTask(Arc<Connection>);

impl ConnectionTask {
    async fn run(self, stream: Stream, decoder: FrameDecoder, on_silence: impl Fn()) {
        let is_encrypted = stream.is_encrypted();
        let (read, write) = tokio::io::split(stream);
        tokio::select! {
            biased;
            () = self.0.read(read, decoder) => {}
            () = self.0.write(write, is_encrypted) => {}
            () = self.0.monitor_liveness(on_silence) => {}
            () = self.0.wait_until_closed() => {}
        }
    }
}

impl Drop for ConnectionTask {
    fn drop(&mut self) {
        self.0.end();
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").field("node", &self.node).finish_non_exhaustive()
    }
}

/// The size of the values in a call, in bytes.
fn payload_size(call: &ClientCall) -> usize {
    if let ClientCall::Write { command, .. } = call { command.op.bytes() } else { 0 }
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

/// The maximum number of pending calls, equal to the limit of a node per client.
const SLOTS: u32 = 1_024;

/// The payload per slot. Larger calls take several slots, so at most 16 MiB are pending.
const SLOT_BYTES: usize = 16 << 10;

/// How long before the caller's deadline the node must respond.
const ANSWER_MARGIN: Duration = Duration::from_millis(50);

/// The interval between checks of a node with an overdue response, and of a waiting call.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// Longer than a node works on any call.
const NODE_WORK_MAX: Duration = Duration::from_secs(61);

/// The largest write buffer that is kept for later frames.
const BUFFER_KEPT_MAX: usize = 256 << 10;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::hang_detection::SILENT_MAX;

    #[test]
    fn a_node_is_not_silent_while_the_ping_is_in_transit() {
        let mut now = Instant::now();
        let node = NodeId::new("n1").unwrap();
        let connection =
            Connection::new(node, FrameHeader::new(FrameKind::Client, ClusterId(7)), now);
        connection.calls().queued_bytes = 1 << 20;
        now += CHECK_EVERY;
        assert_eq!(connection.check_liveness(now), ConnectionState::Open);
        let size = connection.calls().queued_bytes;
        assert!(size > 1 << 20, "a ping is queued");
        // A slow network takes the bytes before the ping in small steps, for far longer than a node
        // may be silent.
        for _ in 0..16 {
            now += SILENT_MAX - Duration::from_millis(1);
            assert_eq!(connection.check_liveness(now), ConnectionState::Open);
            assert!(!connection.is_silent());
            connection.note_sent(usize::try_from(size / 16 + 1).unwrap(), || now);
        }
        now += SILENT_MAX;
        assert_eq!(connection.check_liveness(now), ConnectionState::Open);
        assert!(connection.is_silent());
        now += Duration::from_millis(8_500);
        assert_eq!(connection.check_liveness(now), ConnectionState::Closed);
    }
}
