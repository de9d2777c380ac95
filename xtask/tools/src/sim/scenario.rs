//! `--scenario`: runs a named scenario.

use std::process::ExitCode;

use comfy_table::{Table, presets};
use quorate_sim_cluster::{Profile, Scenario, scenarios};
use quorate_sim_engine::Seat;

use super::Sim;
use xtask::say;

/// The name of the scenario that simulates the whole product.
pub const PRODUCT: &str = "product";
const ABOUT_PRODUCT: &str = "A whole service on real nodes and clients, with rollouts, disasters and an operator.\n\
    shows that nothing is lost, commands are obeyed, the status is true, and stops cost nothing";

/// How many seeds must show the expected result of a scenario.
const SEEDS_CHECKED: u64 = 20;

/// A scenario of the cluster simulator, or the one that has a simulator of its own.
#[derive(Debug, Clone, Copy)]
pub(super) enum Chosen {
    Cluster(&'static Scenario),
    Product,
}

/// The scenario with this name.
pub(super) fn scenario(name: &str) -> Result<Chosen, String> {
    if name == PRODUCT {
        return Ok(Chosen::Product);
    }
    let known = || {
        scenarios().iter().map(|known| known.name).chain([PRODUCT]).collect::<Vec<_>>().join(", ")
    };
    let scenario = Scenario::named(name)
        .ok_or_else(|| format!("unknown scenario `{name}`; choose one of {}", known()))?;
    Ok(Chosen::Cluster(scenario))
}

/// Parses the number of nodes.
pub(super) fn nodes(text: &str) -> Result<u8, String> {
    let nodes = text.parse().ok().filter(|nodes| (1..=Seat::COUNT_MAX).contains(nodes));
    nodes
        .ok_or_else(|| format!("`{text}` is not a number of nodes: write 1 to {}", Seat::COUNT_MAX))
}

/// Lists all scenarios.
pub(super) fn list() -> ExitCode {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    for scenario in scenarios() {
        let about = format!("{}\nshows that {}", scenario.story, scenario.shows);
        table.add_row([scenario.name, &about]);
    }
    table.add_row([PRODUCT, ABOUT_PRODUCT]);
    say(&table.to_string());
    ExitCode::SUCCESS
}

impl Sim {
    pub(super) const fn cluster_scenario(&self) -> Option<&'static Scenario> {
        if let Some(Chosen::Cluster(scenario)) = self.scenario { Some(scenario) } else { None }
    }

    /// The settings of the runs, from the scenario or the kind of runs.
    pub(super) fn profile(&self, mutant: Option<&str>) -> Profile {
        let told =
            self.cluster_scenario().and_then(|told| told.profile(self.nodes.unwrap_or(told.nodes)));
        let mut profile = told.unwrap_or_else(|| self.kind(mutant).profile());
        if let Some(nodes) = self.nodes {
            profile.set_nodes(nodes);
        }
        profile
    }

    /// The command-line options that select these settings.
    pub(super) fn options(&self, mutant: Option<&str>) -> String {
        let kind = self.kind(mutant).option();
        let mut options = self
            .cluster_scenario()
            .map_or_else(|| kind.to_owned(), |scenario| format!(" --scenario {}", scenario.name));
        if let Some(nodes) = self.nodes {
            options += &format!(" --nodes {nodes}");
        }
        options
    }

    /// Whether the first seeds of the scenario show the expected result.
    pub(super) fn shows_expected_result(&self) -> bool {
        let Some(scenario) = self.cluster_scenario() else { return true };
        // The expected result is defined only for the scenario's own number of nodes.
        if self.nodes.is_some_and(|nodes| nodes != scenario.nodes) {
            return true;
        }
        let failed = (0..SEEDS_CHECKED).find_map(|seed| {
            scenario.try_out(seed, scenario.nodes).err().map(|error| (seed, error))
        });
        match failed {
            None => {
                say(&format!("{SEEDS_CHECKED} of {SEEDS_CHECKED} show that {}", scenario.shows));
            }
            Some((seed, ref error)) => {
                say(&format!("seed {seed} does not show that {}: {error}", scenario.shows));
            }
        }
        failed.is_none()
    }
}
