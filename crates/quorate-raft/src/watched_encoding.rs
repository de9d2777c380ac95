//! Encodes a value, and notices what `MessagePack` accepts although it can't be decoded safely and unchanged.

use std::cell::Cell;

use quorate_core::RestoreError;
use serde::ser::{self, Error as _, Serialize, Serializer};

/// The deepest nesting of a command or a state. Decoding is recursive, and a stack overflow would abort every node, at each start.
pub(crate) const DEPTH_MAX: usize = 256;

/// An encoded value.
pub(crate) struct Encoded {
    pub(crate) bytes: Vec<u8>,
    /// `Some(value)` has the same encoding as `value`, so it is decoded as `None` if that is nil.
    pub(crate) has_some_nil: bool,
}

impl Encoded {
    /// The bytes, if they will be decoded unchanged.
    pub(crate) fn exact(self) -> Result<Vec<u8>, RestoreError> {
        if self.has_some_nil { Err(RestoreError(SOME_NIL.to_owned())) } else { Ok(self.bytes) }
    }
}

pub(crate) const SOME_NIL: &str = "it has a `Some` of `()`, `None` or null, which would be decoded as `None`: use a bool or an enum";

/// Appends the same bytes as [`encode`](crate::encode) to `bytes`. Fails if `value` is nested deeper than `depth_max`.
pub(crate) fn encode_watched(
    value: &impl Serialize,
    mut bytes: Vec<u8>,
    depth_max: usize,
) -> Result<Encoded, RestoreError> {
    let has_some_nil = Cell::new(false);
    let place = Place { levels_left: depth_max, is_in_some: false, has_some_nil: &has_some_nil };
    rmp_serde::encode::write_named(&mut bytes, &place.of(value))
        .map_err(|error| RestoreError(error.to_string()))?;
    Ok(Encoded { bytes, has_some_nil: has_some_nil.get() })
}

/// Where in the whole value the encoding is.
#[derive(Clone, Copy)]
struct Place<'a> {
    levels_left: usize,
    is_in_some: bool,
    has_some_nil: &'a Cell<bool>,
}

impl<'a> Place<'a> {
    const fn of<T>(self, inner: T) -> Watched<'a, T> {
        Watched { inner, place: self }
    }

    /// The place of the content of a list, a map or a variant.
    fn inside<S: Serializer>(self) -> Result<Self, S::Error> {
        let too_deep =
            || S::Error::custom(format!("it is nested more than {DEPTH_MAX} levels deep"));
        let levels_left = self.levels_left.checked_sub(1).ok_or_else(too_deep)?;
        Ok(Self { levels_left, is_in_some: false, ..self })
    }

    fn note_nil(self) {
        if self.is_in_some {
            self.has_some_nil.set(true);
        }
    }
}

/// Forwards each of serde's traits to `inner`, and wraps whatever leads to a nested value in the same way.
struct Watched<'a, T> {
    inner: T,
    place: Place<'a>,
}

impl<T: Serialize + ?Sized> Serialize for Watched<'_, &T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.inner.serialize(self.place.of(serializer))
    }
}

macro_rules! forward {
    ($($method:ident($($argument:ident: $type:ty),*))*) => {$(
        fn $method(self, $($argument: $type),*) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument),*)
        }
    )*};
}

macro_rules! forward_nested {
    ($($method:ident($($argument:ident: $type:ty),*) -> $content:ident)*) => {$(
        type $content = Watched<'a, S::$content>;

        fn $method(self, $($argument: $type),*) -> Result<Self::$content, S::Error> {
            Ok(self.place.inside::<S>()?.of(self.inner.$method($($argument),*)?))
        }
    )*};
}

type Name = &'static str;

impl<'a, S: Serializer> Serializer for Watched<'a, S> {
    type Ok = S::Ok;
    type Error = S::Error;

    forward! {
        serialize_bool(value: bool) serialize_char(value: char) serialize_f32(value: f32) serialize_f64(value: f64)
        serialize_i8(value: i8) serialize_i16(value: i16) serialize_i32(value: i32) serialize_i64(value: i64)
        serialize_u8(value: u8) serialize_u16(value: u16) serialize_u32(value: u32) serialize_u64(value: u64)
        serialize_i128(value: i128) serialize_u128(value: u128) serialize_str(value: &str) serialize_bytes(value: &[u8])
        serialize_unit_struct(name: Name) serialize_unit_variant(name: Name, index: u32, variant: Name)
    }

    forward_nested! {
        serialize_seq(length: Option<usize>) -> SerializeSeq
        serialize_tuple(length: usize) -> SerializeTuple
        serialize_tuple_struct(name: Name, length: usize) -> SerializeTupleStruct
        serialize_tuple_variant(name: Name, index: u32, variant: Name, length: usize) -> SerializeTupleVariant
        serialize_map(length: Option<usize>) -> SerializeMap
        serialize_struct(name: Name, length: usize) -> SerializeStruct
        serialize_struct_variant(name: Name, index: u32, variant: Name, length: usize) -> SerializeStructVariant
    }

    fn serialize_none(self) -> Result<S::Ok, S::Error> {
        self.place.note_nil();
        self.inner.serialize_none()
    }

    fn serialize_unit(self) -> Result<S::Ok, S::Error> {
        self.place.note_nil();
        self.inner.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.serialize_some(&Place { is_in_some: true, ..self.place }.of(value))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: Name,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        self.inner.serialize_newtype_struct(name, &self.place.of(value))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        index: u32,
        variant: Name,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        let value = self.place.inside::<S>()?.of(value);
        self.inner.serialize_newtype_variant(name, index, variant, &value)
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

macro_rules! forward_content {
    ($($trait:ident { $($method:ident($($key:ident)?))* })*) => {$(
        impl<C: ser::$trait> ser::$trait for Watched<'_, C> {
            type Ok = C::Ok;
            type Error = C::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($key: Name,)? value: &T) -> Result<(), C::Error> {
                self.inner.$method($($key,)? &self.place.of(value))
            })*

            fn end(self) -> Result<C::Ok, C::Error> {
                self.inner.end()
            }
        }
    )*};
}

forward_content! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeStruct { serialize_field(key) }
    SerializeStructVariant { serialize_field(key) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fmt::Debug;
    use std::net::Ipv4Addr;

    use serde::de::DeserializeOwned;
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::state_machine::{decode, encode};

    #[test]
    fn the_bytes_are_the_usual_ones_and_exactly_the_values_that_would_change_are_noticed() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Unit;
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Newtype(Option<u8>);
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        enum Variants {
            Unit,
            Tuple(i128, String),
            Struct { field: Option<()> },
        }

        fn compare<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) {
            let Encoded { bytes, has_some_nil } = encode_watched(&value, Vec::new(), 9).unwrap();
            assert_eq!(bytes, encode(&value).unwrap(), "{value:?}");
            assert_eq!(has_some_nil, decode::<T>(&bytes).unwrap() != value, "{value:?}");
        }
        compare(Some(()));
        compare(None::<()>);
        compare(Some(Unit));
        compare(Some(None::<u8>));
        compare(Some(Some(1)));
        compare(Some(Newtype(None)));
        compare(Some(vec![None::<u8>]));
        compare(Some(Ok::<(), u8>(())));
        compare((1, BTreeMap::from([(1, vec![Some(())])])));
        compare((Ipv4Addr::LOCALHOST, vec![0_u8; 40], 0.5, 'é'));
        compare([Variants::Unit, Variants::Tuple(-1, "text".to_owned())]);
        compare(Variants::Struct { field: Some(()) });
    }
}
