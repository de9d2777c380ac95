//! [`Fitness`]: how well a node can serve as the primary.

use quorate_core::FencingToken;

/// How well a node can serve as the primary, from worst to best. A primary hands over to a node that is strictly better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fitness {
    /// The service doesn't work on this node.
    Unfit,
    /// Its program failed and hasn't served since, so the node is only a last resort.
    Failed,
    /// The node reaches the outside store that has the role, but no quorum of its own cluster.
    Partitioned,
    /// The service works with reduced function.
    Impaired,
    /// Nothing is wrong.
    Fit,
}

/// How the program of a node has fared as the primary. An epoch of 0 means never.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ProgramHistory {
    /// Whether it has critical checks that run only on the primary. Otherwise it serves as soon as it begins.
    pub has_checks: bool,
    /// The last epoch in which it served.
    pub served_in: FencingToken,
    /// The last epoch in which it exited or failed those checks, unless it recovered in that epoch.
    pub failed_in: FencingToken,
}

impl ProgramHistory {
    const NONE: Self =
        Self { has_checks: false, served_in: FencingToken(0), failed_in: FencingToken(0) };

    /// Whether the program failed and hasn't served since.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.failed_in.0 > 0 && self.failed_in >= self.served_in
    }
}

/// What an agent knows about the health of its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assessment {
    pub(crate) fitness: Fitness,
    /// Why the node isn't fit, or else why it isn't eligible.
    pub(crate) cause: String,
    /// Whether the node may become primary.
    pub(crate) is_eligible: bool,
    pub(crate) has_checks: bool,
    pub(crate) program: ProgramHistory,
}

impl Assessment {
    /// A node without problems and without critical checks.
    pub const FIT: Self = Self {
        fitness: Fitness::Fit,
        cause: String::new(),
        is_eligible: true,
        has_checks: false,
        program: ProgramHistory::NONE,
    };

    /// Records a problem. The worst one counts.
    pub fn lower_to(&mut self, fitness: Fitness, cause: &str) {
        if fitness < self.fitness {
            self.fitness = fitness;
            self.is_eligible &= fitness != Fitness::Unfit;
            cause.clone_into(&mut self.cause);
        }
    }

    /// Records a doubt, such as one failed run of a check. It keeps a node from becoming primary, but takes no role away.
    pub fn doubt(&mut self, cause: &str) {
        self.is_eligible = false;
        if self.cause.is_empty() {
            cause.clone_into(&mut self.cause);
        }
    }

    /// The node has critical checks, which run again before a planned move.
    pub const fn set_has_checks(&mut self) {
        self.has_checks = true;
    }

    /// Adds the history of the program. An earlier failure doesn't count against the primary, whose checks are running.
    pub fn set_program(&mut self, program: ProgramHistory, is_primary: bool) {
        self.program = program;
        if program.has_failed() && !is_primary {
            self.lower_to(Fitness::Failed, "its program failed when it last ran");
        }
    }

    /// Adds the program's own report.
    #[must_use]
    pub fn with_report(mut self, is_healthy: bool) -> Self {
        if !is_healthy {
            self.lower_to(Fitness::Unfit, "its program reported a failure");
        }
        self
    }
}
