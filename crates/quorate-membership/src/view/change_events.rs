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

/// The event for the member's new state comes last, so a listener may treat every earlier one as a sign of life.
pub(crate) fn events(id: &NodeId, before: Option<&Before>, peer: &Peer) -> Vec<Event> {
    let after = peer.local_state();
    let info = &peer.info;
    let id = || id.clone();
    let Some(Before { local_state: was, info: earlier, .. }) = before else {
        return match after {
            State::Alive => vec![Event::Joined { id: id() }],
            State::Suspect => vec![Event::Joined { id: id() }, Event::Unreachable { id: id() }],
            State::Dead | State::Left => Vec::new(),
        };
    };
    let is_new_process = earlier.incarnation.boot < info.incarnation.boot;
    let is_restarted = is_new_process && *was != State::Left;
    let mut events = Vec::new();
    if is_restarted {
        events.push(Event::Restarted { id: id() });
    }
    if after.is_live() && *was == State::Left {
        events.push(Event::Joined { id: id() });
    } else if after.is_live() && *was > after {
        events.push(Event::Reachable { id: id() });
    }
    if !is_new_process && (earlier.tags != info.tags || earlier.address != info.address) {
        events.push(Event::Updated { id: id() });
    }
    if after != *was || is_restarted {
        match after {
            State::Alive => {}
            State::Suspect => events.push(Event::Unreachable { id: id() }),
            State::Dead => events.push(Event::Dead { id: id() }),
            State::Left => events.push(Event::Left { id: id() }),
        }
    }
    events
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_core::{BootEpoch, ClusterId, Instant};

    use super::*;
    use crate::wire::update::Incarnation;
    use crate::{Protocol, Tags};

    /// What a node learns about the member next.
    #[derive(Debug, Clone)]
    struct Change {
        state: State,
        probe_fails: bool,
        restarts: bool,
        moves: bool,
        retags: bool,
    }

    fn change() -> impl Strategy<Value = Change> {
        let states = vec![State::Alive, State::Suspect, State::Dead, State::Left];
        (prop::sample::select(states), any::<[bool; 4]>()).prop_map(
            |(state, [probe_fails, restarts, moves, retags])| Change {
                state,
                probe_fails,
                restarts,
                moves,
                retags,
            },
        )
    }

    fn changed(mut info: Info, change: &Change) -> Peer {
        info.incarnation.boot.0 += u64::from(change.restarts);
        info.tags.cluster.0 += u128::from(change.retags);
        if change.moves {
            info.address.push('0');
        }
        let mut peer = Peer::new(change.state, false, Arc::new(info), Instant::ZERO);
        if change.probe_fails {
            peer.fail(Instant::ZERO);
        }
        peer
    }

    /// The state that a listener believes after `event`, by the documentation of the event.
    fn believed_after(event: &Event, believed: Option<State>) -> Option<State> {
        match event {
            Event::Joined { .. } | Event::Reachable { .. } => Some(State::Alive),
            Event::Unreachable { .. } => Some(State::Suspect),
            Event::Dead { .. } => Some(State::Dead),
            Event::Left { .. } => Some(State::Left),
            _ => believed,
        }
    }

    proptest! {
        #[test]
        fn each_event_is_reported_exactly_when_its_documentation_says(
            changes in prop::collection::vec(change(), 1..40),
        ) {
            use State::{Alive, Dead, Left, Suspect};
            let id = NodeId::new("b").unwrap();
            let mut info = Info {
                incarnation: Incarnation::first(BootEpoch(1)),
                address: "b:1".to_owned(),
                tags: Tags { cluster: ClusterId(1), ..Tags::default() },
                protocol: Protocol { min: 1, max: 1, features: 0 },
            };
            let mut before: Option<Before> = None;
            let mut believed = None;
            for change in &changes {
                let peer = changed(info, change);
                let reported = events(&id, before.as_ref(), &peer);
                let was = before.map(|before| before.local_state);
                let is = peer.local_state();
                let restarted = change.restarts && matches!(was, Some(Alive | Suspect | Dead));
                let entered = |state| is == state && (was != Some(state) || restarted);
                let returned = matches!((was, is), (Some(Suspect | Dead), Alive) | (Some(Dead), Suspect));
                let updated = was.is_some() && (change.moves || change.retags) && !change.restarts;
                let id = || id.clone();
                let documented = [
                    (Event::Joined { id: id() }, matches!((was, is), (None | Some(Left), Alive | Suspect))),
                    (Event::Restarted { id: id() }, restarted),
                    (Event::Reachable { id: id() }, returned),
                    (Event::Updated { id: id() }, updated),
                    (Event::Unreachable { id: id() }, entered(Suspect)),
                    (Event::Dead { id: id() }, was.is_some() && entered(Dead)),
                    (Event::Left { id: id() }, was.is_some() && entered(Left)),
                ];
                for (event, is_due) in documented {
                    let count = reported.iter().filter(|it| **it == event).count();
                    prop_assert_eq!(count, usize::from(is_due), "{:?} from {:?} to {:?}", event, was, is);
                }
                believed = reported.iter().fold(believed, |state, event| believed_after(event, state));
                // A listener need not hear of a member that was gone before this node knew it.
                prop_assert!(believed == Some(is) || (believed.is_none() && !is.is_live()));
                info = (*peer.info).clone();
                before = Some(Before::of(&peer));
            }
        }
    }
}
