//! `quoratectl probe`: probes a node, for container images without curl.

use clap::Args;
use clap::builder::PossibleValuesParser;

use super::Api;
use crate::exit::CommandError;
use crate::output::print_line;

/// Probes this node only, for container health checks
///
/// The exit code is 0 or 1, and depends on this node alone. `livez`: the process needs no restart. `readyz`: it
/// can serve callers.
///
///   HEALTHCHECK CMD ["quoratectl", "probe"]
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Probe {
    /// The probe to run
    #[arg(default_value = "livez", value_parser = PossibleValuesParser::new(QUESTIONS))]
    question: String,
}

const QUESTIONS: [&str; 6] = ["livez", "readyz", "startupz", "leader", "primary", "merged"];

/// What a node responds to a probe that passes.
const PASSED: &[&str] = &["alive", "starting", "ready", "started", "leader", "primary"];

impl Probe {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let node = api.nodes().next();
        let passed = node.as_ref().unwrap_or(api).probe(&format!("/{}", self.question), PASSED)?;
        if !api.output.print_json(&passed.into()) {
            print_line(passed);
        }
        Ok(())
    }
}
