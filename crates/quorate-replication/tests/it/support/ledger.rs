//! [`Ledger`]: a state machine that lists its commands.

use bytes::Bytes;
use quorate_core::{Applied, LogId, RawStateMachine, RestoreError};

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) commands: Vec<u64>,
    last: LogId,
}

impl RawStateMachine for Ledger {
    fn apply(&mut self, at: Applied, command: &[u8]) -> Bytes {
        assert!(at.id > self.last, "R6: {} is applied after {}", at.id, self.last);
        self.last = at.id;
        self.commands.extend(decode(command));
        encode(&[self.commands.len() as u64])
    }

    fn snapshot(&self) -> Bytes {
        encode(&self.commands)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
        let commands = decode(snapshot);
        assert!(commands.starts_with(&self.commands), "R6: a snapshot takes applied commands back");
        self.commands = commands;
        Ok(())
    }

    fn digest(&self) -> u64 {
        self.commands.iter().fold(0, |digest, command| digest.rotate_left(7) ^ command)
    }
}

pub(crate) fn encode(commands: &[u64]) -> Bytes {
    commands.iter().flat_map(|command| command.to_le_bytes()).collect()
}

fn decode(bytes: &[u8]) -> Vec<u64> {
    bytes.chunks(8).map(|chunk| u64::from_le_bytes(chunk.try_into().unwrap())).collect()
}
