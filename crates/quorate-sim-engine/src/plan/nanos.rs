//! Reads a time of a plan: a duration such as `"200ms"`, or a number of nanoseconds.

use std::fmt;

use serde::Deserializer;
use serde::de::{Error, Unexpected, Visitor};

pub(super) fn nanos<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    from.deserialize_any(Nanos)
}

struct Nanos;

impl Visitor<'_> for Nanos {
    type Value = u64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"a duration such as "200ms", "1.5s" or "2m", or a number of nanoseconds"#)
    }

    fn visit_u64<E: Error>(self, nanos: u64) -> Result<u64, E> {
        Ok(nanos)
    }

    fn visit_i64<E: Error>(self, nanos: i64) -> Result<u64, E> {
        nanos.try_into().map_err(|_| E::invalid_value(Unexpected::Signed(nanos), &self))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<u64, E> {
        // `M` could mean minutes or months.
        let duration = humantime::parse_duration(text).ok().filter(|_| !text.contains('M'));
        // A plan must be writable again, and the integers of TOML are signed.
        let nanos = duration.and_then(|duration| i64::try_from(duration.as_nanos()).ok());
        nanos.map(i64::unsigned_abs).ok_or_else(|| E::invalid_value(Unexpected::Str(text), &self))
    }
}

#[cfg(test)]
mod tests {
    use serde::de::value;

    use super::*;

    #[test]
    fn the_ambiguous_unit_is_refused() {
        assert_eq!(Nanos.visit_str::<value::Error>("1m"), Ok(60_000_000_000));
        assert!(Nanos.visit_str::<value::Error>("1M").is_err());
    }
}
