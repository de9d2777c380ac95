//! Gossip packets over TCP streams, for networks that drop UDP.
//!
//! Each address has its own connection. It is dialled when there is a packet to send, and closed
//! when idle. It carries packets in both directions: the answer to a packet uses the connection
//! that the packet arrived on. So a node that cannot be dialled still gets answers.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::{BootClock, Clock as _, Instant};
use quorate_tls::Stream as Connection;
use tokio::io::{AsyncWriteExt as _, WriteHalf};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::AbortHandle;
use tokio::time::timeout;

use crate::net::TcpStream;
use crate::transport::framing::{End, FrameReader};
use crate::transport::stats::{Live, count};
use crate::transport::tls::send;
use crate::transport::{Shared, TransportEvent, socket};

/// All streams of a transport, by the address at the other end.
#[derive(Debug)]
pub(crate) struct Streams {
    open: Mutex<Open>,
    /// One permit per running dial.
    dials: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Open {
    streams: BTreeMap<SocketAddr, Stream>,
    next: u64,
}

/// A stream that is open or being dialled. Dropping it closes the stream after its waiting packets.
#[derive(Debug)]
struct Stream {
    ticket: u64,
    queue: mpsc::Sender<StreamCommand>,
    used: Instant,
    /// Whether we dialled the stream. Dialled and accepted streams have separate limits, so that
    /// unknown nodes cannot close the streams to nodes that we want to reach.
    dialled: bool,
    /// The task of a stream that we dialled.
    task: Option<AbortHandle>,
}

/// A stream that was just registered, with both ends of its queue.
struct NewStream {
    ticket: u64,
    queue: mpsc::Sender<StreamCommand>,
    commands: mpsc::Receiver<StreamCommand>,
}

/// A command for the task of a stream.
#[derive(Debug)]
enum StreamCommand {
    /// Send this frame.
    Write(Bytes),
    /// Close the stream after all earlier frames.
    Close,
}

impl Streams {
    pub(crate) fn new() -> Self {
        Self { open: Mutex::default(), dials: Arc::new(Semaphore::new(DIALS_MAX)) }
    }

    /// Queues a frame for the address `to`, and dials if there is no stream. `false` if the frame
    /// was dropped.
    pub(crate) fn send(
        &self,
        shared: &Arc<Shared>,
        runtime: &Handle,
        to: SocketAddr,
        frame: Bytes,
    ) -> bool {
        let mut command = StreamCommand::Write(frame);
        let mut open = self.open.lock();
        if let Some(stream) = open.streams.get_mut(&to) {
            match stream.queue.try_send(command) {
                Ok(()) => {
                    stream.used = BootClock.now();
                    return true;
                }
                Err(mpsc::error::TrySendError::Full(_)) => return false,
                // The stream has just closed: dial again.
                Err(mpsc::error::TrySendError::Closed(unsent)) => command = unsent,
            }
        }
        let Ok(permit) = Arc::clone(&self.dials).try_acquire_owned() else { return false };
        let NewStream { ticket, queue, commands } = open.add(to, true, shared.limits.streams_max);
        let queued = queue.try_send(command).is_ok();
        let dial = dial(Arc::clone(shared), to, ticket, commands, permit);
        let task = runtime.spawn(dial).abort_handle();
        if let Some(stream) = open.streams.get_mut(&to) {
            stream.task = Some(task);
        }
        queued
    }

    /// Registers a connection that another node dialled, after its first valid packet.
    fn accept(&self, from: SocketAddr, streams_max: usize) -> (u64, mpsc::Receiver<StreamCommand>) {
        let NewStream { ticket, commands, .. } = self.open.lock().add(from, false, streams_max);
        (ticket, commands)
    }

    fn used(&self, at: SocketAddr, ticket: u64) {
        if let Some(stream) = self.open.lock().streams.get_mut(&at)
            && stream.ticket == ticket
        {
            stream.used = BootClock.now();
        }
    }

    fn forget(&self, at: SocketAddr, ticket: u64) {
        let mut open = self.open.lock();
        if open.streams.get(&at).is_some_and(|stream| stream.ticket == ticket) {
            open.streams.remove(&at);
        }
    }

    /// Closes all streams after their waiting packets. Returns when that is done.
    pub(crate) async fn close(&self) {
        let streams = std::mem::take(&mut self.open.lock().streams);
        for stream in streams.values() {
            // An error means that the stream has ended already.
            let _ = stream.queue.send(StreamCommand::Close).await;
        }
        for stream in streams.values() {
            stream.queue.closed().await;
        }
    }

    /// Ends all streams that we dialled at once. Accepted streams end with the listener.
    pub(crate) fn abort(&self) {
        for stream in std::mem::take(&mut self.open.lock().streams).into_values() {
            if let Some(task) = stream.task {
                task.abort();
            }
        }
    }
}

impl Open {
    /// Registers a stream to `at`. If there are too many streams of the same direction, closes the
    /// one that was idle for longest.
    fn add(&mut self, at: SocketAddr, dialled: bool, streams_max: usize) -> NewStream {
        let same = self.streams.iter().filter(|(_, stream)| stream.dialled == dialled);
        if same.clone().count() >= streams_max.max(1)
            && let Some(idle) = same.min_by_key(|(_, stream)| stream.used).map(|(at, _)| *at)
        {
            self.streams.remove(&idle);
        }
        self.next += 1;
        let ticket = self.next;
        let (queue, commands) = mpsc::channel(QUEUE_MAX);
        let used = BootClock.now();
        let stream = Stream { ticket, queue: queue.clone(), used, dialled, task: None };
        self.streams.insert(at, stream);
        NewStream { ticket, queue, commands }
    }
}

/// Dials a stream and runs it.
async fn dial(
    shared: Arc<Shared>,
    to: SocketAddr,
    ticket: u64,
    commands: mpsc::Receiver<StreamCommand>,
    permit: OwnedSemaphorePermit,
) {
    let _entry = Entry { shared: &shared, at: to, ticket };
    let connected = timeout(shared.limits.stream_dial_max, TcpStream::connect(to)).await;
    drop(permit);
    let stream = match connected {
        Ok(Ok(stream)) => stream,
        failed => {
            count(&shared.counters.stream_packets_dropped, commands.len());
            let refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
            if failed.is_ok_and(|connected| connected.is_err_and(refused)) {
                // An error means that the node has stopped.
                let _ = shared.report(TransportEvent::StreamRefused { address: to }).await;
            }
            return;
        }
    };
    if socket::tune_outbound(&stream, shared.limits.write_max).is_err() {
        return;
    }
    let secured = timeout(shared.limits.stream_dial_max, shared.secure_dialled(stream, to)).await;
    let Ok(Some(stream)) = secured else {
        count(&shared.counters.stream_packets_dropped, commands.len());
        return;
    };
    let (read, write) = tokio::io::split(stream);
    let mut reader = FrameReader::new(read);
    reader.admit_gossip();
    let _live = Live::new(&shared.counters.streams);
    let idle_max = shared.limits.stream_idle;
    let end = StreamTask { shared: &shared, at: to, ticket, reader, write, commands, idle_max }
        .run()
        .await;
    if let End::Broken(why) = end {
        shared.reject(to, why);
    }
}

/// A connection that another node dialled, with its first valid packet.
pub(crate) struct InboundStream {
    pub(crate) reader: FrameReader,
    pub(crate) write: WriteHalf<Connection>,
    pub(crate) first: Bytes,
}

impl InboundStream {
    /// Runs the stream until it ends.
    pub(crate) async fn serve(self, shared: &Shared, from: SocketAddr) -> End {
        let (ticket, commands) = shared.streams.accept(from, shared.limits.streams_max);
        let _entry = Entry { shared, at: from, ticket };
        let _live = Live::new(&shared.counters.streams);
        shared.deliver_packet(TransportEvent::StreamPacket { from, bytes: self.first });
        // Longer than the idle limit of the other side, which closes first. Otherwise it could send
        // into a connection that we are closing.
        let idle_max = shared.limits.stream_idle * 3 / 2;
        let reader = self.reader;
        let write = self.write;
        StreamTask { shared, at: from, ticket, reader, write, commands, idle_max }.run().await
    }
}

/// Removes the stream from the list when its task ends.
struct Entry<'a> {
    shared: &'a Shared,
    at: SocketAddr,
    ticket: u64,
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        self.shared.streams.forget(self.at, self.ticket);
    }
}

/// The task of an open stream.
struct StreamTask<'a> {
    shared: &'a Shared,
    at: SocketAddr,
    ticket: u64,
    reader: FrameReader,
    write: WriteHalf<Connection>,
    commands: mpsc::Receiver<StreamCommand>,
    idle_max: Duration,
}

impl StreamTask<'_> {
    async fn run(mut self) -> End {
        let end = self.serve().await;
        // Later packets cause a new dial. The waiting ones are dropped.
        self.commands.close();
        count(&self.shared.counters.stream_packets_dropped, self.commands.len());
        end
    }

    async fn serve(&mut self) -> End {
        let mut commands = Vec::new();
        loop {
            // Only complete packets reset the idle limit. A packet that arrives byte by byte does
            // not.
            let idle = tokio::time::sleep(self.idle_max);
            tokio::select! {
                biased;
                taken = self.commands.recv_many(&mut commands, QUEUE_MAX) => {
                    let more = self.write_all(&mut commands).await.is_ok_and(|more| more);
                    if !more || taken == 0 {
                        let _ = self.write.shutdown().await;
                        return End::Closed;
                    }
                }
                frame = self.reader.next(self.shared) => match self.take(frame) {
                    Ok(()) => self.shared.streams.used(self.at, self.ticket),
                    Err(end) => return end,
                },
                () = idle => {
                    let _ = self.write.shutdown().await;
                    return End::Closed;
                }
            }
        }
    }

    /// Sends the frames of all `commands`; `false` if one of them was [`StreamCommand::Close`].
    async fn write_all(&mut self, commands: &mut Vec<StreamCommand>) -> io::Result<bool> {
        let mut bytes = Vec::new();
        let mut packets = 0;
        let mut more = true;
        for command in commands.drain(..) {
            match command {
                StreamCommand::Write(frame) => {
                    bytes.extend_from_slice(&frame);
                    packets += 1;
                }
                StreamCommand::Close => more = false,
            }
        }
        let counters = &self.shared.counters;
        // One time limit for all frames, which are small. Otherwise a node that reads one byte now
        // and then could keep a connection that is to be closed.
        let writing = timeout(self.shared.limits.write_max, send(&mut self.write, &bytes));
        let written = writing.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        if written.is_err() {
            count(&counters.stream_packets_dropped, packets);
        } else {
            count(&counters.stream_packets_sent, packets);
            count(&counters.stream_bytes_sent, bytes.len());
        }
        written.map(|()| more)
    }

    fn take(&self, frame: Result<quorate_wire::Frame, End>) -> Result<(), End> {
        let bytes = self.shared.read_packet(frame?).map_err(End::Broken)?;
        self.shared.deliver_packet(TransportEvent::StreamPacket { from: self.at, bytes });
        Ok(())
    }
}

/// The largest number of packets that wait for one stream, about 80 KB.
const QUEUE_MAX: usize = 64;

/// The largest number of running dials. Each takes at most 1 s.
const DIALS_MAX: usize = 64;
