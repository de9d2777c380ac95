//! Keeps a command out of the log until all members can apply it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Instant, MemberKind, NodeId};
use quorate_kv::Failure;
use quorate_machine::NodeStatus;
use quorate_machine::internal::recode_command;
use quorate_raft::internal::is_same_data;
use quorate_tokio::Transport;
use tokio::time::Sleep;

use super::dry_runs::{DryRuns, Echo, SILENCE_MAX};

/// How long a dry run waits for a member that hangs.
const ECHO_MAX: Duration = Duration::from_millis(500);
const RETRY_AFTER: Duration = Duration::from_millis(20);

/// The parts of the running node that an agreement needs. They belong to the layer above, which owns the [`DryRuns`].
pub(crate) trait ThisNode {
    fn id(&self) -> &NodeId;
    /// `None` without a state machine.
    fn dry_runs(&self) -> Option<&DryRuns>;
    fn status(&self) -> Arc<NodeStatus>;
    fn transport(&self) -> &Transport;
    fn has_stopped(&self) -> bool;
    /// A timer that also works for callers outside of any runtime.
    fn sleep(&self, wait: Duration) -> Sleep;
}

/// Returns the encoding of `command` to propose: the shortest one that means the same to all builds.
pub(crate) async fn agree_on(
    node: &impl ThisNode,
    mut command: Bytes,
    required: u32,
    end: Instant,
) -> Result<Bytes, Failure> {
    let Some(runs) = node.dry_runs() else { return Ok(command) };
    let original = command.clone();
    loop {
        let status = node.status();
        // Echoes also carry the active version, which a witness or a lagging node does not know.
        let needs_version = required > runs.active().max(1);
        let needs_echo = |id: &NodeId| {
            id != node.id() && has_data(&status, id) && (needs_version || !runs.trusts(id))
        };
        let asked = status
            .configuration
            .ids()
            .filter(|id| status.connected.contains(*id) && needs_echo(id));
        let asked_at = BootClock.now();
        let echoes = ask(node, runs, asked, &original, end).await;
        let active = runs.active();
        if required > active && active > 0 {
            return Err(Failure::UpgradePending { required, active });
        }
        let mut members = Vec::new();
        for (id, echo) in &echoes {
            let Some(echo) = echo else { continue };
            let is_lossless = |echo: &&Bytes| {
                // A type may normalize its value when it is decoded, so both are decoded first.
                match (
                    recode_command(&runs.state_machine, echo),
                    recode_command(&runs.state_machine, &original),
                ) {
                    (Ok(echo), Ok(original)) => is_same_data(&echo, &original),
                    _ => false,
                }
            };
            match echo.command.as_ref().filter(|echo| **echo == original || is_lossless(echo)) {
                Some(echo) if echo.len() < command.len() => command = echo.clone(),
                Some(_) => {}
                None => members.push(id.clone()),
            }
        }
        if !members.is_empty() {
            return Err(Failure::StateMachineMissing { members });
        }
        let agrees = |id: &NodeId| !needs_echo(id) || echoes.iter().any(|(echoed, _)| echoed == id);
        // A node that has just started doesn't know the members yet, or can't tell which of them are down.
        let is_agreed = status.is_member()
            && status.configuration.has_quorum(agrees)
            && (runs.has_had_time_to_connect() || status.configuration.ids().all(agrees));
        // A late or lost echo is no consent. Only a member that already hung before this round is passed over, so that
        // a stall of this node doesn't count against it.
        let latest = node.status();
        let is_echo_due = latest.configuration.ids().any(|id| {
            latest.connected.contains(id)
                && !agrees(id)
                && !runs.trusts(id)
                && !runs.hangs(id, asked_at)
        });
        if is_agreed && !is_echo_due && required <= active.max(1) {
            return Ok(command);
        }
        if node.has_stopped() {
            return Err(Failure::Stopping);
        }
        if BootClock.now() + RETRY_AFTER >= end {
            return Err(if is_agreed && is_echo_due {
                Failure::Overloaded
            } else {
                Failure::NoLeader
            });
        }
        node.sleep(RETRY_AFTER).await;
    }
}

/// Asks every data member whether it supports `version`. Gossip would be stale just after a rollback.
pub(crate) async fn check_all_support(
    node: &impl ThisNode,
    version: u32,
    end: Instant,
) -> Result<(), Failure> {
    let status = node.status();
    let Some(runs) = node.dry_runs() else { return Err(Failure::NoLeader) };
    if status.configuration.is_empty() {
        return Err(Failure::NoLeader);
    }
    let others =
        || status.configuration.ids().filter(|id| *id != node.id() && has_data(&status, id));
    let echoes =
        ask(node, runs, others().filter(|id| status.connected.contains(*id)), &[], end).await;
    let supports = |id: &NodeId| {
        echoes.iter().any(|(from, echo)| {
            from == id && echo.as_ref().is_some_and(|echo| echo.supported >= version)
        })
    };
    let members: Vec<NodeId> = others().filter(|id| !supports(id)).cloned().collect();
    if members.is_empty() || runs.active() >= version {
        Ok(())
    } else {
        Err(Failure::UpgradeBlocked { version, members })
    }
}

fn has_data(status: &NodeStatus, id: &NodeId) -> bool {
    status.configuration.kind(id) != Some(MemberKind::Witness)
}

/// The responses of those `peers` that respond in time.
fn ask<'a, N: ThisNode, I: Iterator<Item = &'a NodeId>>(
    node: &'a N,
    runs: &DryRuns,
    peers: I,
    command: &[u8],
    end: Instant,
) -> impl Future<Output = Vec<(NodeId, Option<Echo>)>> + use<'a, N, I> {
    let asked: Vec<_> = peers
        .map(|id| {
            let answer = runs.ask(node.transport(), id, command);
            let now = BootClock.now();
            // The command proceeds without a member that hangs, so it needs the rest of its time.
            let patience =
                if runs.hangs(id, now) { ECHO_MAX.min(end.since(now) / 8) } else { SILENCE_MAX };
            (id.clone(), answer, end.min(now + patience))
        })
        .collect();
    async move {
        let mut echoes = Vec::new();
        for (id, answer, late_at) in asked {
            tokio::select! {
                biased;
                echo = answer => echoes.extend(echo.ok().map(|echo| (id, echo))),
                () = node.sleep(late_at.since(BootClock.now())) => {}
            }
        }
        echoes
    }
}
