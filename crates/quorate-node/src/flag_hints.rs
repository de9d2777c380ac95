//! Adds the flags and environment variables of options to the messages of `quorated`. The library's messages name only
//! the options, because other programs don't have these flags.

use std::collections::BTreeSet;

use quorate::Config;
use quorate_config::ConfigOption;

/// `text`, followed by the flags and variables of the options that it names.
pub(crate) fn named_in(text: &str) -> String {
    // The defaults are consistent.
    let Ok(defaults) = Config::builder().build() else { return text.to_owned() };
    let is_part_of_name = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '.';
    let words: BTreeSet<&str> =
        text.split(|c| !is_part_of_name(c)).map(|word| word.trim_end_matches('.')).collect();
    let options = defaults.options().filter(|option| words.contains(option.name));
    let names: BTreeSet<String> = options
        .map(|ConfigOption { name, flag, variable, value, .. }| {
            let long = || format!("QUORATE__{}", name.to_ascii_uppercase().replace('.', "__"));
            let variable = variable.map_or_else(long, str::to_owned);
            let switch = if value == "false" { "=true" } else { "" };
            match flag {
                Some(flag) => format!("--{flag} ({variable}{switch})"),
                None => format!("{variable}{switch}"),
            }
        })
        .collect();
    if names.is_empty() {
        return text.to_owned();
    }
    format!("{text}; flags and variables: {}", names.into_iter().collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::named_in;

    #[test]
    fn an_error_ends_with_the_names_of_its_options() {
        let text = "cluster.join needs cluster.seeds. Set cluster.insecure, or node.idea";
        let names = "--insecure-cluster (CLUSTER_INSECURE=true), --join (QUORATE__CLUSTER__JOIN=true), \
                     --seeds (CLUSTER_SEED_NODES)";
        assert_eq!(named_in(text), format!("{text}; flags and variables: {names}"));
        assert_eq!(named_in("the disk is full"), "the disk is full");
    }
}
