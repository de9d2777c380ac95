//! The table of all options: names, types, flags, environment variables and meanings.

use std::sync::LazyLock;

/// How the text of an environment variable or flag is parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    Text,
    /// One of several words, in any case.
    Choice,
    /// A duration; a number without a unit is in seconds.
    Time,
    Bool,
    Number,
    /// A number of bytes, with or without a unit.
    Size,
    /// Strings separated by commas.
    List,
    /// The same, as secrets.
    Secrets,
    /// Secrets on lines of their own, which may contain commas.
    Lines,
    /// A string that is never shown.
    Secret,
}

impl Shape {
    fn named(name: &str) -> Self {
        match name {
            "choice" => Self::Choice,
            "time" => Self::Time,
            "bool" => Self::Bool,
            "number" => Self::Number,
            "size" => Self::Size,
            "list" => Self::List,
            "lines" => Self::Lines,
            "secrets" => Self::Secrets,
            "secret" => Self::Secret,
            _ => Self::Text,
        }
    }

    /// Whether the value must never be shown.
    pub(crate) const fn is_secret(self) -> bool {
        match self {
            Self::Secret | Self::Secrets | Self::Lines => true,
            Self::Text
            | Self::Choice
            | Self::Time
            | Self::Bool
            | Self::Number
            | Self::Size
            | Self::List => false,
        }
    }
}

/// One option: a row of `options.txt`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Key {
    /// `section.name`, as in the file.
    pub(crate) name: &'static str,
    pub(crate) shape: Shape,
    /// The flag of `quorated`, without the leading dashes.
    pub(crate) flag: Option<&'static str>,
    /// The form of the flag's value; `None` if the flag has none.
    pub(crate) flag_value: Option<&'static str>,
    /// A short environment variable, besides `QUORATE__SECTION__NAME`.
    pub(crate) flat: Option<&'static str>,
    pub(crate) about: &'static str,
}

/// All options. `docs/reference/options.md` has the same rows.
pub(crate) static KEYS: LazyLock<Vec<Key>> =
    LazyLock::new(|| include_str!("options.txt").lines().map(Key::read).collect());

impl Key {
    fn read(row: &'static str) -> Self {
        let mut cells = row.split('|').map(str::trim);
        let mut cell = || cells.next().unwrap_or_default();
        let name = cell();
        let shape = Shape::named(cell());
        let flag = cell();
        let (flag, value) = flag.split_once(' ').unwrap_or((flag, ""));
        let given = |text: &'static str| Some(text).filter(|text| !text.is_empty());
        let flag = given(flag);
        let flag_value = given(value);
        let flat = given(cell());
        Self { name, shape, flag, flag_value, flat, about: cell() }
    }
}

/// The option with this name.
pub(crate) fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}

/// Variables that affect an option without holding its value.
pub(crate) const SPECIAL: &[&str] = &["FAILOVER_MODE", "REPLICATION_ENABLED"];
