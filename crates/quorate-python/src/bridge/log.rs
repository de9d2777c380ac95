//! Collects log lines until Python passes them to `logging`.

use std::fmt::{Debug, Write as _};
use std::sync::{Arc, Mutex, Weak};

use pyo3::prelude::*;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::bridge::fork_safety::lock;
use crate::bridge::queue::Mailbox;
use crate::process::Process;

/// Further lines are dropped, and counted.
const LINES_MAX: usize = 1_024;

/// A level of `logging`, and the text.
type Line = (u8, String);

#[derive(Default)]
pub(crate) struct Log {
    /// The waiting lines, and how many were dropped.
    lines: Mutex<(Vec<Line>, u64)>,
    readers: Mutex<Vec<Weak<Mailbox>>>,
}

impl Log {
    pub(crate) fn wake_for_lines(&self, reader: &Arc<Mailbox>) {
        let mut readers = lock(&self.readers);
        readers.retain(|reader| reader.strong_count() > 0);
        readers.push(Arc::downgrade(reader));
    }

    fn push(&self, line: Line) {
        let (lines, dropped) = &mut *lock(&self.lines);
        if lines.len() == LINES_MAX {
            *dropped += 1;
            return;
        }
        lines.push(line);
        if lines.len() == 1 {
            for reader in lock(&self.readers).iter().filter_map(Weak::upgrade) {
                reader.wake();
            }
        }
    }
}

/// Takes the waiting lines, and the number of those that were dropped.
#[pyfunction]
pub(crate) fn log_lines() -> (Vec<Line>, u64) {
    let Some(process) = Process::started() else { return (Vec::new(), 0) };
    std::mem::take(&mut *lock(&process.log.lines))
}

pub(crate) fn install() {
    // A forked child has inherited the subscriber.
    let _ = tracing::subscriber::set_global_default(Collector);
}

struct Collector;

impl Subscriber for Collector {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= Level::INFO
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            // Writing to a string never fails.
            let _ = match field.name() {
                "message" => write!(text, "{value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        let level = match *event.metadata().level() {
            Level::ERROR => 40,
            Level::WARN => 30,
            _ => 20,
        };
        Process::current().log.push((level, text));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}
