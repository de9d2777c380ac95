//! Reads a history file and reports invalid lines.

use super::check::models_with;
use super::event::{Event, Kind, Op};
use crate::history::{History, Operation};
use std::collections::BTreeMap;
use std::io::{BufRead, Read};

/// Why a history file cannot be checked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HistoryFileError {
    /// The name of the model is unknown.
    #[error("no model {name:?}; choose one of {}", super::MODEL_NAMES.join(", "))]
    UnknownModel {
        /// The given name.
        name: String,
    },
    /// The file has no events. An empty history is linearizable, but probably the file is wrong or
    /// the recorder did not work.
    #[error("no events in the history; check that the recorder wrote to this file")]
    Empty,
    /// The file cannot be read.
    #[error("cannot read line {line}")]
    Io {
        /// The line, counted from 1.
        line: u64,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The line is not a valid event, or does not fit the previous events.
    #[error("line {line}: {problem}")]
    Line {
        /// The line, counted from 1.
        line: u64,
        /// The problem with the line.
        problem: LineProblem,
    },
}

/// A problem with a line of a history file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LineProblem {
    /// The line is too long.
    #[error("longer than {MAX_LINE} bytes; write one event a line, and hashes for large values")]
    TooLong,
    /// The line is not JSON.
    #[error("not JSON ({}, column {}); write one object a line", what(.0), .0.column())]
    Json(serde_json::Error),
    /// The line is JSON, but not an object.
    #[error("not an object; write {{\"process\":.., \"type\":.., \"op\":.., ..}}")]
    NotAnObject,
    /// The process is missing or not a number.
    #[error("\"process\" must be a whole number from 0 up; leave lines of fault injectors out")]
    BadProcess,
    /// The type is missing or unknown.
    #[error("\"type\" must be invoke, ok, fail or info")]
    BadType,
    /// The operation is unknown.
    #[error("\"op\" must be read, get, write, put, cas, delete, append, acquire or release")]
    BadOp,
    /// The key is neither a string nor a number.
    #[error("\"key\" must be a string")]
    BadKey,
    /// The number may have been rounded, so that different values would look equal.
    #[error("a number is not whole or too large to be exact; write it as a string")]
    InexactNumber,
    /// The field must be true or false.
    #[error("{name:?} must be true or false")]
    BadFlag {
        /// The name of the field.
        name: &'static str,
    },
    /// A required field is missing.
    #[error("{op} needs {needs}")]
    Incomplete {
        /// The operation.
        op: &'static str,
        /// The missing field.
        needs: &'static str,
    },
    /// The model does not have this operation.
    #[error("model {model} has no {op}; choose {}", better.join(" or "))]
    NotInModel {
        /// The model.
        model: &'static str,
        /// The operation.
        op: &'static str,
        /// The models that have this operation.
        better: Vec<&'static str>,
    },
    /// The process invokes an operation while its previous one is in progress.
    #[error(
        "process {process} has not completed its operation of line {since}; \
         write its ok, fail or info first, or give concurrent calls processes of their own"
    )]
    StillOpen {
        /// The process.
        process: u64,
        /// The line of its previous invocation.
        since: u64,
    },
    /// The process completes an operation that it did not invoke.
    #[error("process {process} completes an operation but none is open; write its invoke first")]
    NotOpen {
        /// The process.
        process: u64,
    },
    /// The operation or key of the completion differs from the invocation.
    #[error("does not match the invocation in line {since}; op and key must be the same")]
    Mismatch {
        /// The line of the invocation.
        since: u64,
    },
}

/// The error text without its position, which would count lines from this one.
fn what(error: &serde_json::Error) -> String {
    let mut text = error.to_string();
    text.truncate(text.rfind(" at line ").unwrap_or(text.len()));
    text
}

/// How a model reads its operations from events.
pub(crate) struct Dialect<I, O> {
    pub(crate) model: &'static str,
    pub(crate) input: fn(Op, &Event) -> Result<I, LineProblem>,
    pub(crate) output: fn(&I, &Event) -> Result<O, LineProblem>,
}

/// A history from a file. Its times are line numbers.
pub(crate) struct Recording<I, O> {
    pub(crate) history: History<String, I, O>,
    pub(crate) failed: usize,
}

/// Reads a history. The order of lines is the real-time order.
pub(crate) fn read<I, O>(
    dialect: &Dialect<I, O>,
    mut reader: impl BufRead,
) -> Result<Recording<I, O>, HistoryFileError> {
    let mut operations: Vec<Option<Operation<String, I, O>>> = Vec::new();
    let mut open: BTreeMap<u64, (usize, Op)> = BTreeMap::new();
    let mut text = Vec::new();
    for line in 1.. {
        text.clear();
        let limit = MAX_LINE as u64 + 1;
        let read = reader.by_ref().take(limit).read_until(b'\n', &mut text);
        if read.map_err(|source| HistoryFileError::Io { line, source })? == 0 {
            break;
        }
        let fault = |problem| HistoryFileError::Line { line, problem };
        if text.len() > MAX_LINE {
            return Err(fault(LineProblem::TooLong));
        }
        if text.trim_ascii().is_empty() {
            continue;
        }
        let event = Event::parse(text.trim_ascii_end()).map_err(fault)?;
        let recorded = match event.kind {
            Kind::Invoke => invoke(dialect, event, line, &mut operations, &mut open),
            Kind::Ok | Kind::Fail | Kind::Info => {
                complete(dialect, &event, line, &mut operations, &mut open)
            }
        };
        recorded.map_err(fault)?;
    }
    if operations.is_empty() {
        return Err(HistoryFileError::Empty);
    }
    let all = operations.len();
    let kept: Vec<_> = operations.into_iter().flatten().collect();
    let failed = all - kept.len();
    let history = History::from_operations(kept).expect("line numbers only grow");
    Ok(Recording { history, failed })
}

fn invoke<I, O>(
    dialect: &Dialect<I, O>,
    event: Event,
    line: u64,
    operations: &mut Vec<Option<Operation<String, I, O>>>,
    open: &mut BTreeMap<u64, (usize, Op)>,
) -> Result<(), LineProblem> {
    let op = event.op.ok_or(LineProblem::BadOp)?;
    let better = models_with(op);
    if !better.contains(&dialect.model) {
        return Err(LineProblem::NotInModel { model: dialect.model, op: op.name(), better });
    }
    let process = event.process;
    if let Some((index, _)) = open.get(&process) {
        let since = operations[*index].as_ref().map_or(line, |operation| operation.invoked);
        return Err(LineProblem::StillOpen { process, since });
    }
    let input = (dialect.input)(op, &event)?;
    open.insert(process, (operations.len(), op));
    operations.push(Some(Operation {
        process,
        key: event.key.unwrap_or_default(),
        invoked: line,
        completed: None,
        input,
        output: None,
    }));
    Ok(())
}

fn complete<I, O>(
    dialect: &Dialect<I, O>,
    event: &Event,
    line: u64,
    operations: &mut [Option<Operation<String, I, O>>],
    open: &mut BTreeMap<u64, (usize, Op)>,
) -> Result<(), LineProblem> {
    let process = event.process;
    let (index, op) = open.remove(&process).ok_or(LineProblem::NotOpen { process })?;
    let slot = &mut operations[index];
    let operation = slot.as_mut().expect("an open operation has not failed");
    let same_key = event.key.as_ref().is_none_or(|key| *key == operation.key);
    if event.op.is_some_and(|other| other != op) || !same_key {
        return Err(LineProblem::Mismatch { since: operation.invoked });
    }
    match event.kind {
        Kind::Ok => {
            operation.output = Some((dialect.output)(&operation.input, event)?);
            operation.completed = Some(line);
        }
        Kind::Fail => *slot = None,
        Kind::Invoke | Kind::Info => {}
    }
    Ok(())
}

/// Room for two values of 1 MiB with escape sequences.
const MAX_LINE: usize = 16 << 20;
