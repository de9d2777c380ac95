//! [`check_ndjson`]: checks a history file against a model by name.

use super::event::{Event, Op};
use super::read::{Dialect, HistoryFileError, LineProblem, Recording, read};
use super::value::Value;
use crate::budget::Budget;
use crate::check::check;
use crate::model::Model;
use crate::models::{
    Access, Answer, Mutex, MutexCall, Register, TokenAnswer, TokenCall, TokenLock,
};
use crate::verdict::Verdict;
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt;
use std::io::BufRead;

/// The names of the models for [`check_ndjson`].
pub const MODEL_NAMES: &[&str] = &["register", "cas-register", "kv", "mutex", "lock", "lease-lock"];

/// The result of checking a history file.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// Name of the model.
    pub model: &'static str,
    /// The number of invocations in the file.
    pub operations: usize,
    /// The number of failed operations, which the checker ignores.
    pub failed: usize,
    /// The number of operations with an unknown outcome.
    pub unknown: usize,
    /// The number of different keys.
    pub keys: usize,
    /// The steps used from the budget.
    pub steps: u64,
    /// The verdict. Times in its text are line numbers. Indices count only the operations that did
    /// not fail.
    pub verdict: Verdict<String>,
}

/// Checks a history file in NDJSON format, with one event per line:
///
/// ```text
/// {"process":3,"type":"invoke","op":"cas","key":"k","value":[null,1]}
/// {"process":3,"type":"ok","swapped":true}
/// ```
///
/// `type` is `invoke`, `ok`, `fail` (no effect) or `info` (unknown outcome, as without any
/// completion). The order of lines is the real-time order. `op` and the response depend on the
/// model. `register` has `read` and `write`. `cas-register` also has `cas` (value `[expected,
/// new]`, response `"swapped"`). `kv` also has `delete` (response `"deleted"`, optional) and
/// `append`. `get` and `put` are other names for `read` and `write`. `mutex` has `acquire` and
/// `release`, with the process as the owner. `lock` and `lease-lock` (with expiring grants) return
/// a token from `acquire` (`null` if refused); `release` names the token (response `"released"`,
/// optional). A read returns the value, or `null` if there is none. Operations without a `key` use
/// one object.
///
/// # Errors
/// [`HistoryFileError`] if the model is unknown or the file is not a valid history. The text names the
/// line and the fix.
pub fn check_ndjson(
    model_name: &str,
    reader: impl BufRead,
    budget: &mut Budget<'_>,
) -> Result<Report, HistoryFileError> {
    let register = |model| Dialect { model, input: access, output: answer };
    let lock = |model| Dialect { model, input: token_call, output: token_answer };
    match model_name {
        "register" => decide(&values(), &register("register"), reader, budget),
        "cas-register" => decide(&values(), &register("cas-register"), reader, budget),
        "kv" => decide(&values(), &register("kv"), reader, budget),
        "mutex" => decide(&Mutex, &MUTEX, reader, budget),
        "lock" => decide(&TokenLock::new(), &lock("lock"), reader, budget),
        "lease-lock" => decide(&TokenLock::with_expiry(), &lock("lease-lock"), reader, budget),
        _ => Err(HistoryFileError::UnknownModel { name: model_name.to_owned() }),
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { model, operations, failed, unknown, keys, steps, verdict } = self;
        let objects = if *keys == 1 { "key" } else { "keys" };
        let calls = if *operations == 1 { "operation" } else { "operations" };
        writeln!(
            f,
            "{model}: {operations} {calls} on {keys} {objects} ({failed} failed, {unknown} unknown), \
             {steps} steps"
        )?;
        verdict.fmt(f)
    }
}

/// The models of [`MODEL_NAMES`] that have this operation.
pub(crate) fn models_with(op: Op) -> Vec<&'static str> {
    let has = |name: &&str| match *name {
        "register" => matches!(op, Op::Read | Op::Write),
        "cas-register" => matches!(op, Op::Read | Op::Write | Op::Cas),
        "kv" => !matches!(op, Op::Acquire | Op::Release),
        _ => matches!(op, Op::Acquire | Op::Release),
    };
    MODEL_NAMES.iter().copied().filter(has).collect()
}

fn decide<M: Model>(
    model: &M,
    dialect: &Dialect<M::Input, M::Output>,
    reader: impl BufRead,
    budget: &mut Budget<'_>,
) -> Result<Report, HistoryFileError> {
    let Recording { history, failed } = read(dialect, reader)?;
    let kept = history.operations();
    let keys: BTreeSet<&String> = kept.iter().map(|operation| &operation.key).collect();
    let verdict = check(model, &history, budget);
    Ok(Report {
        model: dialect.model,
        operations: kept.len() + failed,
        failed,
        unknown: kept.iter().filter(|operation| operation.completed.is_none()).count(),
        keys: keys.len(),
        steps: budget.spent(),
        verdict,
    })
}

fn values() -> Register<Value> {
    Register::new().with_append(Value::append).with_beginning(Value::begins)
}

fn access(op: Op, event: &Event) -> Result<Access<Value>, LineProblem> {
    let needs = |needs| LineProblem::Incomplete { op: op.name(), needs };
    let value = || {
        let wanted = "a \"value\" other than null (absent is written with delete)";
        event.value.clone().flatten().ok_or_else(|| needs(wanted))
    };
    Ok(match op {
        Op::Write => Access::Write(value()?),
        Op::Append => Access::Append(value()?),
        Op::Delete => Access::Delete,
        Op::Cas => {
            let pair = needs("\"value\": [expected, new], null for absent");
            let Some(Some(Value::List(items))) = event.value.clone() else { return Err(pair) };
            let Ok([expected, new]) = <[Value; 2]>::try_from(items) else { return Err(pair) };
            let present = |value| (value != Value::Null).then_some(value);
            Access::Cas { expected: present(expected), new: present(new) }
        }
        Op::Read | Op::Acquire | Op::Release => Access::Read,
    })
}

fn answer(input: &Access<Value>, event: &Event) -> Result<Answer<Value>, LineProblem> {
    Ok(match input {
        Access::Read => {
            let needs = "\"value\" in its ok, null for absent";
            Answer::Value(event.value.clone().ok_or(LineProblem::Incomplete { op: "read", needs })?)
        }
        Access::Cas { .. } => {
            let needs = "\"swapped\": true or false in its ok";
            Answer::Swapped(event.swapped.ok_or(LineProblem::Incomplete { op: "cas", needs })?)
        }
        Access::Delete => event.deleted.map_or(Answer::Done, Answer::Deleted),
        Access::Write(_) | Access::Append(_) => Answer::Done,
    })
}

fn token_call(op: Op, event: &Event) -> Result<TokenCall, LineProblem> {
    if op == Op::Acquire {
        return Ok(TokenCall::Acquire);
    }
    let needs = "\"value\": the token of the grant, a whole number from 0 up";
    let token = token(event).flatten();
    token.map(TokenCall::Release).ok_or(LineProblem::Incomplete { op: "release", needs })
}

fn token_answer(input: &TokenCall, event: &Event) -> Result<TokenAnswer, LineProblem> {
    match input {
        TokenCall::Acquire => {
            let needs = "\"value\" in its ok: the token, a whole number from 0 up, null if refused";
            let granted = token(event).ok_or(LineProblem::Incomplete { op: "acquire", needs })?;
            Ok(granted.map_or(TokenAnswer::Refused, TokenAnswer::Granted))
        }
        TokenCall::Release(_) => Ok(TokenAnswer::Released(event.released.unwrap_or(true))),
    }
}

/// The token of an event: `None` if it is missing or invalid, `Some(None)` if it is `null`.
fn token(event: &Event) -> Option<Option<u64>> {
    match event.value.as_ref()? {
        None => Some(None),
        Some(Value::Number(number)) => u64::try_from(*number).ok().map(Some),
        Some(_) => None,
    }
}

const MUTEX: Dialect<MutexCall, ()> = Dialect {
    model: "mutex",
    input: |op, event| {
        Ok(match op {
            Op::Acquire => MutexCall::Acquire(event.process),
            _ => MutexCall::Release(event.process),
        })
    },
    output: |_, _| Ok(()),
};
