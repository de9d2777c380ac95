//! Compares the crate's `README.md` with the code.

use quorate_sim_engine::{FaultKind, Plan};
use serde::{Deserialize, Serialize};

const PAGE: &str = include_str!("../../README.md");

#[test]
fn the_documentation_lists_every_kind_of_fault() {
    for kind in FaultKind::ALL {
        let begin = format!("| {} |", kind.id());
        let mut lines = PAGE.lines().filter(|line| line.starts_with(&begin));
        let line = lines.next().unwrap_or_else(|| panic!("{} has no line", kind.id()));
        assert_eq!(lines.next(), None, "{} has two", kind.id());
        assert_eq!(line.contains("Not injected"), kind.awaits().is_some(), "{line}");
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct AnyOperation {
    client: u8,
    act: String,
    key: u8,
    wait_ms: u32,
    retries: u8,
}

#[test]
fn the_plan_in_the_documentation_is_valid() {
    let (_, rest) = PAGE.split_once("```toml\n").unwrap();
    let (text, _) = rest.split_once("```").unwrap();
    let plan: Plan<AnyOperation> = Plan::from_toml(text).unwrap();
    assert_eq!((plan.faults.len(), plan.operations.len()), (2, 1));
}
