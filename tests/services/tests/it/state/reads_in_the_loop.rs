//! Backups and reads of the program's state machine run in the node's loop, and must wake it.

use quorate::config::Timing;
use quorate::state::Applied;
use quorate::{Config, StateMachine};
use serde::{Deserialize, Serialize};
use std::time::Duration;

use crate::support::scene::{at, note, play};

#[derive(Clone, Serialize, Deserialize)]
struct Nothing;

impl StateMachine for Nothing {
    type Command = ();
    type Reply = ();
    fn apply(&mut self, _: Applied, (): ()) {}
}

#[test]
fn they_do_not_wait_for_the_next_heartbeat() {
    let notes = play((1, 60), &[], |me| async move {
        let config = Config::builder()
            .enable_state()
            .timing(Timing::Wan)
            .flag("election.heartbeat", "1s")
            .flag("election.timeout_min", "3s")
            .flag("election.timeout_max", "5s");
        let node = me.builder(config.build()?).state_machine("nothing", Nothing).start().await?;
        if me.index() == 0 {
            at(30_000).await;
            for _ in 0..10 {
                node.machine().read(|_| ()).await?;
                node.backup(Duration::from_secs(5)).await?;
            }
            note(&me, "done");
        }
        node.stopped().await;
        Ok(())
    });
    // A call takes at most four messages, of about 2 ms each.
    assert!(notes.time("done") < 30_000 + 20 * 25, "{notes:?}");
}
