//! How the simulation reports a violated invariant.

/// The result of a step or a check. An error describes the violation, and ends the run.
pub(crate) type Checked = Result<(), String>;
