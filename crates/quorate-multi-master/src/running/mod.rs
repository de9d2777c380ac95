//! The tokio driver of a master: sockets, clock and journal around the machine.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::RwLock;
use quorate_core::{Durability, Instant, Lane, Machine, NodeId, Outbox};
use quorate_tokio::internal::{EndGuard, MainLoop};
use quorate_tokio::{
    Ended, PeerEvents, Perform, StorageThread, Transport, TransportConfig, WithPermit, encode,
    entropy,
};
use tokio::sync::watch;

use crate::io::{Input, Output};
use crate::master::MultiMaster;

pub(crate) mod backup;
mod damaged_journal;
mod durability_barrier;
mod error;
mod handle;
mod journal;
mod link;
mod options;

pub use error::{End, MultiMasterStartError};
pub use handle::Merged;
pub use link::Link;
pub use options::Options;

use durability_barrier::{Effect, Outlet, SendMessage};
use handle::Shared;
use journal::{Opened, Recorder};
use link::listen;

impl MultiMaster {
    /// Opens the data directory and the port, and runs a master on the current tokio runtime. It
    /// ends with [`Merged::stop`], or when the last handle is dropped.
    ///
    /// # Errors
    ///
    /// [`MultiMasterStartError`]; its message says what to fix. Nothing is left running.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future before it is ready leaves nothing running.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with time and network.
    pub async fn start(options: Options) -> Result<Merged, MultiMasterStartError> {
        let opened = open(options.data_dir, options.me.clone()).await?;
        let (transport, events) = Transport::bind(TransportConfig {
            boot: opened.identity.boot,
            disk: opened.identity.disk,
            datagrams: false,
            seed: entropy(),
            ..TransportConfig::new(options.me.clone(), options.cluster_name, options.bind)
        })
        .await?;
        let transport = Arc::new(transport);
        let sender = Arc::clone(&transport);
        let send: SendMessage = Box::new(move |to, bytes| {
            // A message that cannot be queued is lost, as on the network.
            let _ = sender.send(to, Lane::Live, bytes);
        });
        let (merged, link) = run(opened, send, Some(Arc::clone(&transport)))?;
        link.masters(options.masters.keys().cloned().collect()).await;
        for (id, address) in options.masters.into_iter().filter(|(id, _)| *id != options.me) {
            transport.set_peer(id, address);
        }
        tokio::spawn(listen(PeerEvents::new(events), link));
        Ok(merged)
    }

    /// Like [`start`](Self::start), and with the same errors, but uses the caller's own network. `send` sends a message
    /// to another master, in order or not at all, and must not block. The caller first passes the list of masters to
    /// the [`Link`], and then every message that arrives.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with time.
    pub async fn start_over(
        me: NodeId,
        data_dir: PathBuf,
        send: impl Fn(&NodeId, Bytes) + Send + Sync + 'static,
    ) -> Result<(Merged, Link), MultiMasterStartError> {
        run(open(data_dir, me).await?, Box::new(send), None)
    }
}

async fn open(data_dir: PathBuf, me: NodeId) -> Result<Opened, MultiMasterStartError> {
    let opened = quorate_tokio::blocking(move || journal::open(&data_dir, &me)).await;
    opened.map_err(|error| MultiMasterStartError::Disk(error.to_string()))?
}

/// Starts the main loop of a master, which closes `transport` when it exits.
fn run(
    opened: Opened,
    send: SendMessage,
    transport: Option<Arc<Transport>>,
) -> Result<(Merged, Link), MultiMasterStartError> {
    let Opened { journal, identity, master, tail } = opened;
    let (main, inputs, stop) = MainLoop::new(INPUTS_MAX);
    let failed = main.failed.clone();
    let shared = Arc::new(Shared {
        me: identity.node,
        master: RwLock::new(master),
        outlet: Outlet::new(send),
        inputs: inputs.clone(),
        requests: AtomicU64::new(1),
        warned_at: AtomicU64::new(0),
        backlog: AtomicU64::new(0),
        turns: watch::Sender::new(()),
        ended: Ended::new(),
    });
    let released = Arc::clone(&shared);
    let broken = failed.clone();
    let storage = StorageThread::start(journal, Durability::Fsync, move |done| match done {
        Ok(token) => released.outlet.release(token),
        Err(error) => {
            // An error means that the master is already stopping.
            let _ = broken.try_send(End::Disk(error.to_string()));
        }
    })
    .map_err(|error| MultiMasterStartError::Disk(error.to_string()))?;
    let performer =
        Performer { shared: Arc::clone(&shared), recorder: Recorder::new(storage, tail) };
    let ended = Arc::clone(&shared);
    let ending = EndGuard::new(End::Panicked, End::RuntimeEnded, move |end| {
        ended.outlet.close();
        ended.ended.set(end);
    });
    tokio::spawn(async move {
        let end = serve(performer, main).await;
        if let Some(transport) = transport {
            transport.close(Transport::CLOSE_MAX).await;
        }
        ending.set(end);
    });
    let link = Link::new(&shared, inputs, failed);
    Ok((Merged::new(shared, stop), link))
}

/// Runs the machine until it is stopped or fails, and unlocks the data directory.
async fn serve(mut performer: Performer, mut main: MainLoop<WithPermit<Input>, End>) -> End {
    let ended = main.run(&mut SharedMachine(Arc::clone(&performer.shared)), &mut performer).await;
    drop(main.inputs);
    // The storage thread acknowledges the last writes before it exits. An error means that it panicked.
    let _ = quorate_tokio::blocking(move || performer.recorder.stop()).await;
    ended.err().unwrap_or(End::Asked)
}

/// The machine, readable by all handles.
struct SharedMachine(Arc<Shared>);

impl Machine for SharedMachine {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input, out: &mut Outbox<Output>) {
        self.0.master.write().handle(now, input, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
        self.0.master.write().wake(now, out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.0.master.read().deadline()
    }
}

struct Performer {
    shared: Arc<Shared>,
    recorder: Recorder,
}

impl Perform<SharedMachine> for Performer {
    type Error = End;

    fn perform(&mut self, _: Instant, output: Output) -> Result<(), End> {
        let outlet = &self.shared.outlet;
        match output {
            Output::Persist(change) => {
                outlet.depend_on(self.recorder.write(&change).map_err(End::Disk)?);
            }
            Output::Send { to, message } => match encode(&message) {
                Ok(bytes) => outlet.push(Effect::Send(to, bytes.into())),
                Err(error) => tracing::error!(%error, %to, "a message could not be encoded"),
            },
            Output::Answer { id, outcome } => outlet.push(Effect::Answer(id, outcome)),
            Output::Conflict(conflict) => outlet.push(Effect::Conflict(conflict)),
            Output::CopyReplaced { from } => {
                tracing::warn!(%from, "the data directory held an old copy; the data of this master has replaced it");
            }
        }
        Ok(())
    }

    fn turned(&mut self, _: Instant, machine: &SharedMachine) -> Result<(), End> {
        self.shared.turns.send_replace(());
        self.shared.backlog.store(self.recorder.backlog(), Ordering::Relaxed);
        self.recorder.compact(machine.0.master.read().store()).map_err(End::Disk)
    }
}

impl From<WithPermit<Self>> for Input {
    fn from(held: WithPermit<Self>) -> Self {
        held.release()
    }
}

/// The capacity of the machine's input queue. Senders wait while it is full.
const INPUTS_MAX: usize = 4_096;
