//! Counts the parts of a value that `serde_json` writes as `null` although they aren't `None`: NaN, infinity, and a `Some`
//! whose content is `null`.

use std::cell::Cell;
use std::fmt::Error;

use serde::ser::{self, Serialize, Serializer};

pub(super) fn count_ambiguous_nulls(value: &impl Serialize) -> usize {
    let count = Cell::new(0);
    // Only the value itself can fail, and then its JSON fails too.
    let _ = value.serialize(Counter(&count));
    count.get()
}

/// A serializer that writes nothing.
struct Counter<'a>(&'a Cell<usize>);

type Counted = Result<(), Error>;

/// Stops after four bytes, so that nested options aren't encoded again and again.
fn is_null<T: Serialize + ?Sized>(value: &T) -> bool {
    let mut json = [0; 4];
    serde_json::to_writer(&mut json[..], value).is_ok() && &json == b"null"
}

/// Defines methods that ignore their arguments.
macro_rules! accept {
    ($($method:ident($($argument:ty),*))*) => {
        $(fn $method(self, $(_: $argument),*) -> Counted {
            Ok(())
        })*
    };
}

/// Defines methods that begin a value with several parts.
macro_rules! enter {
    ($($method:ident($($argument:ty),*))*) => {
        $(fn $method(self, $(_: $argument),*) -> Result<Self, Error> {
            Ok(self)
        })*
    };
}

/// Defines methods that look into their last argument.
macro_rules! descend {
    ($receiver:ty; $($method:ident($($argument:ty),*))*) => {
        $(fn $method<T: Serialize + ?Sized>(self: $receiver, $(_: $argument,)* value: &T) -> Counted {
            value.serialize(Counter(self.0))
        })*
    };
}

impl Serializer for Counter<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fn serialize_f32(self, number: f32) -> Counted {
        self.serialize_f64(number.into())
    }

    fn serialize_f64(self, number: f64) -> Counted {
        if !number.is_finite() {
            self.0.set(self.0.get() + 1);
        }
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, content: &T) -> Counted {
        if is_null(content) {
            self.0.set(self.0.get() + 1);
        }
        content.serialize(self)
    }

    accept! {
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_none() serialize_unit() serialize_unit_struct(&str) serialize_unit_variant(&str, u32, &str)
    }

    enter! {
        serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_tuple(usize)
        serialize_tuple_struct(&str, usize) serialize_tuple_variant(&str, u32, &str, usize)
        serialize_struct(&str, usize) serialize_struct_variant(&str, u32, &str, usize)
    }

    descend! { Self;
        serialize_newtype_struct(&str) serialize_newtype_variant(&str, u32, &str)
    }
}

macro_rules! compound {
    ($trait:ident: $($methods:tt)*) => {
        impl ser::$trait for Counter<'_> {
            type Ok = ();
            type Error = Error;

            descend! { &mut Self; $($methods)* }
            accept! { end() }
        }
    };
}

compound!(SerializeSeq: serialize_element());
compound!(SerializeTuple: serialize_element());
compound!(SerializeTupleStruct: serialize_field());
compound!(SerializeTupleVariant: serialize_field());
compound!(SerializeMap: serialize_key() serialize_value());
compound!(SerializeStruct: serialize_field(&str));
compound!(SerializeStructVariant: serialize_field(&str));
