//! Tests a [`Machine`] against the contract of the trait: determinism, early wakes, deadlines.

use std::fmt::Debug;

use crate::sans_io::machine::{Machine, Outbox};
use crate::time::Instant;

/// The rule of the [`Machine`] contract that a machine violated, and the step of the script.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ContractViolation {
    /// Two equal machines returned different outputs for the same script.
    #[error("not deterministic: in step {step}, two equal machines returned {first} and {second}")]
    Determinism {
        /// The step of the script.
        step: usize,
        /// The outputs of the first machine.
        first: String,
        /// The outputs of the second machine.
        second: String,
    },
    /// A wake before the deadline returned an output or moved the deadline.
    #[error(
        "a wake before the deadline {deadline} must change nothing; in step {step} it returned \
         {outputs} or moved the deadline"
    )]
    Patience {
        /// The step of the script.
        step: usize,
        /// The deadline.
        deadline: Instant,
        /// The outputs of the early wake.
        outputs: String,
    },
    /// After a wake, the deadline was not later than the time of the wake.
    #[error("after the wake at {now} in step {step}, the deadline {deadline} is not later")]
    Progress {
        /// The step of the script.
        step: usize,
        /// When the machine was woken.
        now: Instant,
        /// The deadline after that.
        deadline: Instant,
    },
}

/// Runs `script` on two machines from `make` and checks rules 2 to 4 of the [`Machine`] contract.
///
/// Before each step, the machine is woken at every deadline up to the time of the step. Then the
/// input of the step is applied. The steps must be in order of time (rule 1).
///
/// # Errors
///
/// The first violation.
///
/// # Panics
///
/// If a step is earlier than the step before it, or if the machine asks for a million wakes between
/// two steps.
pub fn check_contract<M>(
    mut make: impl FnMut() -> M,
    script: impl IntoIterator<Item = (Instant, M::Input)>,
) -> Result<(), ContractViolation>
where
    M: Machine,
    M::Input: Clone,
    M::Output: Debug,
{
    let mut first = make();
    let mut second = make();
    let mut last = Instant::ZERO;
    for (step, (now, input)) in script.into_iter().enumerate() {
        assert!(now >= last, "the steps of a script must be in order of time");
        let first_outputs = advance(&mut first, step, now, input.clone(), true)?;
        // Only the first machine is woken early. A hidden effect of an early wake therefore also shows up as a
        // difference between the machines.
        let second_outputs = advance(&mut second, step, now, input, false)?;
        if first_outputs != second_outputs {
            return Err(ContractViolation::Determinism {
                step,
                first: first_outputs,
                second: second_outputs,
            });
        }
        last = now;
    }
    Ok(())
}

fn advance<M>(
    machine: &mut M,
    step: usize,
    now: Instant,
    input: M::Input,
    wakes_early: bool,
) -> Result<String, ContractViolation>
where
    M: Machine,
    M::Output: Debug,
{
    let mut out = Outbox::new();
    let mut transcript = String::new();
    for _ in 0..1_000_000 {
        let Some(due) = machine.deadline().filter(|due| *due <= now) else { break };
        machine.wake(due, &mut out);
        transcript.push_str(&format!("{due} {:?}\n", out.drain().collect::<Vec<_>>()));
        if let Some(deadline) = machine.deadline().filter(|next| *next <= due) {
            return Err(ContractViolation::Progress { step, now: due, deadline });
        }
    }
    assert!(machine.deadline().is_none_or(|due| due > now), "a million wakes without progress");
    if wakes_early && let Some(deadline) = machine.deadline() {
        machine.wake(now, &mut out);
        let outputs: Vec<_> = out.drain().collect();
        if !outputs.is_empty() || machine.deadline() != Some(deadline) {
            let outputs = format!("{outputs:?}");
            return Err(ContractViolation::Patience { step, deadline, outputs });
        }
    }
    machine.handle(now, input, &mut out);
    transcript.push_str(&format!("{now} {:?}\n", out.drain().collect::<Vec<_>>()));
    Ok(transcript)
}
