//! Chooses the random seeds of a simulated test.

use std::env;
use std::ops::Range;

/// The seeds to run now, of a test that has `count` seeds in all.
///
/// | `SEEDS` | result |
/// |---|---|
/// | not set | the first two, for `cargo test` |
/// | `all` | `0..count`, for `cargo xtask searches` |
/// | `2000` | `0..2000` |
/// | `140..150` | that range |
///
/// A test that needs all its seeds, to find a seeded bug or to check its coverage, uses a fixed range instead. If that
/// takes long, it is marked `#[ignore = "slow"]`.
#[must_use]
pub fn seeds(count: u64) -> Range<u64> {
    choose(count, env::var("SEEDS").ok().as_deref())
}

fn choose(count: u64, wanted: Option<&str>) -> Range<u64> {
    let number = |text: &str| text.parse().expect("SEEDS is `all`, a number, or a range A..B");
    match wanted {
        None => 0..count.min(2),
        Some("all") => 0..count,
        Some(text) => {
            let (start, end) = text.split_once("..").unwrap_or(("0", text));
            let seeds = number(start)..number(end);
            assert!(!seeds.is_empty(), "SEEDS={text} selects no seed: a range excludes its end");
            seeds
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_runs_two_seeds_unless_all_are_requested() {
        assert_eq!([choose(40, None), choose(40, Some("all"))], [0..2, 0..40]);
        assert_eq!(choose(1, None), 0..1);
    }

    #[test]
    #[should_panic(expected = "SEEDS=140..140 selects no seed")]
    fn an_empty_range_is_rejected() {
        choose(40, Some("140..140"));
    }

    #[test]
    fn a_number_or_a_range_replaces_the_count() {
        assert_eq!(choose(40, Some("2000")), 0..2_000);
        assert_eq!(choose(40, Some("140..150")), 140..150);
    }
}
