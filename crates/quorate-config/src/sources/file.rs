//! Reads the settings of a TOML file.

use std::collections::BTreeMap;

use toml::Value;

use super::environment::is_variable;
use super::flags::is_flag;
use super::layers::{Layers, Origin};
use super::values::text_of;
use crate::error::ConfigError;
use crate::option_table::{KEYS, Key, Shape};
use crate::suggestions::{nearest, nearest_variable};

/// The largest configuration file, in bytes. Parsing takes many times its size in memory.
pub const FILE_BYTES_MAX: usize = 1 << 20;

pub(super) const TOO_LARGE: &str =
    "a configuration file may have at most 1 MiB: check that this is the right file";

impl Layers {
    /// Adds the settings of a file.
    pub(crate) fn file(&mut self, text: &str) -> Result<(), ConfigError> {
        if text.len() > FILE_BYTES_MAX {
            return Err(ConfigError::Syntax(TOO_LARGE.to_owned()));
        }
        refuse_no_break_spaces(text)?;
        let table: toml::Table = text.parse().map_err(|error| unreadable(text, &error))?;
        // Keys before the first section are the names of environment variables and flags.
        let mut variables = BTreeMap::new();
        for (section, value) in table {
            let Value::Table(options) = value else {
                let name = section.to_ascii_lowercase().replace('-', "_");
                if is_flag(&name) {
                    self.set_by_flag(&name, &text_of(&value), Origin::File)?;
                } else {
                    variables.insert(name.to_ascii_uppercase(), text_of(&value));
                }
                continue;
            };
            for (option, value) in options {
                let name = format!("{section}.{option}").to_ascii_lowercase().replace('-', "_");
                self.set(&name, value, Origin::File)?;
            }
        }
        if let Some(variable) = variables.keys().find(|variable| !is_variable(variable)) {
            return Err(ConfigError::UnknownKey {
                hint: nearest_variable(variable)
                    .or_else(|| nearest(&variable.to_ascii_lowercase()))
                    .map(str::to_owned),
                key: variable.to_ascii_lowercase(),
            });
        }
        self.variables(variables, Origin::File)
    }
}

/// The options that a file sets, by section and in their standard spelling.
pub fn settings_of_file(text: &str) -> Result<toml::Table, ConfigError> {
    let mut layers = Layers::default();
    layers.file(text)?;
    Ok(layers.tables())
}

/// The variables that set the same options as a file, each with its short name if it has one.
pub fn variables_of_file(text: &str) -> Result<Vec<(String, String)>, ConfigError> {
    let mut layers = Layers::default();
    layers.file(text)?;
    let variable = |key: &Key| {
        let (value, _) = layers.get(key.name)?;
        let text = if key.shape == Shape::Lines { value.to_string() } else { text_of(value) };
        let long = || format!("QUORATE__{}", key.name.to_ascii_uppercase().replace('.', "__"));
        Some((key.flat.map_or_else(long, str::to_owned), text))
    };
    Ok(KEYS.iter().filter_map(variable).collect())
}

/// Text that is copied from a web page has such spaces. Nobody sees them, and a shell doesn't split words at them.
fn refuse_no_break_spaces(text: &str) -> Result<(), ConfigError> {
    let has_one = |line: &str| line.chars().take_while(|c| *c != '#').any(|c| c == '\u{a0}');
    match text.lines().position(has_one) {
        None => Ok(()),
        Some(index) => Err(ConfigError::Syntax(format!(
            "line {} has a no-break space: type a plain one, or write \\u00A0 in double quotes",
            index + 1
        ))),
    }
}

/// The error for an invalid file. It quotes the offending line, unless the file may hold a secret.
fn unreadable(text: &str, error: &toml::de::Error) -> ConfigError {
    let secrets = KEYS.iter().filter(|key| key.shape.is_secret());
    let mut names = secrets.flat_map(|key| [key.name.rsplit('.').next(), key.flag]).flatten();
    let lower_case = text.to_ascii_lowercase();
    if !names.any(|name| lower_case.contains(name)) {
        return ConfigError::Syntax(format!("{error}{QUOTES}"));
    }
    let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    let line = before.matches('\n').count() + 1;
    ConfigError::Syntax(format!("line {line}: {}; {QUOTES}", error.message()))
}

const QUOTES: &str = "write strings as \"text\", and booleans as true or false";

#[cfg(test)]
mod tests {
    use crate::config::Config;

    #[test]
    fn an_oversized_file_is_refused() {
        let error = |bytes| Config::builder().file(&"#".repeat(bytes)).build().err();
        assert_eq!(error(1 << 20), None);
        assert!(error((1 << 20) + 1).unwrap().to_string().contains("at most 1 MiB"));
    }

    #[test]
    fn a_no_break_space_is_named() {
        for line in ["\u{a0}id = 'a'", "id\u{a0}= 'a'", "id =\u{a0}'a'", "id = 'a\u{a0}b'"] {
            let error = Config::builder().file(&format!("[node]\n{line}\n")).build().unwrap_err();
            assert!(error.to_string().contains("line 2 has a no-break space"), "{error}");
        }
        let config = Config::builder().file("zone = \"a\\u00A0b\" # c\u{a0}d").build().unwrap();
        assert_eq!(config.cluster.zone.as_deref(), Some("a\u{a0}b"));
    }

    #[test]
    fn an_error_shortens_a_long_text() {
        let long = "x".repeat(100_000);
        for template in [
            "LONG",
            "LONG = 1",
            "[LONG]\na = 1",
            "[cluster]\nLONG = 1",
            "[cluster]\nport = 'LONG'",
            "[cluster]\nstabilisation = 'LONG'",
            "[cluster]\ntiming = 'LONG'",
            "[node]\nid = 'LONG'",
        ] {
            let file = template.replace("LONG", &long);
            let error =
                Config::builder().enable_state().file(&file).build().unwrap_err().to_string();
            assert!(error.len() < 1_000, "{template}: {error:.300}");
        }
    }

    #[test]
    fn a_syntax_error_does_not_quote_a_secret_in_any_case() {
        for name in ["token", "Token"] {
            let error =
                Config::builder().file(&format!("[api]\n{name} = SECRET\n")).build().unwrap_err();
            assert!(!error.to_string().contains("SECRET"), "{error}");
        }
    }
}
