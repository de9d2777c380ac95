//! Checks that the front page of `quorate` stays short.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// What an ordinary service names. Everything else belongs in a topic module.
const ROOT: &[&str] = &[
    "BoxError",
    "Cluster",
    "Collection",
    "Config",
    "ConfigBuilder",
    "Error",
    "ErrorKind",
    "Event",
    "Events",
    "Failover",
    "FencingToken",
    "Job",
    "Lock",
    "Mirror",
    "Node",
    "NodeBuilder",
    "NodeId",
    "Runner",
    "Shutdown",
    "State",
    "StateMachine",
    "StateMachineHandle",
    "Transaction",
    "Tx",
    "connect",
];

const MODULES: &[&str] =
    &["config", "errors", "health", "jobs", "merged", "offline", "parts", "state", "status"];

pub(super) fn violations(root: &Path) -> Vec<String> {
    let library = fs::read_to_string(root.join("crates/quorate/src/lib.rs")).unwrap_or_default();
    let expected = ROOT.iter().chain(MODULES).copied().collect();
    let names = visible_names(&library);
    let violation =
        |name| format!("the root of `quorate` and its list in tidy/surface.rs differ in `{name}`");
    names.symmetric_difference(&expected).map(violation).collect()
}

/// The modules and re-exports at the top level of `source`, except `internal`.
fn visible_names(source: &str) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for (at, keyword) in source.match_indices("\npub ") {
        let (kind, rest) = source[at + keyword.len()..].split_once(' ').unwrap_or_default();
        if kind == "use" {
            let (tree, _) = rest.split_once(';').unwrap_or_default();
            let paths = tree.split([',', '{', '}']);
            names.extend(paths.filter_map(|path| path.trim().rsplit([':', ' ']).next()));
        } else {
            names.insert(identifier(rest));
        }
    }
    names.remove("");
    names.remove("internal");
    names
}

/// The identifier with which `text` begins.
fn identifier(text: &str) -> &str {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_root_consists_of_its_visible_modules_and_exports() {
        let source = "\npub mod jobs {\n    pub use a::Run;\n}\npub use a::{\n    Node, B as State,\n};\npub use a::b::Job;\n";
        assert_eq!(visible_names(source), ["Job", "Node", "State", "jobs"].into());
    }
}
