//! The events that a change of a member causes.

use std::sync::Arc;

use quorate_core::NodeId;

use crate::io::Event;
use crate::view::peer::Peer;
use crate::wire::update::{Info, State};

/// The state of a member before a change.
pub(crate) struct Before {
    pub(crate) state: State,
    pub(crate) local_state: State,
    pub(crate) info: Arc<Info>,
}

impl Before {
    pub(crate) fn of(peer: &Peer) -> Self {
        Self { state: peer.state, local_state: peer.local_state(), info: peer.info.clone() }
    }
}

pub(crate) fn events(id: &NodeId, before: Option<&Before>, peer: &Peer) -> Vec<Event> {
    let after = peer.local_state();
    let info = &peer.info;
    let id = || id.clone();
    let was = before.map(|before| before.local_state);
    let restarted =
        before.is_some_and(|before| before.info.incarnation.boot < info.incarnation.boot);
    let mut events = Vec::new();
    match after {
        State::Dead if was.is_some_and(|was| was != State::Dead) => {
            events.push(Event::Dead { id: id() });
        }
        State::Left if was.is_some_and(|was| was != State::Left) => {
            events.push(Event::Left { id: id() });
        }
        State::Dead | State::Left => {}
        State::Alive | State::Suspect => {
            match was {
                None | Some(State::Left) => events.push(Event::Joined { id: id() }),
                Some(_) if restarted => events.push(Event::Restarted { id: id() }),
                Some(was) if was > after => events.push(Event::Reachable { id: id() }),
                Some(_) => {}
            }
            let changed = before.is_some_and(|before| {
                before.info.tags != info.tags || before.info.address != info.address
            });
            if changed && !restarted {
                events.push(Event::Updated { id: id() });
            }
            if after == State::Suspect && (was != Some(State::Suspect) || restarted) {
                events.push(Event::Unreachable { id: id() });
            }
        }
    }
    events
}
