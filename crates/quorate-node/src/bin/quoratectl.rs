//! `quoratectl`: inspects and manages a running cluster, and repairs the data directory of a stopped node.

use std::process::ExitCode;

use quorate_supervisor::internal::own_launcher;

fn main() -> ExitCode {
    quorate_ctl::run(own_launcher(), std::env::args_os().skip(1).collect()).into()
}
