//! Sends random commands over a link, and compares its responses and watches with those of a whole [`Store`].

use bytes::Bytes;
use quorate_core::{Applied, ClusterTime, LogId, Rng};
use quorate_kv::{
    Command, Condition, Expected, Failure, KeyChange, Limits, Op, Reply, Revision, Store, Watched,
};

use super::watches::Watches;
use super::{expect, ok};
use crate::state::State;

pub(super) async fn compare(
    states: [&State; 2],
    prefix: &String,
    watches: Watches,
) -> Result<(), String> {
    let mut model = Model { store: Store::new(Limits::default()), rng: Rng::seeded(1), prefix };
    model.store.begin_format(4);
    let since = ok(states[0].list(prefix).await)?.revision;
    let mut changes = Vec::new();
    for index in 1..=COMMANDS {
        let command = model.command();
        let at = Applied { id: LogId::new(1, index), time: ClusterTime::ZERO };
        let mut trial = model.store.clone();
        let is_invalid = matches!(trial.apply(at, command.clone()), Reply::Rejected(_));
        let actual = match states[model.below(2)].write(command.clone()).await {
            Ok(ran) => ran.reply,
            Err(error) => match error.failure() {
                Some(Failure::Rejected(why)) => Reply::Rejected(*why),
                // A link need not say why it rejects a command.
                None if is_invalid && error.unknown_outcome().is_none() => continue,
                _ => return ok(Err(error)),
            },
        };
        // Other users of the state may have raised its revision.
        let step = trial.revision().0 - model.store.revision().0;
        let before = actual.revision().unwrap_or_default().0.saturating_sub(step);
        model.store.advance_revision_to(Revision(before));
        let expected = model.store.apply(at, command.clone());
        if actual != expected {
            return Err(format!(
                "a link must respond as a `Store` does: {command:?} got {actual:?}, not {expected:?}"
            ));
        }
        changes.extend(KeyChange::of(&command.op, &expected, model.store.revision()));
    }
    let items = model.store.range(prefix.as_bytes(), None, KEYS).items;
    expect(
        ok(states[1].list(prefix).await)?.items == items,
        "a link must store what a `Store` does",
    )?;
    match watches {
        Watches::Supported => resume_watches(states, prefix, since, &changes).await,
        Watches::Unsupported => Ok(()),
    }
}

/// Reads `changes` a few at a time, from alternating links.
async fn resume_watches(
    states: [&State; 2],
    prefix: &String,
    since: Revision,
    changes: &[KeyChange],
) -> Result<(), String> {
    let mut seen = since.into();
    for (some, state) in changes.chunks(7).zip(states.into_iter().cycle()) {
        let mut watch = state.changes(prefix, seen);
        for change in some {
            let next = ok(watch.next().await.ok_or("a watch must not end")?)?;
            expect(
                next == Watched::Changed(change.clone()),
                "a resumed watch must neither skip nor repeat a change",
            )?;
        }
        seen = watch.seen();
    }
    Ok(())
}

struct Model<'a> {
    store: Store,
    rng: Rng,
    prefix: &'a str,
}

impl Model<'_> {
    const fn below(&mut self, limit: usize) -> usize {
        self.rng.below(limit as u64) as usize
    }

    fn key(&mut self) -> Bytes {
        format!("{}{}", self.prefix, self.rng.below(KEYS as u64)).into()
    }

    fn value(&mut self) -> Bytes {
        ["", "a", "b"][self.below(3)].into()
    }

    fn expected(&mut self, key: &[u8]) -> Expected {
        let current = self.store.get(key).map_or(0, |item| item.mod_revision.0);
        match self.below(4) {
            0 => Expected::Absent,
            1 => Expected::Value(self.value()),
            2 => Expected::Revision(Revision(current)),
            _ => Expected::Revision(Revision(current + 1)),
        }
    }

    fn write(&mut self) -> Op {
        let key = self.key();
        let value = self.value();
        match self.below(6) {
            0 | 1 => Op::Set { key, value },
            2 => Op::Delete { key },
            kind => Op::CompareAndSwap {
                expected: self.expected(&key),
                key,
                new: (kind > 3).then_some(value),
            },
        }
    }

    /// Between one and `most` writes.
    fn writes(&mut self, most: usize) -> Vec<Op> {
        (0..=self.below(most)).map(|_| self.write()).collect()
    }

    /// Some transactions name a key twice, and must be rejected.
    fn command(&mut self) -> Command {
        if self.below(2) == 0 {
            return Command { tag: None, op: self.write() };
        }
        let key = self.key();
        let conditions = vec![Condition::Key { expected: self.expected(&key), key }];
        let then = self.writes(3);
        let otherwise = self.writes(2);
        Command { tag: None, op: Op::Txn { conditions, then, otherwise } }
    }
}

const COMMANDS: u64 = 150;
const KEYS: usize = 6;
