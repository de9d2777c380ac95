//! Carries out the outputs of the machine.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Instant, LogId, LogView as _, NodeId, RawStateMachine};
use quorate_tokio::internal::Origin;
use quorate_tokio::{Perform, StorageThread, Transport};

use super::handle::{PendingRead, Shared};
use super::joining_mark::JoiningMark;
use super::member::Member;
use super::peer_addresses::PeerAddresses;
use super::{End, ProposeError};
use crate::consensus::leadership::Leadership;
use crate::io::{ProposalId, ProposeRefused};
use crate::replicated::Replicated;
use crate::replicated::io::ReplicatedOutput;

pub(super) struct Performer<S, L: Leadership> {
    shared: Arc<Shared<S, L>>,
    transport: Transport,
    addresses: PeerAddresses,
    origin: Origin,
    storage: StorageThread,
    joining: Option<JoiningMark>,
    /// The reads that may run in this turn.
    ready_reads: Vec<PendingRead<S>>,
    /// The number of configuration changes at the last look-up of the members' addresses.
    members_seen: Option<u64>,
    /// When to warn next that this member has no log.
    warn_at: Option<Instant>,
}

impl<S: RawStateMachine, L: Leadership> Performer<S, L> {
    pub(super) const fn new(
        shared: Arc<Shared<S, L>>,
        transport: Transport,
        addresses: PeerAddresses,
        storage: StorageThread,
        joining: Option<JoiningMark>,
        origin: Origin,
    ) -> Self {
        Self {
            shared,
            transport,
            addresses,
            origin,
            storage,
            joining,
            ready_reads: Vec::new(),
            members_seen: None,
            warn_at: None,
        }
    }

    fn reply(&self, id: ProposalId, answer: Result<(LogId, Bytes), ProposeError>) {
        if let Some(waiting) = self.shared.replies.remove(id) {
            // An error means that the caller no longer waits.
            let _ = waiting.answer.send(answer);
        }
    }

    fn connect_members(&mut self, now: Instant, machine: &Replicated<S, L>) {
        let changes = Some(machine.log().configuration_changes());
        if self.members_seen != changes {
            self.members_seen = changes;
            let configuration = machine.log().configuration();
            self.addresses.follow(configuration, &self.transport);
            if !configuration.is_empty() {
                self.origin.set_members(configuration.members.keys());
            }
        }
        let is_connected = |id: &NodeId| self.shared.connected.lock().contains(id);
        self.addresses.alternate(now, is_connected, &self.transport);
    }

    fn warn_without_log(&mut self, now: Instant) {
        if !self.origin.is_waiting_for_log() || now < *self.warn_at.get_or_insert(now + WARN_AFTER)
        {
            return;
        }
        self.warn_at = Some(now + WARN_EVERY);
        tracing::warn!(
            "a listed member already has a cluster, so this member creates none, and can't lead until a leader sends it \
             the log. To grow that cluster, start this member with `Options::join`, and add it with `Running::change` on \
             the leader. If it is a member already, name another one as the master first"
        );
    }

    /// Releases the data directory and the port.
    pub(super) async fn finish(self) {
        self.shared.retire();
        self.transport.close(Transport::CLOSE_MAX).await;
        // Joining the thread waits for the disk, so it must not block the runtime. An error is a
        // panic that was reported already.
        let release = move || {
            drop(self.origin);
            drop(self.storage.stop());
        };
        let _ = tokio::task::spawn_blocking(release).await;
    }
}

impl<S: RawStateMachine, L: Leadership> Perform<Member<S, L>> for Performer<S, L> {
    type Error = End;

    fn perform(&mut self, _: Instant, output: ReplicatedOutput<L::Message>) -> Result<(), End> {
        match output {
            ReplicatedOutput::Persist { token, record } => {
                let submitted = self.storage.submit(token, record);
                submitted.map_err(|ended| End::Disk(ended.to_string()))?;
            }
            ReplicatedOutput::Send { to, lane, message } => {
                self.transport.send_message(&to, lane, &message);
            }
            ReplicatedOutput::Proposed { id, at } => {
                let waiting =
                    self.shared.replies.with(|replies| replies.get_mut(&id)?.log_id.take());
                if let Some(log_id) = waiting.flatten() {
                    let _ = log_id.send(at);
                }
            }
            ReplicatedOutput::Applied { id, at, answer } => self.reply(id, Ok((at, answer))),
            ReplicatedOutput::Refused { id, why } => self.reply(id, Err(why.into())),
            ReplicatedOutput::Unknown { id, at } => {
                let unknown = at.map_or(ProposeError::Late, |at| ProposeError::Unknown { at });
                self.reply(id, Err(unknown));
            }
            ReplicatedOutput::Readable { id } => {
                if let Some(read) = self.shared.pending_reads.remove(id) {
                    self.ready_reads.push(read);
                }
            }
            ReplicatedOutput::ReadRefused { id } => drop(self.shared.pending_reads.remove(id)),
            ReplicatedOutput::Distrusted { peer, why } => {
                tracing::error!(%peer, %why, "a peer violated the protocol");
            }
            ReplicatedOutput::Diverged { at } => return Err(End::Diverged { at }),
            ReplicatedOutput::Failed(error) => return Err(End::Snapshot(error.to_string())),
            ReplicatedOutput::ChangeRefused { id, why } => {
                let why = why
                    .map_or_else(|| ProposeRefused::NotLeading.into(), ProposeError::ChangeRefused);
                self.reply(id, Err(why));
            }
        }
        Ok(())
    }

    fn turned(&mut self, now: Instant, Member(machine): &Member<S, L>) -> Result<(), End> {
        self.origin.raise_term(machine.leadership().current_term().current());
        self.connect_members(now, machine);
        self.warn_without_log(now);
        if let Some(mark) = self.joining.take_if(|_| !machine.log().is_joining()) {
            mark.remove();
        }
        self.shared.watches.with(|watches| watches.retain(|_, watch| !watch(machine, now)));
        for look in take(&mut self.ready_reads) {
            look(machine.state());
        }
        self.shared.leader.send_if_modified(|known| {
            let changed = known.as_ref() != machine.leader();
            if changed {
                *known = machine.leader().cloned();
            }
            changed
        });
        Ok(())
    }
}

const WARN_AFTER: Duration = Duration::from_secs(2);
const WARN_EVERY: Duration = Duration::from_secs(60);
