//! Chooses the random seeds of a simulated test.

use std::env;
use std::ops::Range;

/// The seeds to run now, of a test that has `count` seeds in all.
///
/// | `SEEDS` | result |
/// |---|---|
/// | not set | the first fifth, for `cargo xtask test` |
/// | `rest` | the other four fifths, for `cargo xtask extended` |
/// | `2000` | `0..2000` |
/// | `140..150` | that range |
///
/// `extended` repeats only the test programs in `xtask/src/split.rs`. A search for
/// a seeded bug ends at the first hit, so it uses a fixed range instead of this function.
#[must_use]
pub fn seeds(count: u64) -> Range<u64> {
    choose(count, env::var("SEEDS").ok().as_deref())
}

fn choose(count: u64, wanted: Option<&str>) -> Range<u64> {
    let first_part = count.div_ceil(5);
    let number = |text: &str| text.parse().expect("SEEDS is `rest`, a number, or a range A..B");
    match wanted {
        None => 0..first_part,
        Some("rest") => first_part..count,
        Some(text) => match text.split_once("..") {
            Some((start, end)) => number(start)..number(end),
            None => 0..number(text),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_and_the_rest_cover_each_seed_once() {
        assert_eq!([choose(40, None), choose(40, Some("rest"))], [0..8, 8..40]);
        assert_eq!([choose(4, None), choose(4, Some("rest"))], [0..1, 1..4]);
    }

    #[test]
    fn a_number_or_a_range_replaces_the_count() {
        assert_eq!(choose(40, Some("2000")), 0..2_000);
        assert_eq!(choose(40, Some("140..150")), 140..150);
    }
}
