//! Decodes a value, and tells whether that may have dropped a field. If not, nobody has to encode the value again to
//! look for one.
//!
//! A derived type skips an unknown field with `deserialize_ignored_any`. Flattened fields, tagged enums and types that are
//! read as a map first take all the data, with `deserialize_any` or `deserialize_map`, and may drop it where we cannot
//! see that. A type that names a field and then discards it does so on purpose, which does not count.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt;

use quorate_core::RestoreError;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};

/// A decoded value.
pub(crate) struct Decoded<T> {
    pub(crate) value: T,
    /// If this is `false`, `T` knows every field.
    pub(crate) may_lack_fields: bool,
}

/// As [`decode`](crate::decode).
pub(crate) fn decode_watched<T: DeserializeOwned>(
    bytes: &[u8],
) -> Result<Decoded<T>, RestoreError> {
    let seen = Seen::default();
    let value = decode_into(bytes, &seen)?;
    Ok(Decoded { value, may_lack_fields: seen.may_lack_fields.get() })
}

/// The names of the fields that a type visibly skips.
pub(crate) struct Skipped {
    pub(crate) on_purpose: Vec<String>,
    /// One that the type expects in another spelling, as with `rename_all(serialize = ..)`.
    pub(crate) misspelled: Option<String>,
}

/// The fields in `bytes` that a `T` skips.
pub(crate) fn skipped_fields<T: DeserializeOwned>(bytes: &[u8]) -> Result<Skipped, RestoreError> {
    let seen = Seen { names: Some(RefCell::default()), ..Seen::default() };
    decode_into::<T>(bytes, &seen)?;
    let Names { skipped, expected, .. } = seen.names.unwrap_or_default().into_inner();
    let is_misspelled = |name: &str| {
        expected.iter().any(|other| *other != name && letters(other).eq(letters(name)))
    };
    let misspelled = skipped.iter().find(|name| is_misspelled(name)).cloned();
    Ok(Skipped { on_purpose: skipped.into_iter().collect(), misspelled })
}

/// What all of serde's spellings of `name` have in common.
fn letters(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase)
}

fn decode_into<T: DeserializeOwned>(bytes: &[u8], seen: &Seen) -> Result<T, RestoreError> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    T::deserialize(Watched::new(&mut deserializer, seen))
        .map_err(|error| RestoreError(error.to_string()))
}

/// What has happened during the decoding.
#[derive(Default)]
struct Seen {
    may_lack_fields: Cell<bool>,
    /// `None` unless the caller needs them.
    names: Option<RefCell<Names>>,
}

impl Seen {
    fn expect(&self, fields: &[&'static str]) {
        if let Some(names) = &self.names {
            names.borrow_mut().expected.extend(fields);
        }
    }
}

#[derive(Default)]
struct Names {
    /// The last string. Before a field is skipped, this is its name.
    last: String,
    skipped: BTreeSet<String>,
    /// The fields of all structs.
    expected: BTreeSet<&'static str>,
}

/// Forwards each of serde's traits to `inner`, and wraps whatever leads to a nested value in the same way.
struct Watched<'a, T> {
    inner: T,
    seen: &'a Seen,
}

impl<'a, T> Watched<'a, T> {
    const fn new(inner: T, seen: &'a Seen) -> Self {
        Self { inner, seen }
    }
}

macro_rules! forward_deserialize {
    ($($method:ident($($argument:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $($argument: $type,)* visitor: V) -> Result<V::Value, D::Error> {
            self.inner.$method($($argument,)* Watched::new(visitor, self.seen))
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Watched<'_, D> {
    type Error = D::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.seen.may_lack_fields.set(true);
        self.inner.deserialize_any(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.seen.may_lack_fields.set(true);
        if let Some(names) = &self.seen.names {
            let Names { last, skipped, .. } = &mut *names.borrow_mut();
            skipped.insert(last.clone());
        }
        self.inner.deserialize_ignored_any(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.seen.may_lack_fields.set(true);
        self.inner.deserialize_map(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.seen.expect(fields);
        self.inner.deserialize_struct(name, fields, Watched::new(visitor, self.seen))
    }

    forward_deserialize! {
        deserialize_bool() deserialize_char() deserialize_f32() deserialize_f64()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf()
        deserialize_option() deserialize_unit() deserialize_seq() deserialize_identifier()
        deserialize_unit_struct(name: &'static str)
        deserialize_newtype_struct(name: &'static str)
        deserialize_tuple(length: usize)
        deserialize_tuple_struct(name: &'static str, length: usize)
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

macro_rules! forward_visit {
    ($($method:ident($($value:ident: $type:ty)?))*) => {$(
        fn $method<E: Error>(self, $($value: $type)?) -> Result<V::Value, E> {
            self.inner.$method($($value)?)
        }
    )*};
}

macro_rules! forward_visit_nested {
    ($($method:ident($access:ident))*) => {$(
        fn $method<A: $access<'de>>(self, access: A) -> Result<V::Value, A::Error> {
            self.inner.$method(Watched::new(access, self.seen))
        }
    )*};
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Watched<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    forward_visit! {
        visit_none() visit_unit() visit_bool(value: bool) visit_char(value: char)
        visit_i8(value: i8) visit_i16(value: i16) visit_i32(value: i32) visit_i64(value: i64) visit_i128(value: i128)
        visit_u8(value: u8) visit_u16(value: u16) visit_u32(value: u32) visit_u64(value: u64) visit_u128(value: u128)
        visit_f32(value: f32) visit_f64(value: f64)
        visit_str(value: &str) visit_string(value: String)
        visit_bytes(value: &[u8]) visit_borrowed_bytes(value: &'de [u8]) visit_byte_buf(value: Vec<u8>)
    }

    fn visit_borrowed_str<E: Error>(self, value: &'de str) -> Result<V::Value, E> {
        if let Some(names) = &self.seen.names {
            value.clone_into(&mut names.borrow_mut().last);
        }
        self.inner.visit_borrowed_str(value)
    }

    forward_visit_nested! {
        visit_some(Deserializer) visit_newtype_struct(Deserializer)
        visit_seq(SeqAccess) visit_map(MapAccess) visit_enum(EnumAccess)
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Watched<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.inner.deserialize(Watched::new(deserializer, self.seen))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Watched<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.inner.next_element_seed(Watched::new(seed, self.seen))
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Watched<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.inner.next_key_seed(Watched::new(seed, self.seen))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.next_value_seed(Watched::new(seed, self.seen))
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'a, 'de, A: EnumAccess<'de>> EnumAccess<'de> for Watched<'a, A> {
    type Error = A::Error;
    type Variant = Watched<'a, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), A::Error> {
        let (name, variant) = self.inner.variant_seed(seed)?;
        Ok((name, Watched::new(variant, self.seen)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Watched<'_, A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.inner.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.newtype_variant_seed(Watched::new(seed, self.seen))
    }

    fn tuple_variant<V: Visitor<'de>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.inner.tuple_variant(length, Watched::new(visitor, self.seen))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.seen.expect(fields);
        self.inner.struct_variant(fields, Watched::new(visitor, self.seen))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::net::Ipv4Addr;

    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::encode;

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct Old {
        sum: u8,
    }

    #[derive(Clone, Serialize)]
    struct New {
        sum: u8,
        tip: u8,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Newtype<T>(T);

    /// Has a `T` in each place where serde nests a value.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Nested<T> {
        Optional(Option<T>),
        List(Vec<T>),
        Newtype(Newtype<T>),
        Tuple(u8, T),
        Struct { field: T },
    }

    fn all_places<T: Clone>(value: &T) -> [Nested<T>; 5] {
        [
            Nested::Optional(Some(value.clone())),
            Nested::List(vec![value.clone()]),
            Nested::Newtype(Newtype(value.clone())),
            Nested::Tuple(1, value.clone()),
            Nested::Struct { field: value.clone() },
        ]
    }

    fn read<T: DeserializeOwned>(value: &impl Serialize) -> Decoded<T> {
        decode_watched(&encode(value).unwrap()).unwrap()
    }

    #[test]
    fn a_skipped_field_is_noticed_at_any_depth() {
        let new = all_places(&New { sum: 5, tip: 1 });
        for (old, new) in all_places(&Old { sum: 5 }).iter().zip(new) {
            assert!(!read::<Nested<Old>>(old).may_lack_fields, "{old:?}");
            let decoded = read::<Nested<Old>>(&new);
            assert_eq!((&decoded.value, decoded.may_lack_fields), (old, true));
        }
    }

    #[test]
    fn a_type_that_buffers_its_data_may_always_lack_fields() {
        #[derive(Deserialize)]
        struct Flattened {
            #[serde(flatten)]
            _old: Old,
        }

        #[derive(Debug, PartialEq, Deserialize)]
        #[serde(untagged)]
        enum Untagged {
            Old(Old),
        }

        let new = New { sum: 5, tip: 1 };
        assert!(read::<Flattened>(&new).may_lack_fields);
        assert!(read::<Untagged>(&new).may_lack_fields);
        assert!(read::<BTreeMap<String, u8>>(&new).may_lack_fields);
    }

    /// An address has another encoding in formats that people read.
    #[test]
    fn plain_values_are_decoded_as_usual() {
        type Plain = (bool, char, i8, i128, u64, u128, f32, String, (), Option<u8>, Ipv4Addr);
        let plain: Plain = (
            true,
            'é',
            -8,
            i128::MIN,
            u64::MAX,
            u128::MAX,
            0.5,
            "text".into(),
            (),
            None,
            Ipv4Addr::LOCALHOST,
        );
        let decoded = read::<Plain>(&plain);
        assert_eq!((decoded.value, decoded.may_lack_fields), (plain, false));
    }
}
