//! A transport over TCP. A connection carries append requests, many at once, or votes, or the reads of a
//! follower. Each message begins with its length, and the answers have the order of the requests.

use std::io;
use std::pin::pin;

use futures_util::future::{BoxFuture, ready};
use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendError, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{BasicNode, RaftNetworkFactory, ReadPolicy};
use serde::{Serialize, de::DeserializeOwned};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};

use super::{Raft, Types};

/// The first byte of a connection for append requests.
const APPENDS: u8 = 0;
/// The first byte of a connection for votes.
const VOTES: u8 = 1;
/// The first byte of a connection on which a follower asks for read indexes.
const READS: u8 = 2;

type Error = RPCError<Types>;

/// Serves the other nodes on `port`.
pub(super) async fn listen(port: u16, raft: Raft) -> io::Result<()> {
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            // A failed connection needs no report: the other node opens the next one.
            tokio::spawn(serve(stream, raft.clone()));
        }
    });
    Ok(())
}

async fn serve(stream: TcpStream, raft: Raft) -> io::Result<()> {
    let (mut reader, mut writer) = halves(stream)?;
    let kind = reader.read_u8().await?;
    if kind == READS {
        loop {
            receive::<()>(&mut reader).await?;
            let linearizer = raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
            send(&mut writer, &linearizer.map_err(io::Error::other)?.read_log_id().index()).await?;
        }
    }
    if kind == APPENDS {
        let requests = stream::unfold(reader, async |mut reader| {
            let request: AppendEntriesRequest<Types> = receive(&mut reader).await.ok()?;
            Some((request, reader))
        });
        let mut answers = pin!(raft.stream_append(requests));
        while let Some(Ok(answer)) = answers.next().await {
            send(&mut writer, &answer.map_err(StreamAppendError::from)).await?;
        }
        return Ok(());
    }
    loop {
        let answer = raft.vote(receive(&mut reader).await?).await;
        send(&mut writer, &answer.map_err(io::Error::other)?).await?;
    }
}

fn halves(stream: TcpStream) -> io::Result<(BufReader<OwnedReadHalf>, OwnedWriteHalf)> {
    stream.set_nodelay(true)?;
    let (reader, writer) = stream.into_split();
    Ok((BufReader::new(reader), writer))
}

async fn send(writer: &mut OwnedWriteHalf, message: &impl Serialize) -> io::Result<()> {
    let mut frame = vec![0; 4];
    rmp_serde::encode::write(&mut frame, message).map_err(io::Error::other)?;
    let length = u32::try_from(frame.len() - 4).map_err(io::Error::other)?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    writer.write_all(&frame).await
}

async fn receive<T: DeserializeOwned>(reader: &mut BufReader<OwnedReadHalf>) -> io::Result<T> {
    let mut frame = vec![0; reader.read_u32().await? as usize];
    reader.read_exact(&mut frame).await?;
    rmp_serde::from_slice(&frame).map_err(io::Error::other)
}

/// A follower's connection to the leader, for one read at a time.
#[derive(Default)]
pub(super) struct ReadClient(Mutex<Option<(BufReader<OwnedReadHalf>, OwnedWriteHalf)>>);

impl ReadClient {
    /// The index that a linearizable read must wait for, from the leader at `port`.
    pub(super) async fn read_index(&self, port: u16) -> io::Result<u64> {
        let mut open = self.0.lock().await;
        if open.is_none() {
            let (reader, mut writer) = halves(TcpStream::connect(("127.0.0.1", port)).await?)?;
            writer.write_u8(READS).await?;
            *open = Some((reader, writer));
        }
        let (reader, writer) = open.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        send(writer, &()).await?;
        receive(reader).await
    }
}

/// Creates the clients of the other nodes.
pub(super) struct Transport;

impl RaftNetworkFactory<Types> for Transport {
    type Network = Client;

    async fn new_client(&mut self, _: u64, node: &BasicNode) -> Client {
        Client { address: node.addr.clone(), appends: None, is_idle: false }
    }
}

/// A client of one node.
pub(super) struct Client {
    address: String,
    /// The connection for append requests.
    appends: Option<(BufReader<OwnedReadHalf>, OwnedWriteHalf)>,
    /// Whether that connection has answered all requests, so that it can serve the next ones.
    is_idle: bool,
}

impl Client {
    async fn connect(&self, kind: u8) -> io::Result<(BufReader<OwnedReadHalf>, OwnedWriteHalf)> {
        let (reader, mut writer) = halves(TcpStream::connect(&self.address).await?)?;
        writer.write_u8(kind).await?;
        Ok((reader, writer))
    }

    async fn call_vote(&self, request: VoteRequest<Types>) -> io::Result<VoteResponse<Types>> {
        let (mut reader, mut writer) = self.connect(VOTES).await?;
        send(&mut writer, &request).await?;
        receive(&mut reader).await
    }
}

fn unreachable(error: &io::Error) -> Error {
    Unreachable::new(error).into()
}

impl NetStreamAppend<Types> for Client {
    /// Sends requests while earlier ones wait for their answers.
    fn stream_append<'s, S>(
        &'s mut self,
        mut requests: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<Types>, Error>>, Error>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            if !self.is_idle {
                self.appends = None;
            }
            let connection = match self.appends.take() {
                Some(connection) => connection,
                None => self.connect(APPENDS).await.map_err(|error| unreachable(&error))?,
            };
            self.is_idle = false;
            let (reader, writer) = self.appends.insert(connection);
            // Holds a `true` for each request, and `false` after the last one.
            let (sent, waiting) = mpsc::unbounded_channel();
            let sending = async move {
                while let Some(request) = requests.next().await {
                    send(writer, &request).await?;
                    let _ = sent.send(true);
                }
                let _ = sent.send(false);
                Ok::<_, io::Error>(())
            };
            let is_idle = &mut self.is_idle;
            let answers = stream::unfold(
                (reader, waiting, is_idle),
                async |(reader, mut waiting, is_idle)| {
                    if !waiting.recv().await? {
                        *is_idle = true;
                        return None;
                    }
                    let answer = receive(reader).await.map_err(|error| unreachable(&error));
                    let answer = answer.map(|it: StreamAppendResult<Types>| it.map_err(Into::into));
                    Some((answer, (reader, waiting, is_idle)))
                },
            );
            let failures = stream::once(sending)
                .filter_map(|sent| ready(sent.err().map(|error| Err(unreachable(&error)))));
            Ok(stream::select(failures, answers).boxed())
        })
    }
}

impl NetVote<Types> for Client {
    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, Error> {
        self.call_vote(request).await.map_err(|error| unreachable(&error))
    }
}

impl NetBackoff<Types> for Client {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

impl NetSnapshot<Types> for Client {
    type SnapshotData = ();

    async fn full_snapshot(
        &mut self,
        _: VoteOf<Types>,
        _: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Err(unreachable(&io::ErrorKind::Unsupported.into()).into())
    }
}

impl NetTransferLeader<Types> for Client {
    async fn transfer_leader(
        &mut self,
        _: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, Error> {
        Err(unreachable(&io::ErrorKind::Unsupported.into()))
    }
}
