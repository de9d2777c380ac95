//! The trace of a run: its records, the recorder that collects them, and the hash that tells whether two runs were
//! equal. Recording a trace never changes the run (Y6).

pub(crate) mod event;
pub(crate) mod fault_text;
pub(crate) mod hash;
pub(crate) mod recorder;
pub(crate) mod story;
