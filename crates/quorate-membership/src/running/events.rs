//! The event stream of a running membership.

use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use crate::io::Event;

/// The events of a running membership since the subscription, in order.
///
/// When an event is returned, [`members`](super::Running::members) already shows its effect.
#[derive(Debug)]
pub struct Events(pub(super) Receiver<Event>);

/// An item of the event stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notification {
    /// The next event.
    Event(Event),
    /// The number of missed events: the subscriber was more than 1,024 events behind. Read
    /// [`members`](super::Running::members) again.
    Missed(u64),
}

impl Events {
    /// The next item; `None` after the membership has ended and all events were returned.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe: no event is lost.
    pub async fn next(&mut self) -> Option<Notification> {
        match self.0.recv().await {
            Ok(event) => Some(Notification::Event(event)),
            Err(RecvError::Lagged(missed)) => Some(Notification::Missed(missed)),
            Err(RecvError::Closed) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn m10_a_lagging_subscriber_learns_the_number_of_missed_events() {
        let (sender, receiver) = tokio::sync::broadcast::channel(4);
        let mut events = Events(receiver);
        for _ in 0..10 {
            sender.send(Event::LeaveSpread).unwrap();
        }
        drop(sender);
        assert_eq!(events.next().await, Some(Notification::Missed(6)));
        for _ in 0..4 {
            assert_eq!(events.next().await, Some(Notification::Event(Event::LeaveSpread)));
        }
        assert_eq!(events.next().await, None);
    }
}
