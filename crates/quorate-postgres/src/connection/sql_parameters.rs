//! Parameters with their SQL types. Typed statements take one round trip, and need no name on the server.

use tokio_postgres::types::{ToSql, Type};

pub(crate) type Param<'a> = (&'a (dyn ToSql + Sync), Type);

pub(crate) fn param<T: Typed + ToSql + Sync>(value: &T) -> Param<'_> {
    (value, T::TYPE)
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
