//! [`Findings`]: the violations, the actions and the timeline of a run.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use quorate_sim::Violation;
use quorate_sim::service::internal::Cue;

/// The invariants of the crate's documentation. Each consists of several claims, which are counted apart.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Invariant {
    OneWriter = 1,
    NothingLost = 2,
    TrueReads = 3,
    CommandsObeyed = 4,
    TrueStatus = 5,
    FreeStops = 6,
    Rest = 7,
    DeadlinesHold = 8,
    WakeUps = 9,
}

/// Something that must occur in any long campaign, apart from the operator's steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Pause,
    Resume,
    RunNow,
    Cancel,
    SwitchOver,
    Init,
    Recover,
    Restore,
    DeleteOldPod,
    DeleteRegistration,
    ReuseAddress,
    StrikeAtJoint,
    Import,
    MultiMasterWrite,
    Transfer,
    IssueCode,
    IssueInvoice,
    ForgetTenant,
    WorkSucceeds,
    WorkFails,
    WorkPanics,
    WorkSpawnsHelper,
    WorkReturnsAtEnd,
    WorkIgnoresEnd,
    WorkDropsGuard,
    WorkMeetsBrokenMachine,
    TakeTurn,
}

impl Action {
    pub(crate) const NAMES: &[(Self, &str)] = &[
        (Self::Pause, "pause"),
        (Self::Resume, "resume"),
        (Self::RunNow, "run_now"),
        (Self::Cancel, "cancel"),
        (Self::SwitchOver, "switch_over"),
        (Self::Init, "init"),
        (Self::Recover, "recover"),
        (Self::Restore, "restore"),
        (Self::DeleteOldPod, "deleting a superseded pod"),
        (Self::DeleteRegistration, "deleting a registration"),
        (Self::ReuseAddress, "reusing an address"),
        (Self::StrikeAtJoint, "striking at a joint configuration"),
        (Self::Import, "an import"),
        (Self::MultiMasterWrite, "a multi-master write"),
        (Self::Transfer, "a transfer"),
        (Self::IssueCode, "a key with a TTL"),
        (Self::IssueInvoice, "a write that its scope fences"),
        (Self::ForgetTenant, "forgetting the job of a key"),
        (Self::WorkSucceeds, "work succeeds"),
        (Self::WorkFails, "work fails"),
        (Self::WorkPanics, "work panics"),
        (Self::WorkSpawnsHelper, "work spawns a helper"),
        (Self::WorkReturnsAtEnd, "work returns at ends()"),
        (Self::WorkIgnoresEnd, "work ignores ends()"),
        (Self::WorkDropsGuard, "work drops its guard"),
        (Self::WorkMeetsBrokenMachine, "work fails on one machine"),
        (Self::TakeTurn, "a turn in a round of wake-ups"),
    ];

    pub(crate) fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(action, _)| *action == self).expect("each action has a name").1
    }
}

#[derive(Default)]
pub(crate) struct Findings {
    now: Duration,
    violations: Vec<Violation>,
    actions: BTreeMap<&'static str, u64>,
    timeline: Vec<String>,
    /// The lines that the simulator's own timeline doesn't have yet.
    notes: Vec<Cue>,
}

impl Findings {
    pub(super) const fn set_time(&mut self, now: Duration) {
        self.now = now;
    }

    /// Notes that `claim` is false, unless that is known.
    pub(crate) fn violate(&mut self, invariant: Invariant, claim: &str, detail: impl fmt::Display) {
        let claim = format!("I{} {claim}", invariant as u8);
        if self.check(&claim).is_ok() {
            self.note(format_args!("VIOLATED {claim}: {detail}"));
            self.violations.push(Violation::new(&claim, format!("{detail}, at {:.1?}", self.now)));
        }
    }

    pub(crate) fn check(&self, claim: &str) -> Result<(), String> {
        let violation = self.violations.iter().find(|known| known.invariant == claim);
        violation.map_or(Ok(()), |violation| Err(violation.message.clone()))
    }

    pub(crate) fn count(&mut self, action: &'static str) {
        *self.actions.entry(action).or_default() += 1;
    }

    pub(crate) fn note(&mut self, text: impl fmt::Display) {
        self.timeline.push(format!("{:9.3} s  {text}", self.now.as_secs_f64()));
        self.notes.push(Cue::Note(text.to_string()));
    }

    pub(super) fn take_notes(&mut self) -> Vec<Cue> {
        std::mem::take(&mut self.notes)
    }

    pub(crate) fn violations(&self) -> &[Violation] {
        &self.violations
    }

    pub(crate) const fn actions(&self) -> &BTreeMap<&'static str, u64> {
        &self.actions
    }

    pub(crate) fn timeline(&self) -> &[String] {
        &self.timeline
    }
}
