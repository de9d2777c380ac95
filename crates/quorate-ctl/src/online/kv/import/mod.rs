//! `quoratectl kv import`: writes the keys of an export.
//!
//! It reads its input up to three times: to check the lines, to look for different values, and to write.

mod batches;
mod input;

use std::ops::AddAssign;
use std::path::PathBuf;

use clap::Args;
use quorate_kv::TXN_MAX;
use serde::Serialize;

use self::batches::in_batches;
use self::input::{Input, Line};
use super::export_format::Row;
use super::many_keys::{ManyKeys, Stored};
use crate::exit::CommandError;
use crate::online::Api;
use crate::output::print_line;
use crate::progress;

/// Writes the keys of an export, except those that have expired
///
/// It checks the whole input first, and writes nothing if a line is invalid or a key has another value. The keys are
/// written in batches, so repeat the command if it is interrupted. Standard input is kept in a temporary file.
///
///   quoratectl kv import orders.jsonl
///   jq -c 'select(.key | startswith("order/7"))' orders.jsonl | quoratectl kv import --overwrite
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Import {
    /// A file written by `quoratectl kv export`, or `-` for standard input
    #[arg(default_value = "-")]
    file: PathBuf,
    /// Keep the keys that exist, whatever their values are
    #[arg(long)]
    if_absent: bool,
    /// Replace the values and deadlines of the keys that exist
    #[arg(long, conflicts_with = "if_absent")]
    overwrite: bool,
}

/// What has become of the lines.
#[derive(Debug, Default, Serialize)]
struct Tally {
    written: u64,
    same: u64,
    kept: u64,
    expired: u64,
}

impl Import {
    pub(super) fn run(&self, api: &Api) -> Result<(), CommandError> {
        let keys = ManyKeys::connect(api)?;
        let mut input = Input::open(&self.file)?;
        let count = input.check()?;
        if !self.if_absent && !self.overwrite {
            let bar = progress::share("comparing", count);
            in_batches(&mut input, &keys, &bar, refuse_different).map_err(nothing_written)?;
        }
        let bar = progress::share("importing", count);
        let write = |keys: &ManyKeys, lines: &[Line]| self.write(keys, lines);
        let tally = in_batches(&mut input, &keys, &bar, write).map_err(partly_written)?;
        drop(bar);
        if !api.output.print_json(&serde_json::json!(tally)) {
            let Tally { written, same, kept, expired } = tally;
            print_line(&format!(
                "{written} keys written, {same} already there, {kept} kept with another value, {expired} expired"
            ));
        }
        Ok(())
    }

    fn write(&self, keys: &ManyKeys, lines: &[Line]) -> Result<Tally, CommandError> {
        let live = unexpired(lines);
        let mut tally = Tally { expired: (lines.len() - live.len()) as u64, ..Tally::default() };
        if self.overwrite {
            for batch in live.chunks(TXN_MAX) {
                keys.set(&rows_of(batch), false)?;
            }
            return Ok(Tally { written: live.len() as u64, ..tally });
        }
        let mut open = live;
        for _ in 0..RACES_MAX {
            let absent = self.keep_absent(keys, &open, &mut tally)?;
            open.clear();
            // Each key takes a condition and a write.
            for batch in absent.chunks(TXN_MAX / 2) {
                if keys.set(&rows_of(batch), true)? {
                    tally.written += batch.len() as u64;
                } else {
                    open.extend(batch);
                }
            }
            if open.is_empty() {
                return Ok(tally);
            }
        }
        Err(CommandError::Failed(
            "other clients keep creating and deleting the same keys".to_owned(),
        ))
    }

    /// Counts those of `lines` whose keys exist, and returns the others.
    fn keep_absent<'a>(
        &self,
        keys: &ManyKeys,
        lines: &[&'a Line],
        tally: &mut Tally,
    ) -> Result<Vec<&'a Line>, CommandError> {
        let mut absent = Vec::new();
        for (line, stored) in lines.iter().zip(keys.compare(&rows_of(lines))?) {
            match stored {
                Stored::Absent => absent.push(*line),
                Stored::Same => tally.same += 1,
                Stored::Different if self.if_absent => tally.kept += 1,
                Stored::Different => return Err(differs(line)),
            }
        }
        Ok(absent)
    }
}

/// A batch loses a race only if one of its keys appears, so this is enough unless keys also vanish again.
const RACES_MAX: usize = TXN_MAX;

fn refuse_different(keys: &ManyKeys, lines: &[Line]) -> Result<Tally, CommandError> {
    let live = unexpired(lines);
    let stored = keys.compare(&rows_of(&live))?;
    let different = stored.iter().position(|stored| *stored == Stored::Different);
    different.map_or_else(|| Ok(Tally::default()), |index| Err(differs(live[index])))
}

fn unexpired(lines: &[Line]) -> Vec<&Line> {
    lines.iter().filter(|line| line.row.ttl_ms() != Some(0)).collect()
}

fn rows_of<'a>(lines: &[&'a Line]) -> Vec<&'a Row> {
    lines.iter().map(|line| &line.row).collect()
}

fn differs(Line { number, row }: &Line) -> CommandError {
    CommandError::Refused(format!(
        "line {number}: the key {:?} has another value. Keep such values with --if-absent, or replace them with --overwrite",
        String::from_utf8_lossy(&row.key)
    ))
}

fn nothing_written(error: CommandError) -> CommandError {
    match error {
        CommandError::Refused(why) => CommandError::Refused(format!("nothing was written: {why}")),
        other => CommandError::Failed(format!("nothing was written: {}", other.text())),
    }
}

fn partly_written(error: CommandError) -> CommandError {
    let text = |why| {
        format!("some keys may have been written, and it is safe to repeat the command: {why}")
    };
    match error {
        CommandError::Unknown(why) => CommandError::Unknown(text(why.as_str())),
        other => CommandError::Failed(text(other.text())),
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.written += other.written;
        self.same += other.same;
        self.kept += other.kept;
        self.expired += other.expired;
    }
}
