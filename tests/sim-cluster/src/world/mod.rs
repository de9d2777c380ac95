//! The simulated cluster, as a `World` of the engine.
//!
//! It starts the production nodes, routes responses and timers to the clients, decides which faults are permitted, and
//! runs the invariant checks after every step.

mod calm_phase;
mod failover_times;
mod operator;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use quorate_core::{LogId, LogView as _, Rng};
use quorate_kv::{Answer, Failure, Request};
use quorate_lin::{Budget, Register, Undecided, Verdict};
use quorate_membership::{Info, Packet};
use quorate_sim_engine::{
    Boot, BootRefused, Carrier, Context, DiskLoss, Effects, Fault, FaultKind, Label, MemberAct,
    Observation, Plan, Program as _, Seat, SeatSet, TraceEvent, Violation, World,
};
use quorate_wire::{Limit, decode_datagram, encode_datagram};

use crate::checks::{Checks, majority};
use crate::clients::final_checks::{FIRST_ID, FinalChecks};
use crate::clients::key_value::Clients;
use crate::clients::linearization_points::linearization_points;
use crate::clients::locks::{FIRST_LOCK_ID, LockClients};
use crate::clients::operation::{Act, KINDS, KvOperation};
use crate::node::describe;
use crate::node::program::{FOREIGN_CLUSTER, KvRequest, NodeProgram};
use crate::settings::{STATE_MACHINE, STREAMED, Settings, WITNESS};
use failover_times::Failovers;

/// The simulated cluster: nodes, clients of their key-value store, and all checks.
#[derive(Debug)]
pub(crate) struct Cluster {
    settings: Rc<Settings>,
    pub(crate) checks: Checks,
    clients: Clients,
    lock_clients: LockClients,
    final_checks: Option<FinalChecks>,
    keys: BTreeSet<u8>,
    /// Nodes that believe they lead, and whether each of them declines to transfer leadership for
    /// now.
    leading: Vec<(Seat, bool)>,
    /// The nodes that stay up in the calm phase, once it has begun.
    calm_core: Option<SeatSet>,
    /// Whether a membership change that began with the calm phase needs a node that is down. The
    /// leader had not noticed yet that the node is gone, so the change blocks until the node is
    /// back.
    is_blocked: bool,
    /// The newest entry of any log before the calm phase, and how far each node has got towards it since.
    backlog_end: LogId,
    furthest: BTreeMap<Seat, LogId>,
    /// Nodes of the core that have the final write.
    caught_up: SeatSet,
    /// Leaders that report, in the calm phase, how far each node of the core has replicated.
    knows_progress: SeatSet,
    /// Whether the calm phase also waits until the gossip views agree.
    waits_for_gossip: bool,
    /// Nodes with a wrong gossip view: live members that they miss, dead members that they call
    /// alive.
    membership_errors: Vec<(Seat, (SeatSet, SeatSet))>,
    /// The own description of each node in the calm phase.
    descriptions: BTreeMap<Seat, Info>,
    /// Whether the views must also forget the dead, because their tombstones last less than the calm phase.
    forgets_soon: bool,
    /// Whether the run had a period of [`QUIET`] without faults.
    was_quiet: bool,
    found: Option<Violation>,
    /// Nodes that did not know the cluster at their last start. Older copies of their disks do not
    /// know it either.
    not_bootstrapped: SeatSet,
    /// How many membership changes operators requested.
    changes: u64,
    pub(crate) failovers: Failovers,
    pub(crate) is_undecided: bool,
}

/// After this long without faults, no live member may be declared dead. It exceeds every suspicion timeout.
const QUIET: u64 = 20_000_000_000;

/// The first id of an operator's request.
const CHANGE_ID: u64 = 1 << 60;

/// How many steps the linearizability checker may take for a run.
const LIN_STEPS: u64 = 300_000;

impl Cluster {
    pub(crate) fn new(plan: &Plan<KvOperation>) -> Self {
        let steady = plan.faults.iter().all(|planned| keeps_clocks(&planned.fault));
        let mut settings = Settings::draw(plan.seed, plan.nodes, steady);
        if plan.variant & WITNESS != 0 {
            settings.seat_witness();
        }
        if plan.variant & STREAMED != 0 {
            settings.stream_often();
        }
        settings.has_state_machine = plan.variant & STATE_MACHINE != 0;
        let is_operated =
            plan.faults.iter().any(|planned| planned.fault.kind() == FaultKind::Members);
        if is_operated {
            settings.leave_one_out();
            let is_recast =
                |fault: &Fault| matches!(fault, Fault::Members { act: MemberAct::Recast, .. });
            // A node that changes its kind during the run must start as a voter.
            if !plan.faults.iter().any(|planned| is_recast(&planned.fault)) {
                settings.make_one_a_replica(plan.seed);
            }
        } else {
            // Without membership faults in the plan, the members never change.
            settings.autopilot = None;
        }
        let settings = Rc::new(settings);
        Self {
            checks: Checks::new(&settings),
            forgets_soon: steady
                && settings.membership.tombstone_horizon < Duration::from_nanos(plan.calm_lasting),
            clients: Clients::new(Rc::clone(&settings), plan),
            lock_clients: LockClients::new(Rc::clone(&settings)),
            settings,
            final_checks: None,
            keys: plan.operations.iter().filter_map(|planned| planned.operation.key()).collect(),
            leading: Vec::new(),
            calm_core: None,
            is_blocked: false,
            backlog_end: LogId::ZERO,
            furthest: BTreeMap::new(),
            caught_up: SeatSet::NONE,
            knows_progress: SeatSet::NONE,
            waits_for_gossip: false,
            membership_errors: Vec::new(),
            descriptions: BTreeMap::new(),
            was_quiet: false,
            found: None,
            not_bootstrapped: SeatSet::NONE,
            changes: 0,
            failovers: Failovers::default(),
            is_undecided: false,
        }
    }

    /// Checks the writes that were acknowledged to clients since the last call.
    fn acknowledged(&mut self, now: Option<u64>) -> Result<(), Violation> {
        for write in self.clients.acknowledged.drain(..) {
            if let Some(now) = now {
                self.failovers.acknowledged(write.at, now);
            }
            self.checks.acknowledged(&write, &self.settings)?;
        }
        Ok(())
    }

    /// An operator sends a membership change to a random live node.
    fn change_members(&mut self, act: MemberAct, seat: Option<Seat>, cx: &mut Context<KvRequest>) {
        let live: Vec<Seat> = cx.alive().iter().collect();
        let Some(configuration) = self.checks.configuration() else { return };
        let change = operator::change(&self.settings, configuration, act, seat, cx.rng());
        // The node is drawn even if there is no change, because stored plans depend on the order of draws.
        let Some(&asked) = cx.rng().pick(&live) else { return };
        let Some(change) = change else { return };
        self.changes += 1;
        cx.struck(FaultKind::Members);
        let request = KvRequest { request: Request::Change(change), wait: Duration::from_secs(2) };
        cx.ask(asked, CHANGE_ID + self.changes, request);
    }

    /// Handles the answer to an operator's request.
    fn change_answered(&mut self, answer: &Answer, cx: &mut Context<KvRequest>) {
        cx.mark(match answer {
            Answer::Changed { .. } => "an operator changed the members",
            Answer::Failed(Failure::Change(_)) => "a membership change was refused",
            Answer::Failed(_) => return,
            Answer::Unknown(_) => "a membership change had an unknown outcome",
            _ => {
                let message =
                    format!("a membership change got the wrong kind of answer: {answer:?}");
                self.found.get_or_insert_with(|| Violation::new("F1", message));
                return;
            }
        });
    }

    /// Keeps the violation that the clients of locks found.
    fn lock_answered(&mut self, checked: Result<(), Violation>) {
        if let Err(violation) = checked
            && !self.checks.may_have_diverged()
        {
            self.found.get_or_insert(violation);
        }
    }

    /// Whether `core` alone can commit under every configuration that may be in force.
    fn can_commit(&self, core: SeatSet) -> bool {
        let halves = self.checks.undamaged_voters(&self.settings);
        // A leader that can send but not receive may have marked the core as lagging, and told the
        // witness.
        let copies = self.checks.undamaged_data_voters(&self.settings);
        halves.iter().all(|(half, whole)| core.within(*whole).len() >= majority(*half))
            && copies.iter().all(|(whole, needed)| core.within(*whole).len() >= *needed)
    }
}

impl World for Cluster {
    type Program = NodeProgram;
    type Operation = KvOperation;
    const OPERATIONS: &'static [&'static str] = KINDS;

    fn boot(&mut self, boot: Boot, out: &mut Effects<Answer>) -> Result<NodeProgram, BootRefused> {
        let seat = boot.seat;
        let is_harmed = self.checks.atlas.is_harmed(boot.seat);
        let disk_ids = &self.settings.disk_ids;
        let before = disk_ids.of(seat);
        let was_copy = disk_ids.is_copy(seat);
        let booted = NodeProgram::boot(&boot, Rc::clone(&self.settings), out);
        let (program, recovered) = booted.map_err(|refused| match refused {
            BootRefused::Damaged(reason) if !is_harmed && !was_copy => BootRefused::Never(format!(
                "{seat} cannot open its disk, which no fault has harmed: {reason}"
            )),
            refused => refused,
        })?;
        if !is_harmed
            && !was_copy
            && let Some(why) = &program.put_aside
        {
            return Err(BootRefused::Never(format!(
                "{seat} reports damage on its disk, which no fault has harmed: {why}"
            )));
        }
        let is_empty = recovered.snapshot.is_none() && recovered.entries.is_empty();
        // An older copy may have another id from the start, so there only the node's report counts.
        let is_new = !was_copy || program.put_aside.is_some();
        if self.settings.disk_ids.of(seat) != before && is_new && is_empty {
            // Faults that were armed for the old disk do not apply to the new one.
            boot.disk.disarm();
            self.checks.started_on_new_disk(seat, before);
        }
        self.checks.booted(boot.seat, &program, &recovered);
        self.not_bootstrapped = self.not_bootstrapped.minus(SeatSet::only(boot.seat));
        if program.machine.log().configuration().is_empty() {
            self.not_bootstrapped = self.not_bootstrapped.with(boot.seat);
        }
        Ok(program)
    }

    fn operation(&mut self, index: u32, op: &KvOperation, cx: &mut Context<KvRequest>) {
        match op.act {
            Act::Lock => self.lock_clients.begin(op, cx),
            _ => self.clients.begin(index, op, cx),
        }
    }

    fn answered(&mut self, id: u64, answer: Answer, cx: &mut Context<KvRequest>) {
        if id >= CHANGE_ID {
            self.change_answered(&answer, cx);
        } else if id >= FIRST_LOCK_ID {
            let checked = self.lock_clients.answered(id, Some(answer), &mut self.checks, cx);
            self.lock_answered(checked);
        } else if id >= FIRST_ID {
            if let Some(final_checks) = &mut self.final_checks {
                final_checks.answered(id, Some(answer), &mut self.clients.history, cx);
            }
        } else if let Err(violation) = self.clients.answered(id, answer, &self.checks, cx)
            && !self.checks.may_have_diverged()
        {
            self.found.get_or_insert(violation);
        }
    }

    fn refused(&mut self, id: u64, cx: &mut Context<KvRequest>) {
        // A node of the core refuses only for a short time. The final checks wait for their own
        // timeout.
        if id < FIRST_ID {
            self.clients.refused(id, cx);
        } else if (FIRST_LOCK_ID..CHANGE_ID).contains(&id) {
            let checked = self.lock_clients.answered(id, None, &mut self.checks, cx);
            self.lock_answered(checked);
        }
    }

    fn timer(&mut self, token: u64, cx: &mut Context<KvRequest>) {
        if (FIRST_LOCK_ID..CHANGE_ID).contains(&token) {
            let checked = self.lock_clients.timer(token, &mut self.checks, cx);
            return self.lock_answered(checked);
        }
        match &mut self.final_checks {
            Some(final_checks) if (FIRST_ID..1 << 63).contains(&token) => {
                final_checks.timer(token, &mut self.clients.history, cx);
            }
            _ => self.clients.timer(token, cx),
        }
    }

    fn stepped(
        &mut self,
        seat: Seat,
        program: &mut NodeProgram,
        cx: &mut Context<KvRequest>,
    ) -> Result<(), Violation> {
        let quiet = (cx.quiet_for() >= QUIET).then(|| cx.alive());
        self.was_quiet |= quiet.is_some();
        self.checks.stepped(seat, program, quiet, |mark| cx.mark(mark))?;
        if program.leads() && self.checks.is_joint(seat) && cx.is_active(FaultKind::Partition) {
            cx.mark("a joint configuration during a partition");
        }
        if let Some(violation) = self.found.take() {
            return Err(violation);
        }
        let led = self.leading.iter().any(|(known, _)| *known == seat);
        self.leading.retain(|(known, _)| *known != seat);
        if program.leads() {
            let keeps = program.machine.keeps_leadership_until() > program.now;
            self.leading.push((seat, keeps));
        }
        self.failovers.stepped(seat, program.leads(), program.machine.voter().term());
        self.acknowledged(Some(cx.time()))?;
        if let Some(final_checks) = &mut self.final_checks
            && let Some(write) = final_checks.acknowledged.take()
        {
            self.failovers.acknowledged(write.at, cx.time());
            self.checks.acknowledged(&write, &self.settings)?;
        }
        if !self.checks.may_have_diverged() {
            self.checks.check_locks(cx.time())?;
        }
        self.clients.revision = self.checks.revision();
        self.clients.mark_applied(|at| self.checks.was_applied(at));
        // A slow leader may append a change and lose leadership in the same step.
        if (led || program.leads()) && self.calm_core.is_some_and(|core| !self.can_commit(core)) {
            cx.mark("a membership change needs a node that is down");
            self.is_blocked = true;
        }
        self.track_backlog(seat, program, cx);
        self.track_progress(seat, program);
        self.track_gossip_view(seat, program, cx.alive());
        Ok(())
    }

    fn crashed(&mut self, seat: Seat, cx: &mut Context<KvRequest>) {
        self.failovers.crashed(seat, cx.time());
    }

    fn struck(&mut self, fault: &Fault, seat: Option<Seat>, cx: &mut Context<KvRequest>) {
        self.failovers.struck(fault, seat, cx.time());
        if let Fault::Members { act, .. } = fault {
            self.change_members(*act, seat, cx);
        }
        let Some(seat) = seat else { return };
        if let Fault::MemoryCorruption { .. } = fault {
            self.settings.diverging.set(self.settings.diverging.get().with(seat));
            self.checks.expect_divergence(seat);
            self.checks.atlas.harm(seat);
        }
    }

    fn permits(&self, seat: Seat, fault: &Fault) -> bool {
        // A seed with a wiped disk may help to bootstrap a second cluster before the others tell it
        // of the first one.
        let is_seed = self.settings.founders.is_none() && self.settings.seeds().contains(seat);
        let forgets = match fault {
            Fault::Crash { disk, .. } | Fault::CrashAtPoint { disk, .. } => match disk {
                DiskLoss::Wiped => true,
                DiskLoss::Older => self.not_bootstrapped.contains(seat),
                DiskLoss::Nothing | DiskLoss::All | DiskLoss::Some | DiskLoss::Torn => false,
            },
            _ => false,
        };
        !(is_seed && forgets) && self.checks.permits(&self.settings, seat, fault)
    }

    fn harmed(&mut self, seat: Seat) {
        self.checks.atlas.harm(seat);
    }

    fn rotted(&mut self, seat: Seat, is_detectable: bool) {
        self.checks.atlas.rot(seat, is_detectable);
    }

    fn set_back(&mut self, seat: Seat) {
        let gone = self.settings.disk_ids.replace_by_copy(seat);
        self.checks.replaced(seat, gone);
    }

    fn wiped(&mut self, seat: Seat) {
        let gone = self.settings.disk_ids.replace(seat);
        self.checks.replaced(seat, gone);
    }

    fn moved(&mut self, seat: Seat, rng: &mut Rng) {
        // The node at a seed's address takes part in the bootstrap for that seed. If a node that
        // does not know the cluster takes over the address, it may help to bootstrap a second
        // cluster. No protocol can detect that, so an operator must not do it (see the README of `quorate-election`).
        let settings = &self.settings;
        settings.addresses.renew(seat, rng, |old| {
            settings.founders.is_some() || !settings.membership.seeds.contains(&old.to_string())
        });
    }

    fn estrange(&mut self, datagram: &mut Vec<u8>) {
        estrange(datagram);
    }

    fn is_beyond(&self) -> bool {
        self.checks.atlas.is_beyond()
    }

    fn is_recoverable(&self) -> bool {
        let halves = self.checks.undamaged_voters(&self.settings);
        let copies = self.checks.undamaged_data_voters(&self.settings);
        halves.iter().all(|(half, whole)| whole.len() >= majority(*half))
            && copies.iter().all(|(whole, needed)| whole.len() >= *needed)
    }

    fn core(&mut self, nodes: u8, rng: &mut Rng) -> SeatSet {
        let halves = self.checks.undamaged_voters(&self.settings);
        let copies = self.checks.undamaged_data_voters(&self.settings);
        let voters = halves.iter().fold(SeatSet::NONE, |all, (_, whole)| all.union(*whole));
        let mut seats: Vec<Seat> = voters.iter().collect();
        rng.shuffle(&mut seats);
        // The fewest voters that are a majority of each half of the configuration.
        let mut core = SeatSet::NONE;
        for seat in seats {
            let lacks = |(half, whole): &(SeatSet, SeatSet)| {
                whole.contains(seat) && core.within(*whole).len() < majority(*half)
            };
            // Where a witness votes: also enough data voters that one of them has every committed
            // entry.
            let misses = |(whole, needed): &(SeatSet, usize)| {
                whole.contains(seat) && core.within(*whole).len() < *needed
            };
            if halves.iter().any(lacks) || copies.iter().any(misses) {
                core = core.with(seat);
            }
        }
        // Until a node of the core knows the cluster, the bootstrap may need every node.
        let is_bootstrapped = core.iter().any(|seat| self.checks.is_bootstrapped(seat));
        if is_bootstrapped { core } else { SeatSet::first(nodes) }
    }

    fn calm(&mut self, core: SeatSet, cx: &mut Context<KvRequest>) {
        self.checks.count("E7");
        self.checks.count("E8");
        self.checks.count("E9");
        // A restarted node finds the others only through a live seed. A node that hears no other
        // node declares none dead: the last voter of a cluster that shrank may be alone.
        let seeds = self.settings.seeds().within(core);
        self.waits_for_gossip =
            self.settings.waits_for_gossip && !seeds.is_empty() && core.len() > 1;
        if self.waits_for_gossip {
            self.checks.count("M6");
            self.checks.count("M8");
        }
        self.clients.drain();
        self.checks.all_stop_relying();
        self.checks.count("L10");
        self.lock_clients.calm(core, cx);
        self.calm_core = Some(core);
        let mut final_checks =
            FinalChecks::new(Rc::clone(&self.settings), core, self.keys.iter().copied());
        final_checks.next_task(&mut self.clients.history, cx);
        self.final_checks = Some(final_checks);
    }

    fn is_satisfied(&self) -> bool {
        self.is_blocked || self.open_goal().is_none()
    }

    fn unsatisfied(&self) -> Violation {
        self.missed(self.open_goal().expect("the run is not satisfied"))
    }

    fn finished(&mut self) -> Result<(), Violation> {
        if let Some(violation) = self.found.take() {
            return Err(violation);
        }
        self.acknowledged(None)?;
        self.checks.finished()?;
        if self.checks.may_have_diverged() {
            return Ok(());
        }
        self.checks.count("K1");
        self.checks.count("K3");
        self.checks.count("K9");
        if self.was_quiet {
            self.checks.count("M7");
        }
        let mut budget = Budget::steps(LIN_STEPS);
        let verdict = quorate_lin::check(&Register::new(), &self.clients.history, &mut budget);
        let judged = check_verdict(&verdict);
        self.is_undecided = judged.is_ok() && !verdict.is_linearizable();
        judged
    }

    fn hindsight(&self, trace: &[TraceEvent]) -> Vec<TraceEvent> {
        linearization_points(&self.clients.history, trace)
    }

    fn describe(&self, bytes: &[u8], _: Carrier) -> Label {
        describe::describe(bytes)
    }

    fn observe(&self, _: Seat, program: &NodeProgram) -> Option<Observation> {
        Some(describe::observe(program))
    }
}

/// Whether clocks stay within the drift bound of leases under `fault`. Offsets and drift are within
/// it.
const fn keeps_clocks(fault: &Fault) -> bool {
    !matches!(
        fault,
        Fault::Jump { .. } | Fault::Freeze { .. } | Fault::Suspend { counted: false, .. }
    )
}

/// Turns the checker's verdict into a violation of K1. A proven violation counts even if the budget
/// ended before the checker found the operation at fault. A history without a proof passes.
fn check_verdict(verdict: &Verdict<u8>) -> Result<(), Violation> {
    match verdict {
        Verdict::Linearizable(_) | Verdict::Undecided(Undecided { illegal: None, .. }) => Ok(()),
        Verdict::NotLinearizable(example) => Err(Violation::new("K1", example.to_string())),
        Verdict::Undecided(Undecided { illegal: Some(key), .. }) => {
            let message = format!("the operations on k{key} have no linearizable order: {verdict}");
            Err(Violation::new("K1", message))
        }
    }
}

/// Rewrites a datagram so that it comes from another cluster.
fn estrange(datagram: &mut Vec<u8>) {
    let Ok(content) = decode_datagram(datagram) else { return };
    let Ok(mut packet) = Limit::Datagram.decode::<Packet>(content) else { return };
    packet.cluster = FOREIGN_CLUSTER;
    datagram.clear();
    let encoded = encode_datagram(&packet, datagram);
    encoded.expect("a cluster id has a fixed length");
}

#[cfg(test)]
mod tests {
    use quorate_lin::{Access, Answer};

    use super::*;

    /// Concurrent writes in rounds, then a read that returns a value of the first round.
    #[test]
    fn a_proven_violation_counts_even_if_the_budget_ends() {
        let mut history = quorate_lin::History::new();
        for round in 0..300 {
            let writes: Vec<_> =
                (0..5).map(|n| history.invoke(n, 7, Access::Write(round * 5 + n))).collect();
            for pending in writes {
                history.ok(pending, Answer::Done);
            }
        }
        let read = history.invoke(9, 7, Access::Read);
        history.ok(read, Answer::Value(Some(3)));
        let verdict = |steps| {
            let mut budget = Budget::steps(steps);
            (quorate_lin::check(&Register::new(), &history, &mut budget), budget.spent())
        };
        let (whole, spent) = verdict(LIN_STEPS);
        assert!(matches!(whole, Verdict::NotLinearizable(_)), "{whole}");
        assert!(check_verdict(&whole).is_err());
        let mut judged = [0, 0];
        for steps in (1..40).map(|part| spent * part / 40) {
            let (verdict, _) = verdict(steps);
            let Verdict::Undecided(undecided) = &verdict else { panic!("{verdict}") };
            assert_eq!(check_verdict(&verdict).is_err(), undecided.illegal.is_some(), "{verdict}");
            judged[usize::from(undecided.illegal.is_some())] += 1;
        }
        assert!(judged.iter().all(|count| *count > 0), "{judged:?}");
    }
}
