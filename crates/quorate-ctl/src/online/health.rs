//! `quoratectl health`: the health checks of one node.

use clap::Args;
use serde_json::Value;

use super::Api;
use crate::exit::CommandError;
use crate::output::{print_line, print_table};

/// Shows the health checks of a node, with the reason for each problem
///
/// It exits with 1 if the node is degraded or unhealthy, or if a critical check has no result.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Health {}

impl Health {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let health = api.get("/v1/health")?;
        let status = health["status"].as_str().unwrap_or_default();
        if !api.output.print_json(&health) {
            let none = serde_json::Map::new();
            let components = health["components"].as_object().unwrap_or(&none);
            print_line(&format!(
                "{} is {status}\n",
                health["meta"]["node"].as_str().unwrap_or("?")
            ));
            let row = |(name, status): (&String, &Value)| {
                let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
                [name.clone(), text(status), text(&health["reasons"][name])]
            };
            print_table(["COMPONENT", "STATUS", "REASON"], components.iter().map(row).collect());
        }
        // A node without checks is `unknown`, too.
        let has_checks = health["total_components"] != 0;
        if status != "healthy" && has_checks {
            return Err(CommandError::Failed(format!("the node is {status}")));
        }
        Ok(())
    }
}
