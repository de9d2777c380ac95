//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::{
    Configuration, CurrentTerm, Instant, LogIndex, MasterNomination, Outbox, RawStateMachine,
    renamed,
};

use crate::io::{Input, Output, ProposeRefused};
use crate::log::Log;
use crate::named_master::{Mastership, MastershipOutput};
use crate::replicated::Replicated;
use crate::replicated::io::ReplicatedOutput;
use crate::replicator::Replicator;

#[doc(hidden)]
impl Input {
    renamed!(const Keep = CancelTransfer);

    /// See [`Input::BeginFormat`].
    #[deprecated(note = "use `BeginFormat(3)`")]
    #[allow(non_upper_case_globals, reason = "it was an enum variant")]
    pub const BeginFormat3: Self = Self::BeginFormat(3);
}

impl MastershipOutput {
    renamed!(const Keep = CancelTransfer);
}

impl ProposeRefused {
    renamed!(const HandingOver = LeadershipTransfer);
}

impl Replicator {
    renamed!(
        fn found(&mut self, now: Instant, configuration: Configuration, out: &mut Outbox<Output>) -> bool
            = bootstrap
    );
    renamed!(#[must_use] fn is_handing_over(&self) -> bool = is_transferring_leadership);
    renamed!(#[must_use] fn others_wait(&self, now: Instant) -> std::time::Duration = quorum_lag);
    renamed!(#[must_use] fn is_lone_copy(&self, index: LogIndex) -> bool = has_one_copy);
}

impl Log {
    renamed!(#[must_use] fn may_forget(&self, marked: LogIndex) -> bool = tolerates_lost_tail);
}

impl Mastership {
    renamed!(#[must_use] const fn gate(&self) -> &CurrentTerm = current_term);
    renamed!(#[must_use] const fn word(&self) -> Option<&MasterNomination> = nomination);
}

impl<S: RawStateMachine> Replicated<S> {
    renamed!(
        fn found(&mut self, now: Instant, members: Configuration, out: &mut Outbox<ReplicatedOutput>) -> bool
            = bootstrap
    );
}

#[cfg(feature = "tokio")]
mod running {
    use quorate_core::{NodeId, renamed};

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

    impl<S: 'static> Running<S> {
        renamed!(async fn led_by(&self, node: &NodeId) -> bool = wait_for_leader);
    }
}
