//! The old name of [`membership`](crate::membership), with the old names in it.

pub use crate::membership::*;

/// See [`MembershipSim`].
pub type Crowd<G> = MembershipSim<G>;
/// See [`Links`].
pub type Weather = Links;
/// See [`NodeStart`].
pub type Birth<'a> = NodeStart<'a>;
/// See [`Incoming`].
pub type Came<'a> = Incoming<'a>;
/// See [`MemberRecord`].
pub type Held = MemberRecord;
/// See [`Transport`].
pub type Over = Transport;
/// See [`StepOutput`].
pub type Port = StepOutput;
/// See [`BeliefChange`].
pub type Sighting = BeliefChange;
/// See [`InvariantViolation`].
pub type Broken = InvariantViolation;
/// See [`CheckedInvariants`].
pub type Promises = CheckedInvariants;
