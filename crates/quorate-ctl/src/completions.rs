//! `quoratectl completions`: lets a shell complete the commands.

use clap::{Args, CommandFactory};
use clap_complete::{Shell, generate};

/// Prints a script that lets a shell complete the commands of quoratectl
///
///   source <(quoratectl completions bash)
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Completions {
    shell: Shell,
}

impl Completions {
    pub(crate) fn run<C: CommandFactory>(self) {
        let mut script = Vec::new();
        generate(self.shell, &mut C::command(), "quoratectl", &mut script);
        crate::output::print_line(String::from_utf8_lossy(&script).trim_end());
    }
}
