//! The faults that the simulated cluster can run under.

use std::time::Duration;

use quorate_core::Rng;
use quorate_replication::Config;

/// The size, the limits and the faults of a run. Rates are per million.
#[derive(Debug, Clone)]
pub(crate) struct Faults {
    /// The number of first members, which always vote.
    pub(crate) voters: usize,
    pub(crate) loss: u32,
    pub(crate) copies: u32,
    pub(crate) delay_max: Duration,
    /// Whether messages overtake each other even after the faults have ended. Each chunk of a
    /// snapshot that arrives too early costs a timeout, so this needs large chunks.
    pub(crate) always_reorders: bool,
    pub(crate) fsync_max: Duration,
    pub(crate) crash: u32,
    pub(crate) election: u32,
    pub(crate) partition: u32,
    pub(crate) pause_max_micros: u64,
    pub(crate) config: Config,
}

impl Faults {
    pub(crate) fn mixed(seed: u64) -> Self {
        match seed % 4 {
            0 => Self::frequent_elections(seed),
            1 => Self::long_partitions(seed),
            _ => Self::random(seed),
        }
    }

    /// Random faults. Each fault is off in half of the seeds.
    pub(crate) fn random(seed: u64) -> Self {
        let mut rng = Rng::stream(seed, "world");
        let mut rate = |most: u64| if rng.chance(500_000) { rng.below(most) as u32 } else { 0 };
        let loss = rate(150_000);
        let copies = rate(150_000);
        let crash = rate(150_000);
        let partition = rate(300_000);
        let election = 50_000 + rate(400_000);
        let millis =
            |rng: &mut Rng, most: u64| Duration::from_micros(rng.between(100, most * 1_000));
        Self {
            voters: rng.pick(&[1, 2, 3, 3, 3, 5]).copied().unwrap(),
            loss,
            copies,
            delay_max: millis(&mut rng, 20),
            always_reorders: false,
            fsync_max: millis(&mut rng, 30),
            crash,
            election,
            partition,
            pause_max_micros: rng.between(1_000, 30_000),
            config: small_config(&mut rng),
        }
    }

    /// Many elections, so that entries of older terms spread slowly under newer
    /// leaders.
    pub(crate) fn frequent_elections(seed: u64) -> Self {
        let mut faults = Self::random(seed);
        faults.voters = if seed.is_multiple_of(2) { 3 } else { 5 };
        faults.election = 800_000;
        faults.loss = 250_000;
        faults.crash = 50_000;
        faults.config.batch_bytes = 1;
        faults.config.inflight_messages = 1;
        faults.config.resend_after = Duration::from_millis(5);
        faults.delay_max = Duration::from_millis(4);
        faults.fsync_max = Duration::from_millis(2);
        faults
    }

    /// No faults, and the default limits.
    pub(crate) fn calm(seed: u64) -> Self {
        let mut faults = Self { voters: 3, config: Config::default(), ..Self::random(seed) };
        faults.loss = 0;
        faults.copies = 0;
        faults.crash = 0;
        faults.partition = 0;
        faults.always_reorders = true;
        faults.delay_max = Duration::from_micros(300);
        faults.fsync_max = Duration::from_millis(1);
        faults
    }

    /// Long partitions and early snapshots. A leader that was partitioned returns with a
    /// longer log than the snapshot that it is sent.
    pub(crate) fn long_partitions(seed: u64) -> Self {
        let mut faults = Self::random(seed);
        faults.voters = 3;
        faults.election = 400_000;
        faults.partition = 700_000;
        faults.loss = 0;
        faults.config.compact_log_entries = 5;
        faults.config.keep_log_bytes = 0;
        faults.config.uncommitted_entries = 60;
        faults.config.batch_bytes = 400;
        faults.config.inflight_bytes = 4_000;
        faults.delay_max = Duration::from_millis(2);
        faults.fsync_max = Duration::from_millis(1);
        faults
    }
}

/// Limits that are small enough to be reached in every run.
fn small_config(rng: &mut Rng) -> Config {
    Config {
        batch_bytes: rng.between(1, 400) as usize,
        inflight_messages: rng.between(1, 8) as usize,
        inflight_bytes: rng.between(1, 1_000) as usize,
        uncommitted_entries: rng.between(5, 60),
        resend_after: Duration::from_millis(rng.between(20, 80)),
        commit_notice_after: Duration::from_millis(rng.below(3)),
        commit_mark_after: Duration::from_millis(rng.between(5, 100)),
        compact_log_entries: rng.between(5, 80),
        keep_log_bytes: rng.below(1_000) as usize,
        snapshot_chunk_bytes: rng.between(16, 200) as usize,
        snapshot_chunks: rng.between(1, 4) as usize,
        ..Config::default()
    }
}
