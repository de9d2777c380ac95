//! Suggests the option or variable that a misspelt name was meant to be.

use crate::option_table::{KEYS, Key, SPECIAL};

/// The option with the most similar name, if one is similar enough: the same name in another section, or a
/// misspelt one.
pub(crate) fn nearest(name: &str) -> Option<&'static str> {
    let option = |name: &str| name.rsplit('.').next().unwrap_or_default().to_owned();
    let in_other_section = KEYS.iter().find(|key| option(key.name) == option(name));
    let all = KEYS.iter().map(|key| key.name);
    in_other_section.map(|key| key.name).or_else(|| most_similar(name, &option(name), all))
}

/// The variable that `variable` was probably meant to be.
pub(crate) fn nearest_variable(variable: &str) -> Option<&'static str> {
    // People often guess this name.
    if variable == "CLUSTER_SEEDS" {
        return Some("CLUSTER_SEED_NODES");
    }
    let known = KEYS.iter().filter_map(|key| key.flat).chain(SPECIAL.iter().copied());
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

/// The correct variable for the option that an unknown variable names: `CLUSTER_JOIN` and `QUORATE_JOIN` both mean
/// `cluster.join`. Other programs use such names, too.
pub(crate) fn option_of(variable: &str) -> Option<String> {
    let option = variable.strip_prefix("QUORATE_").unwrap_or(variable).to_ascii_lowercase();
    let is_named = |key: &&Key| {
        let (_, last) = key.name.split_once('.').unwrap_or_default();
        key.name.replace('.', "_") == option || variable.starts_with("QUORATE_") && last == option
    };
    let key = KEYS.iter().find(is_named)?;
    Some(format!("QUORATE__{}", key.name.to_ascii_uppercase().replace('.', "__")))
}

/// The known name that differs least from `name`, if at most a quarter of `part` differs.
fn most_similar(
    name: &str,
    part: &str,
    known: impl Iterator<Item = &'static str>,
) -> Option<&'static str> {
    // Comparing takes time for each of its characters and each known name.
    if name.len() > TYPO_BYTES_MAX {
        return None;
    }
    let letters = |text: &str| {
        let mut letters = text.as_bytes().to_vec();
        letters.sort_unstable();
        letters
    };
    let swapped = |known: &str| known.len() == name.len() && letters(known) == letters(name);
    let distance = |known: &str| if swapped(known) { 1 } else { strsim::levenshtein(name, known) };
    let (edits, nearest) = known.map(|known| (distance(known), known)).min()?;
    (edits <= (part.len() / 4).max(1)).then_some(nearest)
}

/// Several times the longest known name.
const TYPO_BYTES_MAX: usize = 256;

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
