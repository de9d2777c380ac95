//! A hash of encoded data that ignores the order within maps and lists, and needs no memory of its own.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher as _};

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// `None` if `bytes` is not `MessagePack`. Hashes can be compared only within one process.
pub(crate) fn unordered_hash(bytes: &[u8]) -> Option<u64> {
    rmp_serde::from_slice(bytes).ok().map(|Hashed(hash)| hash)
}

struct Hashed(u64);

impl Hashed {
    fn of(kind: &str, value: impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        (kind, value).hash(&mut hasher);
        Self(hasher.finish())
    }
}

impl<'de> Deserialize<'de> for Hashed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Hashing)
    }
}

struct Hashing;

impl<'de> Visitor<'de> for Hashing {
    type Value = Hashed;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: Error>(self) -> Result<Hashed, E> {
        Ok(Hashed::of("nil", ()))
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Hashed, E> {
        Ok(Hashed::of("bool", value))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Hashed, E> {
        Ok(Hashed::of("signed", value))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Hashed, E> {
        Ok(Hashed::of("unsigned", value))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Hashed, E> {
        Ok(Hashed::of("float", value.to_bits()))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Hashed, E> {
        Ok(Hashed::of("text", value))
    }

    fn visit_bytes<E: Error>(self, value: &[u8]) -> Result<Hashed, E> {
        Ok(Hashed::of("bytes", value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Hashed, A::Error> {
        let mut sum = 0_u64;
        while let Some(Hashed(item)) = items.next_element()? {
            sum = sum.wrapping_add(item);
        }
        Ok(Hashed::of("list", sum))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Hashed, A::Error> {
        let mut sum = 0_u64;
        while let Some((Hashed(key), Hashed(value))) = entries.next_entry()? {
            sum = sum.wrapping_add(Hashed::of("entry", (key, value)).0);
        }
        Ok(Hashed::of("map", sum))
    }
}
