//! `cargo xtask lin`: checks whether a recorded history is linearizable.

use std::error::Error;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use quorate_lin::{Budget, MODEL_NAMES, Verdict, check_ndjson};
use xtask::now;

use xtask::{USAGE, say, time};

/// Checks whether a recorded history is linearizable.
#[derive(Debug, Args)]
#[command(after_long_help = FORMAT)]
pub(crate) struct Lin {
    /// The kind of object: register, cas-register, kv, mutex, lock or lease-lock.
    #[arg(long, value_name = "MODEL", default_value = "kv")]
    model: String,
    /// Stop after this time, such as 60s or 5m. Histories with many concurrent operations on one
    /// key need more.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "60s",
        allow_negative_numbers = true,
        value_parser = time
    )]
    budget: Duration,
    /// Stop after this number of steps. Each step needs up to 100 bytes of memory. The number of
    /// steps is the same on every machine.
    #[arg(long, value_name = "STEPS", default_value = "20000000")]
    steps: u64,
    /// The history file with one JSON event per line; - for standard input.
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
}

impl Lin {
    pub(crate) fn run(self) -> ExitCode {
        match self.decide() {
            Ok(code) => code,
            Err(problem) => {
                say(&problem);
                ExitCode::from(USAGE)
            }
        }
    }

    fn decide(&self) -> Result<ExitCode, String> {
        let Some(path) = &self.file else {
            return Err("no history file; add its name, or - for standard input".to_owned());
        };
        if !MODEL_NAMES.contains(&self.model.as_str()) {
            let names = MODEL_NAMES.join(", ");
            return Err(format!("no model {:?}; choose one of {names}", self.model));
        }
        let history = open(path)?;
        let begun = now();
        let mut late = || now() - begun >= self.budget;
        let mut budget = Budget::steps(self.steps).stop_when(&mut late);
        let report = check_ndjson(&self.model, history, &mut budget).map_err(|error| {
            let cause = error.source().map_or_default(|cause| format!(": {cause}"));
            format!("{}: {error}{cause}", path.display())
        })?;
        say(&report.to_string());
        Ok(match report.verdict {
            Verdict::Linearizable(_) => ExitCode::SUCCESS,
            Verdict::NotLinearizable(_) => ExitCode::from(1),
            Verdict::Undecided(_) => {
                say(
                    "To decide it, increase --budget and --steps, or record a shorter history with more keys.",
                );
                ExitCode::from(2)
            }
        })
    }
}

fn open(path: &Path) -> Result<Box<dyn BufRead>, String> {
    if path == Path::new("-") {
        return Ok(Box::new(std::io::stdin().lock()));
    }
    match File::open(path) {
        Ok(file) => Ok(Box::new(BufReader::new(file))),
        Err(error) => Err(format!("{}: {error}", path.display())),
    }
}

/// The file format, for the help.
const FORMAT: &str = r#"Prints the verdict. For a history that is not linearizable, also prints the longest linearization
and the first operation that none can include. Times are line numbers.

Exit code: 0 linearizable, 1 not linearizable, 2 undecided within the budget, 64 invalid input.

The history has one event per line, in real-time order:

  {"process":1,"type":"invoke","op":"write","key":"k","value":"red"}
  {"process":2,"type":"invoke","op":"read","key":"k"}
  {"process":2,"type":"ok","value":null}
  {"process":1,"type":"info"}

process  a number; each process has one operation in progress at a time
type     invoke; then ok (success), fail (no effect, now or later) or info (unknown outcome:
         it may take effect at any later time, or never; the same as no completion)
op       the operation; a completion may omit op and key
key      the object; each key is checked separately; operations without a key use one object
value    the written value, or in the ok of a read the returned value; null means absent

model         op                     value of invoke      ok
register      read or get                                 "value": the value
              write or put           the value
cas-register  cas, and these         [expected, new]      "swapped": true or false
kv            delete, and these                           "deleted": true or false, if known
              append                 text, or an item
mutex         acquire, release       (the owner is the process)
lock          acquire                                     "value": the token, null if refused
              release                the token            "released": true or false
lease-lock    as lock, but grants may expire

Try it:
  printf '%s\n' '{"process":1,"type":"invoke","op":"read"}' \
    '{"process":1,"type":"ok","value":1}' | cargo xtask lin --model register -
reports a violation, because no operation wrote 1."#;
