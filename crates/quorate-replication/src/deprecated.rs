//! Former names of public items. Programs that use them compile, with a warning.

#![allow(non_upper_case_globals, reason = "these constants were enum variants")]

use quorate_core::{
    Configuration, CurrentTerm, Instant, LogIndex, MasterNomination, Outbox, RawStateMachine,
};

use crate::io::{Input, Output, ProposeRefused};
use crate::log::Log;
use crate::named_master::{Mastership, MastershipOutput};
use crate::replicated::Replicated;
use crate::replicated::io::ReplicatedOutput;
use crate::replicator::Replicator;

#[doc(hidden)]
impl Input {
    /// See [`Input::CancelTransfer`].
    #[deprecated(note = "renamed to `CancelTransfer`")]
    pub const Keep: Self = Self::CancelTransfer;
    /// See [`Input::BeginFormat`].
    #[deprecated(note = "use `BeginFormat(3)`")]
    pub const BeginFormat3: Self = Self::BeginFormat(3);
}

#[doc(hidden)]
impl MastershipOutput {
    /// See [`MastershipOutput::CancelTransfer`].
    #[deprecated(note = "renamed to `CancelTransfer`")]
    pub const Keep: Self = Self::CancelTransfer;
}

#[doc(hidden)]
impl ProposeRefused {
    /// See [`ProposeRefused::LeadershipTransfer`].
    #[deprecated(note = "renamed to `LeadershipTransfer`")]
    pub const HandingOver: Self = Self::LeadershipTransfer;
}

#[doc(hidden)]
impl Replicator {
    /// See [`Replicator::bootstrap`].
    #[deprecated(note = "renamed to `bootstrap`")]
    pub fn found(
        &mut self,
        now: Instant,
        configuration: Configuration,
        out: &mut Outbox<Output>,
    ) -> bool {
        self.bootstrap(now, configuration, out)
    }

    /// See [`Replicator::is_transferring_leadership`].
    #[deprecated(note = "renamed to `is_transferring_leadership`")]
    #[must_use]
    pub fn is_handing_over(&self) -> bool {
        self.is_transferring_leadership()
    }

    /// See [`Replicator::quorum_lag`].
    #[deprecated(note = "renamed to `quorum_lag`")]
    #[must_use]
    pub fn others_wait(&self, now: Instant) -> std::time::Duration {
        self.quorum_lag(now)
    }

    /// See [`Replicator::has_one_copy`].
    #[deprecated(note = "renamed to `has_one_copy`")]
    #[must_use]
    pub fn is_lone_copy(&self, index: LogIndex) -> bool {
        self.has_one_copy(index)
    }
}

#[doc(hidden)]
impl Log {
    /// See [`Log::tolerates_lost_tail`].
    #[deprecated(note = "renamed to `tolerates_lost_tail`")]
    #[must_use]
    pub fn may_forget(&self, marked: LogIndex) -> bool {
        self.tolerates_lost_tail(marked)
    }
}

#[doc(hidden)]
impl Mastership {
    /// See [`Mastership::current_term`].
    #[deprecated(note = "renamed to `current_term`")]
    #[must_use]
    pub const fn gate(&self) -> &CurrentTerm {
        self.current_term()
    }

    /// See [`Mastership::nomination`].
    #[deprecated(note = "renamed to `nomination`")]
    #[must_use]
    pub const fn word(&self) -> Option<&MasterNomination> {
        self.nomination()
    }
}

#[doc(hidden)]
impl<S: RawStateMachine> Replicated<S> {
    /// See [`Replicated::bootstrap`].
    #[deprecated(note = "renamed to `bootstrap`")]
    pub fn found(
        &mut self,
        now: Instant,
        members: Configuration,
        out: &mut Outbox<ReplicatedOutput>,
    ) -> bool {
        self.bootstrap(now, members, out)
    }
}

#[cfg(feature = "tokio")]
mod running {
    use quorate_core::NodeId;

    use crate::running::{Options, Running};

    #[doc(hidden)]
    impl Options {
        /// See [`Options::bootstrap`].
        #[deprecated(note = "renamed to `bootstrap`")]
        pub fn founders<A: Into<String>>(
            self,
            members: impl IntoIterator<Item = (NodeId, A)>,
        ) -> Self {
            self.bootstrap(members)
        }

        /// See [`Options::join`].
        #[deprecated(note = "renamed to `join`")]
        pub fn joins<A: Into<String>>(
            self,
            members: impl IntoIterator<Item = (NodeId, A)>,
        ) -> Self {
            self.join(members)
        }
    }

    #[doc(hidden)]
    impl<S: 'static> Running<S> {
        /// See [`Running::wait_for_leader`].
        #[deprecated(note = "renamed to `wait_for_leader`")]
        pub async fn led_by(&self, node: &NodeId) -> bool {
            self.wait_for_leader(node).await
        }
    }
}
