//! [`RevisionWaiters`]: calls that run in the node's loop once its state has reached a revision. They are backups,
//! listings, and reads of the program's state machine.

use std::fmt;

use parking_lot::Mutex;
use quorate_kv::Revision;
use quorate_machine::NodeMachine;
use quorate_machine::internal::is_state_whole;

/// A call. Its argument is `None` while the state is older than the call needs. Returns whether the call is
/// over.
pub(crate) type Call = Box<dyn FnMut(Option<&NodeMachine>) -> bool + Send>;

/// The calls that wait, each with the revision that it needs.
#[derive(Default)]
pub(crate) struct RevisionWaiters(Mutex<Vec<(Revision, Call)>>);

/// How many calls may wait for the state.
const CALLS_MAX: usize = 4_096;

impl RevisionWaiters {
    /// Adds a call; `false` if too many wait.
    pub(crate) fn add(&self, revision: Revision, call: Call) -> bool {
        let mut calls = self.0.lock();
        let has_room = calls.len() < CALLS_MAX;
        if has_room {
            calls.push((revision, call));
        }
        has_room
    }

    /// Runs each call that waits for a revision up to that of the state.
    pub(crate) fn serve(&self, machine: &NodeMachine) {
        // A call may add others.
        let mut calls = std::mem::take(&mut *self.0.lock());
        if calls.is_empty() {
            return;
        }
        let is_whole = is_state_whole(machine);
        let here = machine.store().revision();
        calls.retain_mut(|(revision, call)| {
            !call((is_whole && *revision <= here).then_some(machine))
        });
        self.0.lock().append(&mut calls);
    }

    /// Ends the calls, because the node has stopped.
    pub(crate) fn end(&self) {
        self.0.lock().clear();
    }
}

impl fmt::Debug for RevisionWaiters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RevisionWaiters").field(&self.0.lock().len()).finish()
    }
}
