//! The threads on which a node encodes and loads snapshots, and runs batches of commands. Their work takes simulated
//! time, so it finishes in any order, and can overlap an election or a newer snapshot.

use std::time::Duration;

use quorate_core::{Instant, Rng};
use quorate_machine::internal::encode_for_node;
use quorate_machine::{BackgroundWork, NodeInput, StateImage};
use quorate_offline::internal::OpenedState;

pub(super) enum Job {
    Encode(Box<StateImage>),
    Decode(Box<BackgroundWork>),
    Load(Box<OpenedState>),
}

/// The jobs in progress, each with the time at which it ends.
pub(super) struct Background {
    jobs: Vec<(Instant, Job)>,
    rng: Rng,
}

impl Background {
    pub(super) fn new(seed: u64) -> Self {
        Self { jobs: Vec::new(), rng: Rng::stream(seed, "background") }
    }

    pub(super) fn start(&mut self, now: Instant, job: Job) {
        let longest_ms = match self.rng.below(20) {
            0 => 1_000,
            1..8 => 50,
            _ => 2,
        };
        let takes = self.rng.duration(Duration::from_micros(1), Duration::from_millis(longest_ms));
        self.jobs.push((now + takes, job));
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.jobs.iter().map(|(ends_at, _)| *ends_at).min()
    }

    /// Runs the jobs that end by `now`, and returns their results.
    pub(super) fn finish(&mut self, now: Instant) -> Vec<NodeInput> {
        let mut inputs = Vec::new();
        for (_, job) in self.jobs.extract_if(.., |(ends_at, _)| *ends_at <= now) {
            match job {
                Job::Encode(image) => {
                    inputs
                        .extend(encode_for_node(*image, drop).expect("a simulated state is small"));
                }
                Job::Decode(work) => inputs.push(NodeInput::Decoded(work.run())),
                Job::Load(state) => inputs.push(NodeInput::Decoded(state.load(|_, _| {}))),
            }
        }
        inputs
    }
}
