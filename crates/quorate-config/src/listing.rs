//! Lists all options and flags with their meanings and values, for pages and command lines.

use crate::config::Config;
use crate::option_table::{KEYS, SPECIAL, Shape};
use crate::sources::layers::Origin;

/// An option with its current value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigOption {
    /// `section.name`, as in a file.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// The flag of `quorated`, without the leading dashes.
    pub flag: Option<String>,
    /// The short environment variable, besides `QUORATE__SECTION__NAME`.
    pub variable: Option<&'static str>,
    /// The value as in a file.
    pub value: String,
    /// The origin of the value; `None` for a default.
    pub origin: Option<Origin>,
}

/// A flag of `quorated`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigFlag {
    /// The name, without the leading dashes.
    pub name: &'static str,
    /// The form of the value, such as `HOST:PORT`; `None` for a switch.
    pub value: Option<&'static str>,
    /// Whether the flag may be given several times.
    pub is_repeated: bool,
    /// The name, meaning and default of each option that the flag sets.
    pub about: String,
}

impl Config {
    /// All options.
    pub fn options(&self) -> impl Iterator<Item = ConfigOption> {
        let table = self.to_table();
        KEYS.iter().map(move |key| {
            let value = key
                .name
                .split_once('.')
                .and_then(|(section, option)| table.get(section)?.get(option))
                .map_or_else(|| "(unset)".to_owned(), ToString::to_string);
            ConfigOption {
                name: key.name,
                about: key.about,
                flag: key.flag.map(str::to_owned),
                variable: key.flat,
                value,
                origin: self.origin(key.name),
            }
        })
    }

    /// The short environment variables, each with its option if it stands for exactly that one.
    pub fn variables() -> impl Iterator<Item = (&'static str, Option<&'static str>)> {
        let plain = KEYS.iter().filter_map(|key| Some((key.flat?, Some(key.name))));
        plain.chain(SPECIAL.iter().map(|variable| (*variable, None)))
    }

    /// The flags of `quorated`, for a program that has them too, with the values here as defaults. Pass the flags of
    /// the command line to [`ConfigBuilder::flag`](crate::ConfigBuilder::flag).
    #[must_use]
    pub fn flags(&self) -> Vec<ConfigFlag> {
        let mut flags: Vec<ConfigFlag> = Vec::new();
        for (key, option) in KEYS.iter().zip(self.options()) {
            let Some(name) = key.flag else { continue };
            let default = match option.value.trim_matches('"') {
                "(unset)" | "[]" | "false" => String::new(),
                value => format!(" [default: {value}]"),
            };
            let form = match key.shape {
                Shape::List => ". Separate multiple values with commas",
                Shape::Lines => ". Repeat the flag for more",
                _ => "",
            };
            let about = format!("{}: {}{form}{default}", key.name, key.about);
            match flags.iter_mut().find(|flag| flag.name == name) {
                Some(flag) => flag.about = format!("{}\n{about}", flag.about),
                None => {
                    let is_repeated = key.shape == Shape::Lines || name == "enable";
                    flags.push(ConfigFlag { name, value: key.flag_value, is_repeated, about });
                }
            }
        }
        flags
    }
}
