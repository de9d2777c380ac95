//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::advice::size::size_advice;
pub use crate::can_stop::stop_guards;
pub use crate::facts::{Discovery, Facts, Failover, RecentRefusal};
pub use crate::readiness::{MultiMasterState, Readiness, StoreCheck};
pub use crate::summary::{advice, summarize};
pub use crate::summary_log::VerdictLog;
pub use crate::tags::{
    Debouncer, OwnTags, critical_checks_tag, failing_checks_tag, has_masters, lacks_command,
    removed_nodes_tag, shared_facts,
};
