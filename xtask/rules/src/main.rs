//! The architecture rules and the API comparison. `cargo xtask` calls this program.

mod api;
mod tidy;

use std::path::Path;
use std::process::ExitCode;

use xtask::{USAGE, say};

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments[..] {
        [task] if task == "tidy" => tidy::run(),
        [task, directory] if task == "facts" => api::print_facts(Path::new(directory)),
        [task, earlier, current] if task == "api" => {
            api::run(Path::new(earlier), Path::new(current))
        }
        _ => {
            say("Usage: xtask-rules tidy | facts DIRECTORY | api FACTS DIRECTORY");
            ExitCode::from(USAGE)
        }
    }
}
