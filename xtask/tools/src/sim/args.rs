//! Parsers for the values of the command line.

use std::fs;
use std::ops::Range;

use clap::builder::RangedU64ValueParser;

use quorate_sim_cluster::{KvOperation, Profile};
use quorate_sim_engine::Plan;

/// The first invalid seed: the largest integer of TOML is 2^63 - 1.
pub const SEEDS_END: u64 = 1 << 63;

/// Every plan of the product has 16 pods and a console. A test of `xtask-product` keeps it current.
const PRODUCT_NODES: u8 = 17;

/// Parses a range of seeds such as `0..1000`.
pub(super) fn seeds(text: &str) -> Result<Range<u64>, String> {
    let (from, to) = text.split_once("..").ok_or("write A..B, for example 0..1000")?;
    let number = |text: &str| text.parse().map_err(|_| format!("`{text}` is not a seed"));
    let from = number(from)?;
    let to = number(to)?;
    if from >= to {
        return Err(format!("the range {from}..{to} is empty: the second number must be larger"));
    }
    if to > SEEDS_END {
        return Err(format!("seeds must be below {SEEDS_END}"));
    }
    Ok(from..to)
}

/// The number of threads.
pub(super) fn jobs() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..=256)
}

/// The number of nodes for `--members`.
pub(super) fn members() -> RangedU64ValueParser<u32> {
    RangedU64ValueParser::new().range(4..=100_000)
}

/// The kind of the runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Mixed,
    Short,
    Long,
    Bootstrap,
}

impl Kind {
    pub(super) fn profile(self) -> Profile {
        match self {
            Self::Mixed => Profile::mixed(),
            Self::Short => Profile::short(),
            Self::Long => Profile::long(),
            Self::Bootstrap => Profile::bootstrap(),
        }
    }

    /// The command-line option for this kind.
    pub(super) const fn option(self) -> &'static str {
        match self {
            Self::Mixed => "",
            Self::Short => " --short",
            Self::Long => " --long",
            Self::Bootstrap => " --birth",
        }
    }
}

/// The plan of a seed, or the plan in a file.
pub(super) fn plan(text: &str, profile: &Profile) -> Result<Plan<KvOperation>, String> {
    match text.parse() {
        Ok(seed) if seed < SEEDS_END => return Ok(profile.plan(seed)),
        Ok(seed) => return Err(format!("{seed} is not a seed: seeds must be below {SEEDS_END}")),
        Err(_) => {}
    }
    let plan = fs::read_to_string(text)
        .map_err(|error| format!("`{text}` is neither a seed nor a readable plan file: {error}"))?;
    let plan = Plan::from_toml(&plan).map_err(|error| format!("{text}: {error}"))?;
    if is_of_product(&plan) {
        return Err(format!("{text} is a plan of the whole product: add `--scenario product`"));
    }
    Ok(plan)
}

/// The simulation of the product has a fixed number of nodes, and its plans list no operations.
pub const fn is_of_product<O>(plan: &Plan<O>) -> bool {
    plan.nodes == PRODUCT_NODES && plan.operations.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_parsed_or_rejected_with_a_clear_message() {
        assert_eq!(seeds("3..9"), Ok(3..9));
        assert_eq!(seeds("3-9").unwrap_err(), "write A..B, for example 0..1000");
        assert_eq!(seeds("x..9").unwrap_err(), "`x` is not a seed");
        let none = seeds("5..5").unwrap_err();
        assert_eq!(none, "the range 5..5 is empty: the second number must be larger");
        assert!(seeds("9223372036854775807..9223372036854775808").is_ok());
        let late = seeds("0..9223372036854775809").unwrap_err();
        assert_eq!(late, "seeds must be below 9223372036854775808");
    }

    #[test]
    fn texts_that_are_neither_seed_nor_plan_are_rejected() {
        let error = |text| plan(text, &Profile::short()).unwrap_err();
        assert_eq!(
            error("9223372036854775808"),
            "9223372036854775808 is not a seed: seeds must be below 9223372036854775808"
        );
        assert!(error("-4").starts_with("`-4` is neither a seed nor a readable plan file: "));
    }
}
