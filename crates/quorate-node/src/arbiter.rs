//! An arbiter: a witness that stores its state in one key of another quorate cluster.

use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;
use std::{io, thread};

use bytes::Bytes;
use quorate::internal::DiskLease;
use quorate_client::{
    Client, Command, ConsistencyLevel, DialError, Expected, Op, Reply, Revision, Unreachable,
};
use quorate_config::{ArbiterConfig, StorageConfig};
use quorate_core::internal::with_causes;
use quorate_core::{Clock as _, Disk, Instant};
use quorate_storage::{Cell, CellDisk, CellError};
use quorate_tokio::{BootClock, entropy, sleep_until};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::exit::{Exit, Failure};

/// Small journal segments: each sync sends the whole journal to the other cluster.
pub(crate) const STORAGE: StorageConfig =
    StorageConfig { segment_bytes: 8 << 10, compact_bytes: 4 << 10 };

/// Takes over the key, and waits until the lease of its previous owner has expired.
pub(crate) async fn open(config: ArbiterConfig) -> Result<(Box<dyn Disk>, DiskLease), Failure> {
    let name = config.key.clone().unwrap_or_default();
    let place = format!("key `{name}` of cluster `{}`", config.cluster_name);
    let lease = DiskLease::of(&place);
    let (requests, received) = mpsc::channel(1);
    let owner = KeyOwner {
        key: name.into(),
        place: place.clone(),
        lease: lease.clone(),
        version: 0,
        tried: Bytes::new(),
    };
    start_owner(owner, config, received).await?;
    let cell = Box::new(KeyCell { place: place.clone(), requests });
    let disk = tokio::task::spawn_blocking(move || CellDisk::open(cell, entropy())).await;
    let disk = disk.map_err(|error| (Exit::Internal, with_causes(&error)))?;
    let disk = disk.map_err(|error| (exit_of(&error), with_causes(&error)))?;
    if disk.had_previous_owner() {
        tracing::info!(%place, wait = ?LEASE_EXPIRED_AFTER, "waiting for the old lease to expire");
        let clock = BootClock::new();
        sleep_until(&clock, clock.now() + LEASE_EXPIRED_AFTER).await;
    }
    Ok((Box::new(disk), lease))
}

/// Runs `owner` on a new thread, and waits until it has connected to the other cluster.
async fn start_owner(
    owner: KeyOwner,
    config: ArbiterConfig,
    requests: mpsc::Receiver<CellRequest>,
) -> Result<(), Failure> {
    let place = owner.place.clone();
    let (connected, is_connected) = oneshot::channel();
    // The owner needs its own runtime, because a disk operation blocks a thread of the main runtime until the owner
    // has responded.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| (Exit::Internal, with_causes(&error)))?;
    let run = move || {
        runtime.block_on(async {
            match connect(&config).await {
                Ok(client) => {
                    let _ = connected.send(Ok(()));
                    owner.run(&client, requests).await;
                }
                Err(error) => drop(connected.send(Err(error))),
            }
        });
    };
    let started = thread::Builder::new().name("arbiter".to_owned()).spawn(run);
    started.map_err(|error| (Exit::Internal, with_causes(&error)))?;
    match is_connected.await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => {
            let is_lasting = matches!(&error.why, DialError::Refused(why) if why.is_lasting());
            let exit = if is_lasting { Exit::Usage } else { Exit::Internal };
            Err((exit, format!("cannot reach {place}: {error}")))
        }
        Err(_) => Err((Exit::Internal, format!("cannot reach {place}"))),
    }
}

const fn exit_of(error: &CellError) -> Exit {
    match error {
        CellError::Foreign { .. } => Exit::Foreign,
        CellError::Damaged { .. } | CellError::UnknownFormat { .. } => Exit::Damaged,
        _ => Exit::Internal,
    }
}

async fn connect(config: &ArbiterConfig) -> Result<Client, Unreachable> {
    let mut client = Client::builder().cluster_name(&config.cluster_name);
    if let Some(token) = &config.client_token {
        client = client.token(token.reveal());
    }
    if let Some(file) = &config.tls_ca {
        client = client.tls_ca(file);
    }
    let client = client.connect(config.seeds.iter().cloned()).await?;
    // Don't use the other cluster's default level, because a vote must survive a failover there.
    Ok(client.within(CALL_MAX).at_level(ConsistencyLevel::Quorum))
}

/// An operation on the key, and the channel for its result.
enum CellRequest {
    Read(SyncSender<io::Result<Option<(u64, Bytes)>>>),
    Swap(u64, Bytes, SyncSender<io::Result<Option<u64>>>),
}

/// The key as a blocking [`Cell`]: sends each operation to the [`KeyOwner`] and waits for the
/// result.
struct KeyCell {
    place: String,
    requests: mpsc::Sender<CellRequest>,
}

impl KeyCell {
    fn call<T>(
        &self,
        request: impl FnOnce(SyncSender<io::Result<T>>) -> CellRequest,
    ) -> io::Result<T> {
        let (reply, replied) = sync_channel(1);
        self.requests.try_send(request(reply)).map_err(|_| io::ErrorKind::ResourceBusy)?;
        // The owner may have to finish a renewal of the lease first.
        replied.recv_timeout(3 * CALL_MAX).map_err(|_| io::ErrorKind::TimedOut)?
    }
}

impl Cell for KeyCell {
    fn place(&self) -> String {
        self.place.clone()
    }

    fn read(&mut self) -> io::Result<Option<(u64, Bytes)>> {
        self.call(CellRequest::Read)
    }

    fn swap(&mut self, expected: u64, value: Bytes) -> io::Result<Option<u64>> {
        self.call(|reply| CellRequest::Swap(expected, value, reply))
    }
}

/// Reads and writes the key, and renews the lease while this process owns the key.
struct KeyOwner {
    key: Bytes,
    place: String,
    lease: DiskLease,
    /// The revision of the last value that this process wrote; zero before the first write.
    version: u64,
    /// The last value that this process tried to write. After a lost response it may be in the key.
    tried: Bytes,
}

impl KeyOwner {
    async fn run(mut self, client: &Client, mut requests: mpsc::Receiver<CellRequest>) {
        let mut pause = RENEW_EVERY;
        loop {
            let request = timeout(pause, requests.recv()).await;
            pause = RENEW_EVERY;
            match request {
                // The disk was closed.
                Ok(None) => return,
                // The disk may have stopped waiting for the result.
                Ok(Some(CellRequest::Read(reply))) => drop(reply.send(self.read(client).await)),
                Ok(Some(CellRequest::Swap(expected, value, reply))) => {
                    drop(reply.send(self.swap(client, expected, value).await));
                }
                Err(_) if self.tried.is_empty() => {}
                Err(_) => {
                    if let Err(error) = self.read(client).await {
                        tracing::warn!(place = self.place, %error, "cannot read the key; trying again");
                        pause = RETRY_AFTER;
                    }
                }
            }
        }
    }

    async fn read(&mut self, client: &Client) -> io::Result<Option<(u64, Bytes)>> {
        let began = BootClock::new().now();
        let item = client.get(self.key.clone()).await.map_err(io::Error::other)?;
        let version = item.as_ref().map_or(0, |item| item.mod_revision.0);
        if item.as_ref().is_some_and(|item| !self.tried.is_empty() && item.value == self.tried) {
            self.version = version;
        }
        if self.version > 0 && version == self.version {
            self.lease.set_end(began + LEASE);
        } else if self.version > 0 {
            tracing::error!(
                place = self.place,
                "another process has taken over this arbiter; this process is exiting"
            );
            self.lease.set_end(Instant::ZERO);
        }
        Ok(item.map(|item| (version, item.value)))
    }

    async fn swap(
        &mut self,
        client: &Client,
        expected: u64,
        value: Bytes,
    ) -> io::Result<Option<u64>> {
        let began = BootClock::new().now();
        self.tried = value.clone();
        let key = self.key.clone();
        let expected = Expected::Revision(Revision(expected));
        let op = Op::CompareAndSwap { key, expected, new: Some(value) };
        let ran = client.write(Command { tag: None, op }).await.map_err(io::Error::other)?;
        match ran.reply {
            Reply::Swapped { swapped: true, current: Some(item), .. } => {
                self.version = item.mod_revision.0;
                self.lease.set_end(began + LEASE);
                Ok(Some(self.version))
            }
            Reply::Swapped { .. } => Ok(None),
            Reply::Rejected(why) => Err(io::Error::other(why)),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

/// How long a process may act as the arbiter after it began a successful check of the key. Longer
/// than the other cluster needs to elect a new leader.
const LEASE: Duration = Duration::from_secs(5);
/// After this time a lease has expired on every clock, if clocks drift apart by less than 5 %.
const LEASE_EXPIRED_AFTER: Duration = Duration::from_millis(5_250);
/// How often the key is read to renew the lease while nothing is written.
const RENEW_EVERY: Duration = Duration::from_secs(1);
/// How soon a failed renewal is retried. It is short, because the lease is running out.
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// The deadline of one call to the other cluster.
const CALL_MAX: Duration = Duration::from_secs(2);
