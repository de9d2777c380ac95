//! `cargo xtask demo`: shows on real processes that a cluster survives the loss of its leader.

mod cluster;
mod load;
mod node;
mod platform;
mod ports;
mod report;
mod story;

use std::process::ExitCode;

use cluster::Cluster;
use report::{Report, say};

const HELP: &str = "\
Starts a real cluster of three nodes on this machine and kills its leader under load.

Usage: cargo xtask demo [OPTIONS]

Options:
      --keep             Keep the cluster running at the end and print its addresses
      --kills <KILLS>    How many times to kill the leader [default: 3]
      --preset <PRESET>  Timing preset: fast, lan, wan [default: lan]
      --quiet            Print only the summary
  -h, --help             Print help";

struct Options {
    keep: bool,
    kills: u32,
    preset: String,
    quiet: bool,
}

/// Parses the command line. `Ok(None)` asks for the help.
fn options(arguments: &[String]) -> Result<Option<Options>, String> {
    let mut options = Options { keep: false, kills: 3, preset: "lan".to_owned(), quiet: false };
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        let (flag, value) = match argument.split_once('=') {
            Some((flag, value)) => (flag, Some(value.to_owned())),
            None => (argument.as_str(), None),
        };
        let value = |next: Option<&String>| {
            value.clone().or_else(|| next.cloned()).ok_or_else(|| format!("{flag} needs a value"))
        };
        match flag {
            "--keep" => options.keep = true,
            "--quiet" => options.quiet = true,
            "--preset" => options.preset = value(arguments.next())?.to_lowercase(),
            "--kills" => {
                let text = value(arguments.next())?;
                options.kills =
                    text.parse().map_err(|_| format!("--kills {text}: not a number"))?;
            }
            "-h" | "--help" => return Ok(None),
            _ => return Err(format!("unknown option {argument}")),
        }
    }
    if !["fast", "lan", "wan"].contains(&options.preset.as_str()) {
        return Err(format!("--preset {}: use fast, lan or wan", options.preset));
    }
    Ok(Some(options))
}

#[tokio::main]
async fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let Some((node::ARGUMENT, rest)) = arguments.split_first().map(|(a, rest)| (&**a, rest)) {
        return node::run(rest).await;
    }
    let options = match options(&arguments) {
        Ok(Some(options)) => options,
        Ok(None) => {
            say(HELP);
            return ExitCode::SUCCESS;
        }
        Err(error) => {
            eprintln!("{error}\n\n{HELP}");
            return ExitCode::from(2);
        }
    };
    let report = Report::new(options.quiet);
    let mut cluster = match Cluster::new(&options.preset) {
        Ok(cluster) => cluster,
        Err(error) => {
            eprintln!("the demo cannot reserve its ports or create its folder: {error}");
            return ExitCode::FAILURE;
        }
    };
    report.note("Three processes on this machine form one cluster. Ctrl-C stops them.\n");
    let shown = tokio::select! {
        shown = story::show(&mut cluster, &report, options.kills) => shown,
        _ = tokio::signal::ctrl_c() => {
            cluster.end();
            say("\nStopped: the processes have exited, and their data is deleted.");
            return ExitCode::from(130);
        }
    };
    if let Err(error) = &shown {
        report.failed(error);
        report.failed(&cluster.logs());
    }
    say(if report.is_good() { "\nNo acknowledged write was lost." } else { "\nA check failed." });
    if options.keep {
        say(&cluster.keep());
    } else {
        cluster.end();
        say(NEXT);
    }
    if report.is_good() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

const NEXT: &str = "
Next steps:
  cargo xtask demo --keep   leaves the cluster running, with a dashboard
  docs/tutorial.md          builds a service of your own";
