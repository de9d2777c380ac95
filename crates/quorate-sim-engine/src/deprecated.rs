//! Old names of public items, so that programs written for them still compile.

use crate::exhaust::{Actor, Counterexample, TransitionCache};
use crate::fault_kind::FaultKind;
use crate::machine::{Actions, ClientAnswer, LiveNodes, MachineEvent};
use crate::plan::{Corruption, CrashPoint, Direction, PartitionShape};
use crate::trace::event::OperationOutcome;

/// See [`Direction`].
#[doc(hidden)]
#[deprecated(note = "renamed to `Direction`")]
pub type Way = Direction;

/// See [`CrashPoint`].
#[doc(hidden)]
#[deprecated(note = "renamed to `CrashPoint`")]
pub type CutPoint = CrashPoint;

/// See [`Corruption`].
#[doc(hidden)]
#[deprecated(note = "renamed to `Corruption`")]
pub type Harm = Corruption;

/// See [`PartitionShape`].
#[doc(hidden)]
#[deprecated(note = "renamed to `PartitionShape`")]
pub type Shape = PartitionShape;

/// See [`OperationOutcome`].
#[doc(hidden)]
#[deprecated(note = "renamed to `OperationOutcome`")]
pub type Ending = OperationOutcome;

impl FaultKind {
    /// See [`Transfer`](Self::Transfer).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Transfer`")]
    #[allow(non_upper_case_globals, reason = "the name was that of a variant")]
    pub const HandOver: Self = Self::Transfer;

    /// See [`supported`](Self::supported).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `supported`")]
    pub fn played() -> impl Iterator<Item = Self> {
        Self::supported()
    }
}

/// Old names in [`crate::exhaust`].
pub(crate) mod exhaust {
    use super::{Actor, Counterexample, TransitionCache};

    /// See [`Counterexample`].
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Counterexample`")]
    pub type Broken = Counterexample;

    /// See [`TransitionCache`].
    #[doc(hidden)]
    #[deprecated(note = "renamed to `TransitionCache`")]
    pub type Memory<A> = TransitionCache<A>;

    impl<A: Actor> TransitionCache<A> {
        /// See [`verify_fingerprint`](Self::verify_fingerprint).
        #[doc(hidden)]
        #[deprecated(note = "renamed to `verify_fingerprint`")]
        pub fn audit(
            &mut self,
            same: impl Fn(&A::Input, &A::Output, &A::Output) -> bool,
        ) -> (u64, Option<(u32, A::Input)>) {
            self.verify_fingerprint(same)
        }
    }
}

/// Old names in [`crate::machine`].
pub(crate) mod machine {
    use super::{Actions, ClientAnswer, LiveNodes, MachineEvent};

    /// See [`MachineEvent`].
    #[doc(hidden)]
    #[deprecated(note = "renamed to `MachineEvent`")]
    pub type Happened<'a> = MachineEvent<'a>;

    /// See [`Actions`].
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Actions`")]
    pub type Wants = Actions;

    /// See [`ClientAnswer`].
    #[doc(hidden)]
    #[deprecated(note = "renamed to `ClientAnswer`")]
    pub type Told = ClientAnswer;

    /// See [`LiveNodes`].
    #[doc(hidden)]
    #[deprecated(note = "renamed to `LiveNodes`")]
    pub type Live<'a, M> = LiveNodes<'a, M>;

    impl<'a, M> LiveNodes<'a, M> {
        /// See [`answers`](Self::answers).
        #[doc(hidden)]
        #[deprecated(note = "renamed to `answers`")]
        #[must_use]
        pub const fn told(&self) -> &'a [ClientAnswer] {
            self.answers()
        }
    }
}
