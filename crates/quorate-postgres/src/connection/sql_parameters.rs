//! Parameters with their SQL types. Typed statements take one round trip, and need no name on the server.

use bytes::{Bytes, BytesMut};
use quorate_dist_state::BoxError;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

use super::fault::{Fault, Kind};

pub(crate) type Param<'a> = (&'a (dyn ToSql + Sync), Type);

pub(crate) fn param<T: Typed + ToSql + Sync>(value: &T) -> Param<'_> {
    (value, T::TYPE)
}

/// A parameter in its wire format, which can outlive its caller.
#[derive(Debug, Clone)]
pub(super) struct Encoded {
    sql_type: Type,
    /// `None` is null.
    bytes: Option<Bytes>,
}

impl Encoded {
    pub(super) fn of((value, sql_type): &Param<'_>) -> Result<Self, Fault> {
        let mut buffer = BytesMut::new();
        let bytes = match value.to_sql_checked(sql_type, &mut buffer) {
            Ok(IsNull::Yes) => None,
            Ok(IsNull::No) => Some(buffer.freeze()),
            Err(error) => {
                let text = format!("cannot send a value to PostgreSQL: {error}");
                return Err(Fault::new(Kind::Refused, text));
            }
        };
        Ok(Self { sql_type: sql_type.clone(), bytes })
    }

    pub(super) fn text(text: &str) -> Self {
        Self { sql_type: Type::TEXT, bytes: Some(Bytes::copy_from_slice(text.as_bytes())) }
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.as_ref().map_or(0, Bytes::len)
    }

    pub(super) fn typed(&self) -> (&Self, Type) {
        (self, self.sql_type.clone())
    }
}

impl ToSql for Encoded {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, BoxError> {
        let Some(bytes) = &self.bytes else { return Ok(IsNull::Yes) };
        out.extend_from_slice(bytes);
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

pub(crate) trait Typed {
    const TYPE: Type;
}

macro_rules! typed {
    ($($rust:ty: $one:ident, $array:ident;)*) => {$(
        impl Typed for $rust {
            const TYPE: Type = Type::$one;
        }
        impl Typed for Option<$rust> {
            const TYPE: Type = Type::$one;
        }
        impl Typed for Vec<$rust> {
            const TYPE: Type = Type::$array;
        }
        impl Typed for Vec<Option<$rust>> {
            const TYPE: Type = Type::$array;
        }
    )*};
}

typed! {
    bool: BOOL, BOOL_ARRAY;
    i32: INT4, INT4_ARRAY;
    i64: INT8, INT8_ARRAY;
    &str: TEXT, TEXT_ARRAY;
    String: TEXT, TEXT_ARRAY;
    &[u8]: BYTEA, BYTEA_ARRAY;
    Vec<u8>: BYTEA, BYTEA_ARRAY;
}
