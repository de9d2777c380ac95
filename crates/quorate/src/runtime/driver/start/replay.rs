//! Rebuilds the [`NodeMachine`] from the snapshot and the log on the disk.

use std::sync::Arc;

use quorate_config::Config;
use quorate_core::{BootstrapProposal, Clock as _, Identity, Instant, Machine as _, Outbox};
use quorate_machine::internal::{
    LoadedState, MemoryLimit, freeze_log, limit_memory, run_commands_in_batches, start_loaded,
    stream_large_states,
};
use quorate_machine::{Effect, NamedStateMachine, NodeError, NodeInput, NodeMachine, NodeSetup};
use quorate_membership::Tags;
use quorate_offline::internal::{LoadError, load_state};
use quorate_storage::Journal;
use quorate_storage::internal::disk_of;
use quorate_tokio::{BootClock, Transport};

use super::data_dir::Stored;
use super::memory_limit::memory_limit;
use super::run_blocking;
use crate::runtime::driver::load_progress::{LoadProgress, Reporter};
use crate::runtime::driver::lost_writes;
use crate::runtime::driver::start_error::StartError;
use crate::runtime::driver::state_machine::{mark_checked, supervise};
use crate::runtime::error::catching;
#[cfg(feature = "multi-master")]
use crate::runtime::inner::MergedData;
use crate::runtime::inner::Symptoms;
use crate::runtime::upgrades::DryRuns;

/// What the program has chosen for its [`NodeMachine`], apart from the configuration.
pub(super) struct MachineOptions {
    pub(super) state_machine: Option<NamedStateMachine>,
    pub(super) founders: Option<BootstrapProposal>,
    pub(super) tags: Tags,
    pub(super) own_thread: bool,
    pub(super) progress: LoadProgress,
}

/// The state of a node that is ready to run.
pub(super) struct Replayed {
    pub(super) journal: Journal,
    pub(super) machine: NodeMachine,
    /// The effects of the start, which the loop carries out first.
    pub(super) first_effects: Vec<Effect>,
    pub(super) started_at: Instant,
    /// Where other nodes reach this one.
    pub(super) address: String,
    pub(super) dry_runs: Option<DryRuns>,
    pub(super) symptoms: Arc<Symptoms>,
    #[cfg(feature = "multi-master")]
    pub(super) merged: Option<MergedData>,
}

/// Replays the log, and opens the multi-master data.
pub(super) async fn replay(
    config: &Config,
    identity: &Identity,
    stored: Stored,
    options: MachineOptions,
    transport: &Transport,
    seed: u64,
) -> Result<Replayed, StartError> {
    let Stored { mut journal, recovered, was_used, is_checked, known_peers } = stored;
    let MachineOptions { state_machine, founders, tags, own_thread, progress } = options;
    let clock = BootClock::new();
    let mut replication = config.replication_config();
    let memory =
        memory_limit(config).map(|bytes| MemoryLimit::fitting_log(bytes, &mut replication));
    let setup = NodeSetup {
        me: identity.node.clone(),
        election: config.election_config(),
        replication,
        limits: quorate_kv::Limits::default(),
        membership: config.membership_config(&transport.local_addr().to_string()),
        tags,
        bootstrap: config.bootstrap_config(),
        boot: identity.boot,
        disk: identity.disk,
        was_used,
        instance: seed,
        founders,
        autopilot: config.autopilot_config(),
    };
    let address = setup.membership.address.clone();
    let symptoms = Arc::new(Symptoms::new(clock.now()));

    // Applying a large log takes seconds, so it runs outside of the runtime's threads.
    let recover = {
        let config = config.clone();
        let symptoms = symptoms.clone();
        let cluster = identity.cluster;
        move || {
            super::restored_data::import(&config, &setup.me, disk_of(&mut journal))?;
            let dry_runs = state_machine.map(|state_machine| {
                supervise(state_machine, &config, is_checked, symptoms.clone(), seed)
            });
            let state_machine = dry_runs.as_ref().map(|runs| runs.state_machine.clone());
            let mut state = LoadedState::new(setup.limits.clone(), state_machine);
            // A witness refuses a directory with data.
            if !config.cluster.witness {
                load_detached(&mut journal, &mut state, &progress)?;
            }
            let mut out = Outbox::new();
            let now = clock.now();
            let mut machine = start_loaded(setup, state, &recovered, seed, now, &mut out)?;
            if lost_writes::is_marked(&journal, cluster) {
                freeze_log(&mut machine);
                lost_writes::report(&symptoms);
            }
            // A state machine that this program adds has no data of an earlier release.
            if dry_runs.is_some() && !is_checked && machine.state_machine_version().is_none() {
                mark_checked(&mut journal);
            }
            Ok::<_, StartError>(NewMachine { journal, machine, dry_runs, out, now })
        }
    };
    let caught = run_blocking(|| catching(recover)).await?;
    let NewMachine { journal, mut machine, dry_runs, mut out, now } =
        caught.map_err(|panic| StartError::StateMachine(panic.to_string()))??;
    #[cfg(feature = "multi-master")]
    let merged = open_multi_master_data(config, &identity.node).await?;

    machine.use_wall_clock(quorate_core::since_1970);
    stream_large_states(&mut machine);
    if let Some(memory) = memory {
        limit_memory(&mut machine, memory);
    }
    if own_thread {
        run_commands_in_batches(&mut machine);
    }
    for (id, address) in known_peers.into_iter().filter(|(id, _)| *id != identity.node) {
        let known = quorate_membership::Input::Known { id, address };
        machine.handle(now, NodeInput::Gossip(known), &mut out);
    }
    Ok(Replayed {
        journal,
        machine,
        first_effects: out.drain().collect(),
        started_at: now,
        address,
        dry_runs,
        symptoms,
        #[cfg(feature = "multi-master")]
        merged,
    })
}

/// Loads the state into `state`, if it is so large that the journal has left it on the disk. Blocks.
fn load_detached(
    journal: &mut Journal,
    state: &mut LoadedState,
    progress: &LoadProgress,
) -> Result<(), StartError> {
    let Some(detached) = journal.opened().detached.clone() else { return Ok(()) };
    let mut reporter = Reporter::new(|text| progress.set(text));
    let report = |what, done, total| reporter.report(what, done, total);
    load_state(disk_of(journal), &detached, state, report).map_err(|error| match error {
        LoadError::Disk(error) => error.into(),
        LoadError::State(why) => NodeError::from(why).into(),
    })
}

/// The result of the blocking part of [`replay`].
struct NewMachine {
    journal: Journal,
    machine: NodeMachine,
    dry_runs: Option<DryRuns>,
    out: Outbox<Effect>,
    now: Instant,
}

/// `None` unless this node is one of several masters.
#[cfg(feature = "multi-master")]
pub(super) async fn open_multi_master_data(
    config: &Config,
    me: &quorate_core::NodeId,
) -> Result<Option<MergedData>, StartError> {
    if config.replication.mode != quorate_config::ReplicationMode::MultiMaster
        || config.cluster.witness
    {
        return Ok(None);
    }
    let directory = MergedData::directory(config).ok_or(StartError::NoDataDir)?;
    Ok(Some(MergedData::start(directory, me).await?))
}
