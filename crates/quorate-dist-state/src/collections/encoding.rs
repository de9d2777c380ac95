//! Converts the values of collections to JSON and back.
//!
//! Every typed write encodes its value here and reads it back, because one unreadable value would fail every `list`.

use bytes::Bytes;
use quorate_kv::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::ambiguous_nulls::count_ambiguous_nulls;
use crate::error::Error;

/// The JSON of `value`, unless that can't be read back.
pub(super) fn encode<T>(key: &[u8], value: &T) -> Result<Bytes, Error>
where
    T: Serialize + DeserializeOwned,
{
    let mut json = Vec::with_capacity(SMALL_VALUE_MAX);
    append_json(&mut json, value).map_err(|error| error.at(key))?;
    Ok(json.into())
}

/// The capacity with which `serde_json` begins too.
const SMALL_VALUE_MAX: usize = 128;

/// As [`encode`], into the end of `buffer`.
pub(super) fn append_json<T>(buffer: &mut Vec<u8>, value: &T) -> Result<(), Error>
where
    T: Serialize + DeserializeOwned,
{
    let start = buffer.len();
    serde_json::to_writer(&mut *buffer, value)
        .map_err(|error| Error::new(ErrorKind::Rejected, error))?;
    check_reads_back(value, &buffer[start..]).map_err(|why| Error::new(ErrorKind::Rejected, why))
}

fn check_reads_back<T>(value: &T, json: &[u8]) -> Result<(), String>
where
    T: Serialize + DeserializeOwned,
{
    let has_null = str::from_utf8(json).is_ok_and(|json| json.contains("null"));
    let ambiguous = if has_null { count_ambiguous_nulls(value) } else { 0 };
    let problem = match serde_json::from_slice::<T>(json) {
        Ok(_) if ambiguous == 0 => return Ok(()),
        // The type has its own way to read them.
        Ok(read_back) if count_ambiguous_nulls(&read_back) == ambiguous => return Ok(()),
        Ok(_) => AMBIGUOUS_NULL.to_owned(),
        Err(error) if ambiguous == 0 => without_value(&error),
        Err(error) => format!("{}; {AMBIGUOUS_NULL}", without_value(&error)),
    };
    Err(format!("the value could not be read back from JSON: {problem}"))
}

const AMBIGUOUS_NULL: &str = "it has a NaN, an infinity or a `Some` of nothing, such as `Some(None)`, \
                              which JSON stores as `null`: write `None`, or use an enum";

pub(super) fn decode<T: DeserializeOwned>(key: &[u8], value: &[u8]) -> Result<T, Error> {
    check_is_text(key)?;
    serde_json::from_slice(value)
        .map_err(|error| Error::new(ErrorKind::Decode, without_value(&error)).at(key))
}

/// No call of a collection could reach a key that is not text.
pub(super) fn check_is_text(key: &[u8]) -> Result<(), Error> {
    str::from_utf8(key).map(drop).map_err(|error| Error::new(ErrorKind::Decode, error).at(key))
}

/// The message of `error` without the stored data that serde quotes, because errors are logged.
fn without_value(error: &serde_json::Error) -> String {
    let message = error.to_string();
    let names_a_field = ["missing field", "duplicate field", "unknown field"]
        .iter()
        .any(|it| message.starts_with(it));
    if !error.is_data() || names_a_field {
        return message;
    }
    match message.rsplit_once(", expected ") {
        Some((_, expected)) => format!("expected {expected}"),
        None => format!("invalid data at line {} column {}", error.line(), error.column()),
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Deserializer};

    use super::*;

    #[test]
    fn a_decoding_error_says_what_was_expected_but_not_what_is_stored() {
        let error = decode::<u32>(b"pin/7", br#""secret""#).unwrap_err().to_string();
        assert!(
            error.contains("pin/7") && error.contains("expected u32") && !error.contains("secret"),
            "{error}"
        );
    }

    #[test]
    fn a_decoding_error_names_a_field_that_the_type_forbids() {
        #[derive(Debug, Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Closed {}
        let error = decode::<Closed>(b"a", br#"{"pin":"secret"}"#).unwrap_err().to_string();
        assert!(error.contains("unknown field `pin`") && !error.contains("secret"), "{error}");
    }

    #[test]
    fn a_some_that_would_be_read_back_as_none_is_refused() {
        for result in [
            encode(b"a", &vec![None, Some(f64::NAN)]),
            encode(b"a", &Some(None::<u32>)),
            encode(b"a", &(1, Some(()))),
            encode(b"a", &Some(vec![Some(serde_json::Value::Null)])),
        ] {
            let error = result.unwrap_err();
            assert_eq!((error.kind(), error.key()), (ErrorKind::Rejected, Some("a")));
            assert!(error.to_string().contains("Some(None)"), "{error}");
        }
        let plain = (None::<u32>, Some("null".to_owned()), Some(true), Some(vec![()]));
        assert_eq!(encode(b"a", &plain).unwrap(), r#"[null,"null",true,[null]]"#);
    }

    #[test]
    fn a_type_that_reads_its_own_nulls_back_is_accepted() {
        fn null_as_nan<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
            Ok(Option::deserialize(from)?.unwrap_or(f64::NAN))
        }
        #[derive(Serialize, Deserialize)]
        struct Mean(#[serde(deserialize_with = "null_as_nan")] f64);
        assert_eq!(encode(b"a", &Mean(f64::NAN)).unwrap(), "null");
    }
}
