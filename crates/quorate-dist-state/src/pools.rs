//! [`Pools`]: the sessions and queues that the calls of one process share.

use std::sync::Arc;

use crate::collections::contention::claims::Claims;
use crate::collections::contention::turns::Turns;
use crate::collections::update_queue::UpdateQueues;
use crate::keys::outage_checks::NextCheck;
use crate::keys::sessions::pool::SessionPool;

#[derive(Debug)]
pub(crate) struct Pools {
    key_sessions: Arc<SessionPool>,
    command_sessions: Arc<SessionPool>,
    updates: UpdateQueues,
    turns: Turns,
    claims: Claims,
    next_check: NextCheck,
}

impl Pools {
    pub(crate) fn new(session_writes_max: Option<u64>) -> Self {
        Self {
            key_sessions: Arc::new(SessionPool::for_keys(session_writes_max.unwrap_or(u64::MAX))),
            command_sessions: Arc::new(SessionPool::for_commands()),
            updates: UpdateQueues::default(),
            turns: Turns::default(),
            claims: Claims::default(),
            next_check: NextCheck::default(),
        }
    }

    pub(crate) const fn key_sessions(&self) -> &Arc<SessionPool> {
        &self.key_sessions
    }

    pub(crate) const fn command_sessions(&self) -> &Arc<SessionPool> {
        &self.command_sessions
    }

    pub(crate) const fn updates(&self) -> &UpdateQueues {
        &self.updates
    }

    pub(crate) const fn turns(&self) -> &Turns {
        &self.turns
    }

    pub(crate) const fn claims(&self) -> &Claims {
        &self.claims
    }

    pub(crate) const fn next_check(&self) -> &NextCheck {
        &self.next_check
    }
}
