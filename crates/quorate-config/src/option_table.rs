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
    /// Strings separated by commas.
    List,
    /// Strings on lines of their own, which may contain commas.
    Lines,
    /// The same, as secrets.
    Secrets,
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
            Self::Secret | Self::Secrets => true,
            Self::Text
            | Self::Choice
            | Self::Time
            | Self::Bool
            | Self::Number
            | Self::List
            | Self::Lines => false,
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

/// The option with the most similar name, if one is similar enough: the same name in another section, or a
/// misspelt one.
pub(crate) fn nearest(name: &str) -> Option<&'static str> {
    let option = |name: &str| name.rsplit('.').next().unwrap_or_default().to_owned();
    let in_other_section = KEYS.iter().find(|key| option(key.name) == option(name));
    let all = KEYS.iter().map(|key| key.name);
    in_other_section.map(|key| key.name).or_else(|| most_similar(name, &option(name), all))
}

/// Other names of variables: frequent guesses.
pub(crate) const ALIASES: &[(&str, &str)] = &[("CLUSTER_SEEDS", "cluster.seeds")];

/// The variable that `variable` was probably meant to be.
pub(crate) fn nearest_variable(variable: &str) -> Option<&'static str> {
    let known = KEYS.iter().filter_map(|key| key.flat).chain(SPECIAL.iter().copied());
    let known = known.chain(ALIASES.iter().map(|(alias, _)| *alias));
    let (_, last) = variable.split_once('_').unwrap_or(("", variable));
    most_similar(variable, last, known)
}

/// The option that a variable such as `QUORATE_CLUSTER_SEEDS` was probably meant to set.
pub(crate) fn nearest_long_variable(variable: &str) -> Option<String> {
    let name = variable.strip_prefix("QUORATE_")?.to_ascii_lowercase().replace("__", "_");
    let is_meant = |key: &&Key| {
        let flat = key.flat.is_some_and(|flat| flat.eq_ignore_ascii_case(&name));
        flat || key.name.replace('.', "_") == name
    };
    let key = KEYS.iter().find(is_meant)?;
    Some(format!("QUORATE__{}", key.name.to_ascii_uppercase().replace('.', "__")))
}

/// Variables that set an option, but do not contain its value.
pub(crate) const SPECIAL: &[&str] = &["FAILOVER_MODE", "REPLICATION_ENABLED"];

/// The known name that differs least from `name`, if at most a quarter of `part` differs.
fn most_similar(
    name: &str,
    part: &str,
    known: impl Iterator<Item = &'static str>,
) -> Option<&'static str> {
    let letters = |text: &str| {
        let mut letters = text.as_bytes().to_vec();
        letters.sort_unstable();
        letters
    };
    let swapped = |known: &str| known.len() == name.len() && letters(known) == letters(name);
    let distance = |known: &str| if swapped(known) { 1 } else { distance(name, known) };
    let nearest = known.map(|known| (distance(known), known)).min()?;
    (nearest.0 <= (part.len() / 4).max(1)).then_some(nearest.1)
}

/// The Levenshtein distance in bytes.
fn distance(a: &str, b: &str) -> usize {
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.bytes().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, y) in b.bytes().enumerate() {
            let change = diagonal + usize::from(x != y);
            diagonal = row[j + 1];
            row[j + 1] = change.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_suggests_the_intended_option() {
        assert_eq!(nearest("cluster.seed"), Some("cluster.seeds"));
        assert_eq!(nearest("election.heart_beat"), Some("election.heartbeat"));
        assert_eq!(nearest("zzz"), None);
        assert_eq!(nearest("state.seeds"), Some("cluster.seeds"));
        assert_eq!(nearest("replication.level"), None, "no option is similar");
        assert_eq!(nearest_variable("CLUSTER_PROT"), Some("CLUSTER_PORT"));
        assert_eq!(nearest_variable("CLUSTER_HOST"), None, "other programs use it");
        assert_eq!(
            nearest_long_variable("QUORATE_CLUSTER_SEEDS").as_deref(),
            Some("QUORATE__CLUSTER__SEEDS")
        );
    }
}
