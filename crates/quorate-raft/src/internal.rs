//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::deep_stack::with_enough_stack;
pub use crate::dropped_fields::{is_same_data, lost_field};
pub use crate::encoded_state_machine::{
    active_version, apply_decoded, decode_state, encode_state_and_read_back, finalization,
    recode_state, split_version,
};
pub use crate::state_machine::{
    DecodedCommand, decode_command, encode_and_read_back, encode_command,
};
pub use crate::supervision::{CHECKED, CallTimer, StateMachinePanic, Supervision};
