//! Converts the text of a setting to a value of its option's type.

use humantime_serde::re::humantime::format_duration;
use quorate_core::bare;
use toml::Value;

use super::lenient_parsing::{
    element, is_endpoint, parse_duration, parse_size, truth, whole, with_port,
};
use crate::error::ConfigError;
use crate::option_table::{Key, Shape};
use crate::secret::SHOWN;

/// The value of an option from the text of a variable, a flag or a quoted value.
pub(super) fn value_of(key: &Key, text: &str) -> Result<Value, ConfigError> {
    let given = text;
    // Quotes belong to a secret, such as a shell command.
    let text = if matches!(key.shape, Shape::Secret | Shape::Secrets) { text } else { bare(text) };
    let wrong = |wanted: &'static str| ConfigError::WrongValue {
        key: key.name.to_owned(),
        value: match given.split_once("://") {
            _ if key.shape.is_secret() => SHOWN.to_owned(),
            // A URL may hold a password.
            Some((before, url)) if url.contains('@') => format!("{before}://.."),
            _ => given.to_owned(),
        },
        wanted: wanted.to_owned(),
    };
    Ok(match key.shape {
        Shape::Text | Shape::Choice | Shape::Secret => Value::String(text.to_owned()),
        Shape::Time => format_duration(parse_duration(text).map_err(wrong)?).to_string().into(),
        Shape::Bool => Value::Boolean(truth(text).ok_or_else(|| wrong("true or false"))?),
        Shape::Number => Value::Integer(whole(text).ok_or_else(|| wrong("a whole number"))?),
        Shape::Size => {
            let bytes = parse_size(text).and_then(|bytes| bytes.try_into().ok());
            Value::Integer(bytes.ok_or_else(|| wrong("a size, such as 2GiB"))?)
        }
        // Only an explicit list may be empty.
        Shape::List | Shape::Secrets if is_empty_list(text) => Value::Array(Vec::new()),
        Shape::List | Shape::Secrets => {
            let parts = text.split([',', ';', ' ', '\n', '\t']).map(element);
            let parts: Vec<Value> = parts
                .filter(|part| !part.is_empty())
                .map(|part| Value::String(part.to_owned()))
                .collect();
            // An unset variable in a service file gives an empty value. Each node would create a cluster of
            // its own.
            if parts.is_empty() && key.name.ends_with("seeds") {
                return Err(wrong("host:port of other nodes, or leave the option out"));
            }
            if parts.is_empty() && key.shape == Shape::Secrets {
                // One empty secret, which is refused if it takes effect.
                return Ok(Value::Array(vec![Value::String(String::new())]));
            }
            Value::Array(parts)
        }
        // A TOML array, as in a file.
        Shape::Lines if text.trim_start().starts_with('[') => {
            let file = toml::from_str::<toml::Table>(&format!("list = {text}"));
            let list = file.ok().and_then(|mut file| file.remove("list"));
            list.filter(is_text)
                .ok_or_else(|| wrong("a list of strings, or one string per line"))?
        }
        Shape::Lines => {
            let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
            Value::Array(lines.map(|line| Value::String(line.to_owned())).collect())
        }
    })
}

/// Converts any common spelling of a value to the form that its option expects.
pub(super) fn normalised(key: &Key, value: Value) -> Result<Value, ConfigError> {
    Ok(match (key.shape, value) {
        (
            Shape::Bool | Shape::Number | Shape::Size | Shape::List | Shape::Lines,
            Value::String(text),
        ) => {
            return normalised(key, value_of(key, &text)?);
        }
        // `[health.checks.NAME]` becomes `NAME={ .. }`, as in a flag.
        (Shape::Lines, Value::Table(tables)) if tables.values().all(Value::is_table) => {
            Value::Array(tables.iter().map(|(name, it)| format!("{name}={it}").into()).collect())
        }
        (Shape::Lines, value) if !is_text(&value) => {
            let key = key.name;
            return Err(ConfigError::Syntax(format!(
                "{key}: write each one as a table with its name in the heading, such as [{key}.web]"
            )));
        }
        (Shape::Time, value) => value_of(key, &text_of(&value))?,
        (Shape::Choice, Value::String(text)) => {
            Value::String(bare(&text).to_ascii_lowercase().replace(['-', ' '], "_"))
        }
        (Shape::Number | Shape::Size, value @ Value::Float(_)) => {
            value_of(key, &value.to_string())?
        }
        (Shape::Text, value @ Value::Integer(_)) => Value::String(value.to_string()),
        // These names are the program's own, so their case matters.
        (Shape::List, value) if is_text(&value) && key.name == "state_machine.drop_fields" => {
            value_of(key, &text_of(&value))?
        }
        (Shape::List, value) if is_text(&value) && !key.name.ends_with("seeds") => {
            value_of(key, &text_of(&value).to_ascii_lowercase())?
        }
        (Shape::List, value)
            if is_text(&value) && value.as_array().is_some_and(|list| !list.is_empty()) =>
        {
            // An element may contain several seeds.
            let Value::Array(list) = value_of(key, &text_of(&value))? else { return Ok(value) };
            let seeds = list.iter().filter_map(Value::as_str).map(with_port);
            let seeds: Vec<String> = seeds.collect();
            if let Some(wrong) = seeds.iter().find(|seed| !is_endpoint(seed)) {
                let wanted = "host:port, and commas between the nodes".to_owned();
                let key = key.name.to_owned();
                let value = wrong.clone();
                return Err(ConfigError::WrongValue { key, value, wanted });
            }
            Value::Array(seeds.into_iter().map(Value::String).collect())
        }
        (_, value) => value,
    })
}

/// Whether a value is a string or a list of strings.
pub(super) fn is_text(value: &Value) -> bool {
    value.is_str() || value.as_array().is_some_and(|list| list.iter().all(Value::is_str))
}

/// Whether `text` is `[]`, as Python and JSON write a list without elements.
fn is_empty_list(text: &str) -> bool {
    text.strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
        .is_some_and(|inside| inside.trim().is_empty())
}

/// A value of a file as the text of a variable.
pub(crate) fn text_of(value: &Value) -> String {
    match value {
        Value::Array(list) if list.is_empty() => "[]".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(list) => list.iter().map(text_of).collect::<Vec<_>>().join("\n"),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use crate::config::Config;

    #[test]
    fn field_names_keep_their_case() {
        for list in ["['oldNote', 'ID']", "'oldNote, ID'"] {
            let text = format!("[state_machine]\ndrop_fields = {list}");
            let config = Config::builder().file(text.as_str()).build().unwrap();
            assert_eq!(config.state_machine.drop_fields, ["oldNote", "ID"]);
        }
    }
}
