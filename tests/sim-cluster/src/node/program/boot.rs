//! Starts a node from its disk, in the mode that the real driver uses.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use quorate_core::internal::large_state_bytes;
use quorate_core::{
    BootEpoch, ClusterId, DiskId, Identity, Outbox, Record, Recovered, Rng, Term, Token,
};
use quorate_election::{BootstrapConfig, PeerMemory};
use quorate_kv::Answer;
use quorate_machine::NodeSetup;
use quorate_machine::internal::{
    LoadedState, run_commands_in_batches, start_loaded, stream_large_states,
};
use quorate_membership::Tags;
use quorate_offline::internal::{LoadError, load_state};
use quorate_sim_engine::{Boot, BootRefused, Effects, Seat};
use quorate_storage::internal::{detach_above, disk_of};
use quorate_storage::{Journal, OpenError};

use super::NodeProgram;
use crate::node::background::Background;
use crate::node::counter;
use crate::node::disk_promises::DiskPromises;
use crate::node::local_reader::LocalReader;
use crate::node::reads::Reads;
use crate::settings::Settings;

impl NodeProgram {
    /// Opens the journal and starts the node from it.
    pub(crate) fn boot(
        boot: &Boot,
        settings: Rc<Settings>,
        out: &mut Effects<Answer>,
    ) -> Result<(Self, Recovered), BootRefused> {
        let next = DiskId(Rng::stream(boot.seed, "next disk").next_u64().max(1));
        let disk = boot.disk.attach();
        let options = detach_above(settings.journal.clone(), large_state_bytes());
        let (mut journal, mut recovered) =
            Journal::open_or_put_aside(disk, options, next).map_err(refusal)?;
        let put_aside = journal.opened().put_aside.as_ref().map(|aside| aside.why.clone());
        let me = settings.ids[boot.seat.index()].clone();
        let known = recovered.identity.take();
        let disk = settings.disk_ids.start(boot.seat, known.as_ref().map(|known| known.disk));
        let identity = Identity {
            node: me.clone(),
            cluster: known.as_ref().map_or(ClusterId::NONE, |known| known.cluster),
            boot: BootEpoch(u64::from(boot.life) + 1),
            disk,
            lease: settings.replication.lease_terms(),
        };
        // As in every driver, the disk stores its identity before the node sends anything.
        journal
            .write(&Record::Identity(identity.clone()))
            .and_then(|()| journal.sync())
            .map_err(|error| BootRefused::Later(format!("{error:?}")))?;
        let epoch = identity.boot;
        recovered.identity = Some(identity);
        let priority = settings.priorities[boot.seat.index()];
        let setup = NodeSetup {
            me,
            election: quorate_election::Config { priority, ..settings.election.clone() },
            replication: settings.replication.clone(),
            limits: settings.limits.clone(),
            membership: quorate_membership::Config {
                address: settings.addresses.of(boot.seat).to_string(),
                ..settings.membership.clone()
            },
            tags: Tags { priority, kind: settings.kind(boot.seat), ..Tags::default() },
            bootstrap: BootstrapConfig::new(settings.min_nodes),
            boot: epoch,
            disk,
            was_used: known.is_some(),
            instance: boot.seed,
            founders: settings.founders.clone(),
            autopilot: settings.autopilot.clone(),
        };
        let mut outbox = Outbox::new();
        let state = initial_state(&mut journal, &settings, boot.seat)?;
        let mut machine = start_loaded(setup, state, &recovered, boot.seed, boot.now, &mut outbox)
            .map_err(|error| BootRefused::Never(error.to_string()))?;
        stream_large_states(&mut machine);
        run_commands_in_batches(&mut machine);
        let found = known.map(|_| PeerMemory::of_disk(&recovered.ballot, machine.log()));
        let mut program = Self {
            machine,
            seat: boot.seat,
            disk,
            cluster: ClusterId::NONE,
            journal,
            rng: Rng::stream(boot.seed, "storage thread"),
            outbox,
            lookups: Vec::new(),
            background: Background::new(boot.seed),
            local_reader: LocalReader::default(),
            queue: Vec::new(),
            written: None,
            unsynced: Vec::new(),
            synced: None,
            actions: Vec::new(),
            highest_sent_term: Term::ZERO,
            led_by: None,
            term_before: Term::ZERO,
            heard: vec![boot.now; settings.ids.len()],
            now: boot.now,
            ran_until: boot.now,
            has_turned: true,
            open: BTreeSet::new(),
            deadlines: BTreeMap::new(),
            reads: Reads::default(),
            disk_promises: DiskPromises::new(epoch, found),
            needs_new_disk_id: false,
            put_aside,
            disk_busy_since: None,
            last_token: Token(0),
            settings,
        };
        program.pass_on(out);
        Ok((program, recovered))
    }
}

/// The state to start with. It is empty, unless the journal has left a large one on the disk.
fn initial_state(
    journal: &mut Journal,
    settings: &Settings,
    seat: Seat,
) -> Result<LoadedState, BootRefused> {
    let has_data = settings.witness != Some(seat);
    let own = (has_data && settings.has_state_machine).then(counter::state_machine);
    let mut state = LoadedState::new(settings.limits.clone(), own);
    if has_data && let Some(detached) = journal.opened().detached.clone() {
        load_state(disk_of(journal), &detached, &mut state, |_, _, _| {}).map_err(|error| {
            match error {
                LoadError::Disk(error) => refusal(error),
                LoadError::State(why) => BootRefused::Never(why.error.to_string()),
            }
        })?;
    }
    Ok(state)
}

fn refusal(error: OpenError) -> BootRefused {
    match error {
        OpenError::Full { .. } | OpenError::Disk { .. } => BootRefused::Later(format!("{error:?}")),
        error => BootRefused::Damaged(error.to_string()),
    }
}
