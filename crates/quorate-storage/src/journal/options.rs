//! Options of a journal: segment size, spare segments, size of background writes.

/// The options of a journal. They may change between two starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    pub(crate) segment_bytes: u64,
    pub(crate) spares_max: usize,
    pub(crate) piece_bytes: usize,
    pub(crate) recovered_bytes_max: u64,
}

impl Options {
    /// The size of a segment, in bytes: 512 B to 2 GiB, rounded up to a multiple of 512. Default 8
    /// MiB. Larger segments are switched less often, but startup takes longer, because it rewrites
    /// the last one. The journal uses at least two segments. A record that does not fit gets a
    /// segment of its own.
    #[must_use]
    pub fn segment_bytes(mut self, bytes: u64) -> Self {
        self.segment_bytes = bytes.clamp(512, 2 << 30).next_multiple_of(512);
        self
    }

    /// How many unused segments are kept for reuse, at least 1. Default 2. A spare segment lets a
    /// node start on a full disk.
    #[must_use]
    pub fn spares_max(mut self, count: usize) -> Self {
        self.spares_max = count.max(1);
        self
    }

    /// How many bytes of a snapshot or of a new segment file are written at once, at least 1. A
    /// record may have to wait for one such write. Default 256 KiB, which a slow disk writes well
    /// within an election timeout.
    #[must_use]
    pub fn piece_bytes(mut self, bytes: usize) -> Self {
        self.piece_bytes = bytes.max(1);
        self
    }
}

/// Lets recovery leave a snapshot, or committed entries, of more than `bytes` on the disk. The recovered snapshot is
/// then detached, and the caller loads its state from [`Opened::detached`](crate::Opened::detached).
#[must_use]
pub const fn detach_above(mut options: Options, bytes: u64) -> Options {
    options.recovered_bytes_max = bytes;
    options
}

impl Default for Options {
    fn default() -> Self {
        Self {
            segment_bytes: 8 << 20,
            spares_max: 2,
            piece_bytes: 256 << 10,
            recovered_bytes_max: u64::MAX,
        }
    }
}
