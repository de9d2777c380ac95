//! [`Process`]: what exists once in each process.

use std::sync::OnceLock;

use tokio::runtime::{Builder, Runtime};

use crate::bridge::fork_safety::process_id;
use crate::bridge::log::{self, Log};
use crate::connection::Connections;

/// The runtime, the log and the connections of a process.
pub(crate) struct Process {
    id: u64,
    pub(crate) runtime: Runtime,
    pub(crate) log: Log,
    pub(crate) connections: Connections,
    /// Set only in a forked child. A list needs no mutex, which another thread could hold at the fork.
    child: OnceLock<Box<Self>>,
}

static FIRST: OnceLock<Box<Process>> = OnceLock::new();

impl Process {
    /// This process. The first call starts its thread.
    pub(crate) fn current() -> &'static Self {
        let mut slot = &FIRST;
        loop {
            let process = slot.get_or_init(|| Box::new(Self::start()));
            if process.is_current() {
                return process;
            }
            slot = &process.child;
        }
    }

    /// This process, if it has used quorate.
    pub(crate) fn started() -> Option<&'static Self> {
        let mut generations = std::iter::successors(FIRST.get(), |process| process.child.get());
        generations.find(|process| process.is_current()).map(Box::as_ref)
    }

    fn is_current(&self) -> bool {
        self.id == process_id() && self.child.get().is_none()
    }

    fn start() -> Self {
        quorate_core::descriptors::track();
        log::install();
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).thread_name("quorate").enable_all().build();
        let runtime = runtime.expect("the system has room for a thread and its files");
        Self {
            id: process_id(),
            runtime,
            log: Log::default(),
            connections: Connections::default(),
            child: OnceLock::new(),
        }
    }
}
