//! The sessions in which the commands of the program's state machine are applied exactly once.
//!
//! Unlike writes of keys, up to 256 commands share a session. Opening a session waits for the commands before it in the
//! log, so a session for each command would make callers take turns behind a slow state machine.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_dist_state::{SEQ_WINDOW, SessionId, Tag};

/// The calls of a node to the state machine of its program.
#[derive(Default)]
pub(crate) struct StateMachineCalls {
    /// The name of the state machine; empty if there is none.
    name: String,
    sessions: Mutex<Vec<OwnSession>>,
    /// Locked while a session is being opened.
    opening: Arc<tokio::sync::Mutex<()>>,
}

impl StateMachineCalls {
    /// The name of the program's state machine.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Waits until no other caller is opening a session.
    pub(crate) async fn opening(&self) -> tokio::sync::OwnedMutexGuard<()> {
        Arc::clone(&self.opening).lock_owned().await
    }

    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    pub(crate) fn newest_session(&self) -> Option<SessionId> {
        self.sessions.lock().last().map(|session| session.id)
    }

    /// An unused number. The first sessions are preferred, so that the others expire after a burst.
    pub(crate) fn next_number(&self) -> Option<Number<'_>> {
        let mut sessions = self.sessions.lock();
        let newest = sessions.last()?.id;
        let tag = sessions.iter_mut().find_map(OwnSession::next_tag)?;
        drop(sessions);
        Some(Number { calls: self, tag, newest })
    }

    pub(crate) fn opened(&self, id: SessionId) {
        self.sessions.lock().push(OwnSession { id, last: 0, open: BTreeSet::new() });
    }
}

/// A session of the node.
struct OwnSession {
    id: SessionId,
    /// The last number that a command got.
    last: u64,
    /// The numbers of the commands that may be sent again.
    open: BTreeSet<u64>,
}

impl OwnSession {
    /// The next number, if the store accepts it already.
    fn next_tag(&mut self) -> Option<Tag> {
        let acked = self.open.first().map_or(self.last, |first| first - 1);
        if self.last - acked >= SEQ_WINDOW {
            return None;
        }
        self.last += 1;
        self.open.insert(self.last);
        Some(Tag { session: self.id, seq: self.last, acked })
    }
}

/// The number of a command. When it is dropped, the command is not sent again.
pub(crate) struct Number<'a> {
    calls: &'a StateMachineCalls,
    pub(crate) tag: Tag,
    /// The node's newest session when this number was drawn.
    newest: SessionId,
}

impl Number<'_> {
    /// Its session has expired, and probably all others that the node had then. Those opened since stay in use.
    pub(crate) fn expired(self) {
        self.calls.sessions.lock().retain(|session| session.id > self.newest);
    }
}

impl Drop for Number<'_> {
    fn drop(&mut self) {
        let mut sessions = self.calls.sessions.lock();
        if let Some(session) = sessions.iter_mut().find(|session| session.id == self.tag.session) {
            session.open.remove(&self.tag.seq);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_gives_256_numbers_above_the_lowest_open_one() {
        let calls = StateMachineCalls::new("stock");
        assert!(calls.next_number().is_none());
        calls.opened(SessionId(7));
        let mut open: Vec<Number<'_>> = std::iter::from_fn(|| calls.next_number()).collect();
        assert!(open.iter().map(|number| number.tag.seq).eq(1..=256));
        open.remove(1);
        assert!(calls.next_number().is_none(), "the store still needs the answer to number 1");
        open.remove(0);
        let next = calls.next_number().expect("the first two are not needed any more");
        assert_eq!(next.tag, Tag { session: SessionId(7), seq: 257, acked: 2 });
    }

    #[test]
    fn a_late_answer_about_an_expired_session_keeps_the_new_one() {
        let calls = StateMachineCalls::new("stock");
        calls.opened(SessionId(1));
        calls.opened(SessionId(2));
        let first = calls.next_number().unwrap();
        let second = calls.next_number().unwrap();
        calls.opened(SessionId(3));
        for number in [first, second] {
            number.expired();
            assert_eq!(calls.next_number().unwrap().tag.session, SessionId(3));
        }
    }
}
