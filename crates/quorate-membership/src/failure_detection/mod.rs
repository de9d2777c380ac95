//! Failure detection, as in SWIM with Lifeguard. A member that fails a probe is checked by observers, then suspected,
//! and declared dead unless it refutes the suspicion in time. `detector` connects these steps.

pub(crate) mod corroboration;
pub(crate) mod detector;
pub(crate) mod indirect_ping;
pub(crate) mod probing;
pub(crate) mod refutation;
pub(crate) mod suspicion;
