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
        let duration = humantime::parse_duration(text).ok();
        // A plan must be writable again, and the integers of TOML are signed.
        let nanos = duration.and_then(|duration| i64::try_from(duration.as_nanos()).ok());
        nanos.map(i64::unsigned_abs).ok_or_else(|| E::invalid_value(Unexpected::Str(text), &self))
    }
}
