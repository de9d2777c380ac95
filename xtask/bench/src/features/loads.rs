//! What the rows of the table do, and how a step is timed. `python/features/loads.py` has the same for Python.

use std::fmt;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use quorate_bench_report::thousands;
use quorate_core::Rng;
use quorate_tests::now;
use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Feature {
    /// Reads a value of so many bytes
    Get,
    /// Writes one
    Set,
    /// Reads one, and writes it back unless it has changed
    Update,
    /// Restarts its TTL
    Touch,
    /// Encodes and writes a model with so many items
    Typed,
    /// Reads so many keys, and writes them back unless one has changed
    Transact,
    /// Reads so many keys
    GetMany,
    /// Lists a prefix with so many keys
    List,
    /// Loads a mirror of them
    Mirror,
    /// Writes a key, and waits until so many watches have seen that
    Watch,
    /// Reads so many changes that are waiting
    Backlog,
    /// Takes and releases so many locks at once
    Lock,
    /// So many clients each hold the same lock for 5 ms, ten times
    HandOver,
    /// Has another client ask one of so many jobs to run, and waits for its start
    RunNow,
    /// Adds to so many multi-master counters at once
    Merged,
}

impl Feature {
    /// Whether a step is what one caller waits for, so that its round trips mean something.
    pub(super) const fn is_one_call(self) -> bool {
        !matches!(self, Self::Backlog | Self::HandOver | Self::RunNow | Self::Merged)
    }

    /// The small and the large size, and their unit.
    const fn sizes(self) -> ([usize; 2], &'static str) {
        match self {
            Self::Get | Self::Set | Self::Update | Self::Touch => ([100, 100_000], "bytes"),
            Self::Typed => ([2, 2_000], "items"),
            Self::Transact => ([2, 60], "keys"),
            Self::GetMany => ([10, 1_000], "keys"),
            Self::List | Self::Mirror => ([100, 50_000], "keys"),
            Self::Watch => ([1, 100], "watches"),
            Self::Backlog => ([100, 3_000], "changes"),
            Self::Lock => ([1, 100], "locks"),
            Self::HandOver => ([2, 4], "clients"),
            Self::RunNow => ([1, 100], "jobs"),
            Self::Merged => ([1, 100], "counters"),
        }
    }
}

/// A row of the table.
#[derive(Debug, Serialize)]
pub(super) struct Load {
    pub(super) feature: Feature,
    pub(super) size: usize,
    pub(super) prefix: String,
    /// The keys that exist at the start, each with `value`.
    pub(super) keys: Vec<String>,
    pub(super) value: String,
}

/// How often each client takes the lock in a step of [`Feature::HandOver`], and for how long.
pub(super) const TURNS: usize = 10;
pub(super) const HOLD: Duration = Duration::from_millis(5);

impl Load {
    /// An empty list stands for all features, or for their own sizes.
    pub(super) fn all(features: &[Feature], sizes: &[usize]) -> Vec<Self> {
        let features = if features.is_empty() { Feature::value_variants() } else { features };
        let mut loads = Vec::new();
        for feature in features {
            let sizes = if sizes.is_empty() { &feature.sizes().0 } else { sizes };
            loads.extend(sizes.iter().map(|size| Self::new(*feature, (*size).max(1))));
        }
        loads
    }

    fn new(feature: Feature, size: usize) -> Self {
        let (keys, bytes) = match feature {
            Feature::Get | Feature::Set | Feature::Update | Feature::Touch => (1, size),
            Feature::Typed | Feature::Watch | Feature::HandOver => (1, 100),
            _ => (size, 100),
        };
        let prefix = format!("{}/{size}/", name_of(feature));
        let keys = (0..keys).map(|number| format!("{prefix}{number:07}")).collect();
        // It is JSON, so that collections can read it, and random, because PostgreSQL compresses values.
        let mut rng = Rng::seeded(1);
        let letters = (2..bytes.max(3)).map(|_| char::from(b'a' + rng.below(26) as u8));
        let value = format!("\"{}\"", String::from_iter(letters));
        Self { feature, size, prefix, keys, value }
    }

    pub(super) fn key(&self) -> &str {
        &self.keys[0]
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = self.feature.sizes().1;
        write!(f, "{}, {unit}: {}", name_of(self.feature), thousands(self.size as f64))
    }
}

fn name_of(feature: Feature) -> String {
    feature.to_possible_value().map_or_default(|value| value.get_name().to_owned())
}

/// Repeats a step for a tenth of a second, after one that warms up.
#[derive(Default)]
pub(super) struct Timer {
    /// The start of the current step.
    since: Option<Instant>,
    first: Option<Instant>,
    steps: u32,
    total: Duration,
}

impl Timer {
    /// Ends a step, and returns whether another one begins.
    pub(super) fn goes_on(&mut self) -> bool {
        if let Some(since) = self.since {
            if self.first.is_some() {
                self.total += since.elapsed();
                self.steps += 1;
            }
            self.first.get_or_insert_with(now);
        }
        self.restart_step();
        self.steps == 0
            || self.first.is_some_and(|first| first.elapsed() < Duration::from_millis(100))
    }

    /// The step so far was only its preparation.
    pub(super) fn restart_step(&mut self) {
        self.since = Some(now());
    }

    /// The mean time of a step.
    pub(super) fn seconds(&self) -> f64 {
        self.total.as_secs_f64() / f64::from(self.steps)
    }
}
