//! The command line of `quorated`: each flag sets one configuration option.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, Parser};
use quorate::Config;
use quorate::config::ConfigError;
use quorate::internal::FILE_BYTES_MAX;
use quorate_config::{ConfigFlag, text_of_file};

use crate::logging::LogForm;

/// A quorate node: finds the other members of its cluster, elects a leader with them, and serves a
/// replicated key-value state over an HTTP API.
///
/// Three nodes on one machine:
///
///   S=127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
///   quorated --node-id a --data-dir /tmp/a --bind 127.0.0.1:7001 --api-bind 127.0.0.1:8001 --seeds $S
///   (the same for b with 7002 and 8002, for c with 7003 and 8003)
///   curl -X PUT localhost:8001/v1/kv/greeting -d '{"value":"hello"}'
#[derive(Debug, Parser)]
#[command(name = "quorated", version = quorate_core::internal::version_text(), verbatim_doc_comment)]
pub(crate) struct Cli {
    /// A TOML file with the sections [ha] [node] [cluster] [election] [state] [failover] [health]
    /// [replication] [arbiter] [store] [limits] [storage] [api].
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Print all options with their values and origins, check them as a start would, and exit.
    #[arg(long)]
    pub(crate) check_config: bool,
    #[command(flatten)]
    options: OptionFlags,
    /// Format of the log.
    #[arg(long, value_enum, default_value = "text")]
    pub(crate) log: LogForm,
    /// How long a stopping node waits for open requests, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 15)]
    drain_seconds: u64,
}

impl Cli {
    pub(crate) const fn drain(&self) -> Duration {
        Duration::from_secs(self.drain_seconds)
    }

    /// Whether a new process would read the same configuration. A pipe can be read only once.
    pub(crate) fn is_repeatable(&self) -> bool {
        self.config.as_deref().is_none_or(Path::is_file)
    }

    /// Reads the configuration: flags override the environment, which overrides the file.
    pub(crate) fn config(&self) -> Result<Config, Box<dyn std::error::Error>> {
        let mut builder = Config::builder();
        if let Some(path) = &self.config {
            let invalid =
                |why: &dyn std::fmt::Display| format!("--config {}: {why}", path.display());
            let bytes = read_start(path).map_err(|error| invalid(&error))?;
            builder = builder.file(&text_of_file(&bytes).map_err(|why| invalid(&why))?);
        }
        // No option has a name that is not UTF-8. A value that is not UTF-8 becomes invalid text,
        // which the option refuses.
        let environment = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.to_string_lossy().into_owned()))
        });
        builder = builder.environment(environment);
        for (flag, text) in &self.options.0 {
            builder = builder.flag(flag, text);
        }
        let config: Result<Config, ConfigError> = builder.build();
        Ok(config?)
    }
}

/// Reads just enough of a file to tell whether it is too large.
fn read_start(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The flags that set options, as the library lists them, with their values.
#[derive(Debug)]
struct OptionFlags(Vec<(String, String)>);

impl OptionFlags {
    fn all() -> Vec<ConfigFlag> {
        // The defaults are consistent.
        Config::builder().build().map_or_default(|config| config.flags())
    }
}

impl Args for OptionFlags {
    fn augment_args(command: Command) -> Command {
        command.args(Self::all().into_iter().map(|flag| {
            let action = match flag.value {
                None => ArgAction::SetTrue,
                Some(_) if flag.is_repeated => ArgAction::Append,
                Some(_) => ArgAction::Set,
            };
            let arg = Arg::new(flag.name).long(flag.name).help(flag.about).action(action);
            match flag.value {
                Some(name) => arg.value_name(name),
                None => arg,
            }
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for OptionFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |flag: ConfigFlag| {
            let text = if flag.value.is_some() {
                let texts: Vec<&str> =
                    matches.get_many::<String>(flag.name)?.map(String::as_str).collect();
                texts.join("\n")
            } else if matches.get_flag(flag.name) {
                "true".to_owned()
            } else {
                return None;
            };
            Some((flag.name.replace('-', "_"), text))
        };
        Ok(Self(Self::all().into_iter().filter_map(given).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(flags: &[&str]) -> Config {
        let arguments = std::iter::once(&"quorated").chain(flags);
        Cli::try_parse_from(arguments).unwrap().config().unwrap()
    }

    #[test]
    fn a_switch_sets_its_option() {
        assert!(config(&["--seeds", "127.0.0.1:1", "--join"]).cluster.join);
        assert!(config(&["--api-bind", "10.0.0.1:80", "--insecure-api"]).api.insecure);
        let a = "a={ url = 'tcp://127.0.0.1:1' }";
        let b = "b={ exec = 'test 1,2' }";
        let checks = config(&["--check", a, "--check", b]).health.checks;
        assert_eq!(checks, [a, b].map(|check| check.to_owned().into()));
        assert_eq!(config(&["--preset", "Wan"]).election.timing, quorate::config::Timing::Wan);
        assert_eq!(
            config(&["--preset", "full-ha"]).ha.preset,
            Some(quorate::config::Preset::FullHa)
        );
    }
}
