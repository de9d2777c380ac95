//! Gives the decoding of a deeply nested value a large stack.
//!
//! Decoding is recursive, and one level of a struct with many fields takes tens of kilobytes. On a thread with the usual
//! 2 MiB, a committed command could overflow the stack, which would abort every node at each start.

use std::{panic, thread};

use quorate_core::RestoreError;
use rmp_serde::decode::Error;
use serde::Deserialize as _;
use serde::de::IgnoredAny;

use crate::watched_encoding::DEPTH_MAX;

/// Values with fewer levels are decoded on the caller's stack.
const DEEP: usize = 16;

/// Only the part of the stack that is used takes memory.
const STACK_BYTES: usize = DEPTH_MAX * (512 << 10);

/// Runs `decode(bytes)`, on a thread with a large stack if `bytes` is deeply nested.
pub fn with_enough_stack<T: Send>(
    bytes: &[u8],
    decode: fn(&[u8]) -> Result<T, RestoreError>,
) -> Result<T, RestoreError> {
    if !is_deep(bytes) {
        return decode(bytes);
    }
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("quorate-decode".into()).stack_size(STACK_BYTES);
        match builder.spawn_scoped(scope, || decode(bytes)) {
            Ok(thread) => thread.join().unwrap_or_else(|panic| panic::resume_unwind(panic)),
            // Most values fit on the caller's stack, whereas an error would stop the node for certain.
            Err(_) => decode(bytes),
        }
    })
}

fn is_deep(bytes: &[u8]) -> bool {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    deserializer.set_max_depth(DEEP);
    matches!(IgnoredAny::deserialize(&mut deserializer), Err(Error::DepthLimitExceeded))
}

#[cfg(test)]
mod tests {
    use quorate_core::Applied;
    use serde::{Deserialize, Serialize};

    use crate::encoded_state_machine::encode_state_and_read_back;
    use crate::state_machine::encode_command;
    use crate::{EncodedStateMachine, StateMachine};

    /// Each level is 8 KiB wide.
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Chain {
        fields: [[u64; 32]; 32],
        next: Option<Box<Self>>,
    }

    impl StateMachine for Chain {
        type Command = Self;
        type Reply = ();

        fn apply(&mut self, _: Applied, command: Self) {
            *self = command;
        }
    }

    #[test]
    fn a_wide_value_near_the_depth_limit_is_decoded_as_a_command_and_as_a_state() {
        let extend = |next, _| Chain { next: Some(Box::new(next)), ..Chain::default() };
        let chain = (0..250).fold(Chain::default(), extend);
        let command = encode_command::<Chain>(&chain, &[]).unwrap();
        let state = encode_state_and_read_back(&EncodedStateMachine::new(chain));
        assert!(state.unwrap() == command);
    }
}
