//! Runs a membership on tokio: sockets, clock, name resolution and a data directory.

use std::net::SocketAddr;

use quorate_core::{Clock as _, Machine as _, Outbox, Rng};
use quorate_tokio::internal::{EndGuard, MainLoop};
use quorate_tokio::{BootClock, BoxedFuture, Resolver, Transport, TransportConfig};
use tokio::sync::mpsc;

use crate::config::Config;
use crate::io::Input;
use crate::membership::Membership;

mod error;
mod events;
mod handle;
mod main_loop;
mod member_snapshot;
mod options;
mod saved_state;

pub use error::{End, LeaveError, MembershipStartError, RequestError};
pub use events::{Events, Notification};
pub use handle::{Metrics, Running};
pub use member_snapshot::{MemberSnapshot, Members};
pub use options::Options;
pub use quorate_tokio::{Key, Keyring, Plain, TransportStats};

use handle::Shared;
use main_loop::{PeerSaver, Performer, listen, run};
use saved_state::SavedState;

impl Membership {
    /// Binds the ports and runs a membership on the current tokio runtime, until
    /// [`leave`](Running::leave) is called or the last handle is dropped.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// use quorate_membership::{Membership, Options};
    ///
    /// let node = Membership::start(Options::new("shop")).await?;
    /// assert_eq!(node.members().iter().count(), 1, "itself");
    /// node.leave().await.expect("there are no other members");
    /// # Ok::<(), quorate_membership::MembershipStartError>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    ///
    /// [`MembershipStartError`]; its message says what to fix.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped early, nothing runs. The start may have been counted in the data
    /// directory.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with time and network enabled.
    pub async fn start(options: Options) -> Result<Running, MembershipStartError> {
        Self::starting(options).await
    }

    fn starting(options: Options) -> BoxedFuture<Result<Running, MembershipStartError>> {
        Box::pin(Self::launch(options))
    }

    async fn launch(options: Options) -> Result<Running, MembershipStartError> {
        options.check()?;
        let saved_state = load_saved_state(&options).await?;
        let seed = quorate_tokio::entropy();
        let (transport, events) = Transport::bind(TransportConfig {
            boot: saved_state.boot,
            keyring: options.keyring.clone(),
            datagrams: options.datagrams,
            messages: false,
            seed,
            ..TransportConfig::new(
                saved_state.id.clone(),
                options.config.cluster_name.clone(),
                options.bind,
            )
        })
        .await?;
        let bound = transport.local_addr();
        let address = options.advertised(bound);
        let streams = options.config.streams || !options.datagrams;
        let config = Config { address, streams, ..options.config.clone() };
        config.validate()?;
        Ok(spawn(options, config, saved_state, transport, events, seed))
    }
}

/// Reads the data directory, if one is configured.
async fn load_saved_state(options: &Options) -> Result<SavedState, MembershipStartError> {
    let id = options.id.clone();
    let Some(path) = options.directory.clone() else { return Ok(SavedState::none(id)) };
    let opened = tokio::task::spawn_blocking(move || SavedState::open(&path, id)).await;
    opened.map_err(|error| MembershipStartError::Disk(std::io::Error::other(error)))?
}

fn spawn(
    options: Options,
    config: Config,
    saved_state: SavedState,
    transport: Transport,
    events: mpsc::Receiver<quorate_tokio::TransportEvent>,
    seed: u64,
) -> Running {
    let now = BootClock.now();
    let leave_timeout = config.leave_timeout;
    let address = config.address.clone();
    let resolver = resolver(&options, transport.local_addr());
    let SavedState { id, boot, peers, damaged, directory } = saved_state;
    let rng = Rng::stream(seed, "membership");
    let instance = Rng::stream(seed, "instance").next_u64();
    let mut machine = Membership::new(id, boot, instance, config, options.tags, rng, now);
    let mut first = Outbox::new();
    for (id, address) in &peers {
        let known = Input::Known { id: id.clone(), address: address.clone() };
        machine.handle(now, known, &mut first);
    }
    let (main, inputs, stop) = MainLoop::new(INPUTS_MAX);
    let keyring = options.keyring;
    let shared = Shared::new(&machine, transport, inputs, keyring, address, leave_timeout, damaged);
    let peer_saver = directory.map(|directory| PeerSaver::start(directory, peers));
    tokio::spawn(listen(events, shared.clone()));
    let performer = Performer::new(shared.clone(), resolver, options.datagrams, peer_saver);
    let ended = shared.clone();
    let ending = EndGuard::new(End::Panicked, End::RuntimeEnded, move |end| ended.finish(end));
    tokio::spawn(run(ending, machine, performer, first, main));
    Running { shared, stop }
}

#[cfg(feature = "srv")]
fn resolver(options: &Options, own: SocketAddr) -> Resolver {
    let resolver = Resolver::new(own);
    if options.name_servers.is_empty() {
        return resolver;
    }
    resolver.name_servers(&options.name_servers)
}

#[cfg(not(feature = "srv"))]
fn resolver(_: &Options, own: SocketAddr) -> Resolver {
    Resolver::new(own)
}

/// The capacity of the state machine's input queue. Senders wait while it is full.
const INPUTS_MAX: usize = 1_024;
