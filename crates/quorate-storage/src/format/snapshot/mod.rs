//! Snapshot files. A file gets its final name only after it is complete and synced.
//!
//! ```text
//!  0  magic    8 bytes
//!  8  version  u32
//! 12  meta     u32  length of the description
//! 16  state    u64  length of the state
//! 24  crc      u32  CRC32C of all of the above, the description and the sums; then four zeros
//! 32  description, then a CRC32C (u32) per MiB of the state, then the state
//! ```

pub(crate) mod reader;
pub(crate) mod writer;

use quorate_core::{ClusterTime, Configuration, LogId};
use serde::{Deserialize, Serialize};

const MAGIC: [u8; 8] = *b"quorsnap";
const FIXED: usize = 32;
const CHUNK: usize = 1 << 20;

/// A snapshot without its state.
#[derive(Serialize, Deserialize)]
struct Description {
    last: LogId,
    time: ClusterTime,
    configuration: Configuration,
}

fn checksum(head: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&head[..24]), &head[FIXED..])
}
