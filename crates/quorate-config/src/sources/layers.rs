//! Merges settings from code, file, environment and flags, and remembers the origin of each value.

use std::collections::BTreeMap;
use std::fmt;

use toml::Value;

use super::values::{is_text, normalised, value_of};
use crate::error::ConfigError;
use crate::option_table::{Shape, find};
use crate::secret::SHOWN;
use crate::suggestions::nearest;

/// The origin of a value; later ones take precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// Implied by `ha.preset`.
    Preset,
    /// Set in code.
    Builder,
    /// A configuration file.
    File,
    /// The environment.
    Environment,
    /// A flag of the command line.
    Flag,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Preset => "preset",
            Self::Builder => "builder",
            Self::File => "file",
            Self::Environment => "environment",
            Self::Flag => "flag",
        })
    }
}

/// Unparsed settings by full name, with their origin.
#[derive(Clone, Default)]
pub(crate) struct Layers {
    values: BTreeMap<&'static str, (Value, Origin)>,
}

impl fmt::Debug for Layers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_secret = |name| find(name).is_some_and(|key| key.shape.is_secret());
        let shown = self.values.iter().map(|(name, (value, origin))| {
            let value = if is_secret(name) { SHOWN.to_owned() } else { value.to_string() };
            (name, (value, origin))
        });
        f.debug_map().entries(shown).finish()
    }
}

impl Layers {
    /// Sets `name`, unless an origin of higher precedence already has.
    pub(crate) fn set(
        &mut self,
        name: &str,
        value: Value,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        let Some(key) = find(name) else {
            return Err(ConfigError::UnknownKey {
                key: name.to_owned(),
                hint: nearest(name).map(str::to_owned),
            });
        };
        if matches!(key.shape, Shape::Secret | Shape::Secrets) && !is_text(&value) {
            return Err(ConfigError::SecretNoText { key: key.name });
        }
        let value = normalised(key, value)?;
        if self.values.get(key.name).is_none_or(|(_, there)| *there <= origin) {
            self.values.insert(key.name, (value, origin));
        }
        Ok(())
    }

    /// Sets `name` from the text of an environment variable or flag.
    pub(crate) fn set_text(
        &mut self,
        name: &str,
        text: &str,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        let value = match find(name) {
            Some(key) => value_of(key, text)?,
            None => Value::String(text.to_owned()),
        };
        self.set(name, value, origin)
    }

    /// The settings as nested tables, for deserialisation.
    pub(crate) fn tables(&self) -> toml::Table {
        let mut root = toml::Table::new();
        for (name, (value, _)) in &self.values {
            let Some((section, option)) = name.split_once('.') else { continue };
            let entry = root.entry(section).or_insert_with(|| Value::Table(toml::Table::new()));
            if let Value::Table(table) = entry {
                table.insert(option.to_owned(), value.clone());
            }
        }
        root
    }

    /// Replaces all secrets in `text`.
    pub(crate) fn without_secrets(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (name, (value, _)) in &self.values {
            if find(name).is_some_and(|key| key.shape.is_secret()) {
                let list =
                    value.as_array().map_or_else(|| std::slice::from_ref(value), Vec::as_slice);
                for secret in list.iter().filter_map(Value::as_str).filter(|s| !s.is_empty()) {
                    text = text.replace(secret, SHOWN);
                }
            }
        }
        text
    }

    /// The value of `name` with its origin; `None` for a default.
    pub(crate) fn get(&self, name: &str) -> Option<(&Value, Origin)> {
        self.values.get(name).map(|(value, origin)| (value, *origin))
    }

    /// The origin of `name`; `None` for a default.
    pub(crate) fn origin(&self, name: &str) -> Option<Origin> {
        self.values.get(name).map(|(_, origin)| *origin)
    }
}
