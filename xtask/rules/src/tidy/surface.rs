//! The front page of `quorate` stays short, and the manual and the examples use nothing that rustdoc hides.
//!
//! This compares text. It recognises a call by the usual name of its receiver, such as `node` or `state`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::files_with;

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

const MODULES: &[&str] = &[
    "config", "errors", "health", "jobs", "machine", "merged", "offline", "parts", "state",
    "status",
];

/// Folders with deprecated methods, and what precedes a call of them.
const RECEIVERS: &[(&str, &[&str])] = &[
    ("crates/quorate/src/deprecated", &["node."]),
    ("crates/quorate-dist-state/src/running", &["state.", "state().", "client."]),
];

/// The hidden `run` of jobs and failover ends a chain of calls, so it is also recognised by its closure.
const RUN_CALLS: &[&str] =
    &[".run(|", ".run(move", ".run(async", "job.run(", "failover.run(", "failover().run("];

/// Is not checked, because Python's methods have the names of hidden ones in Rust.
const PYTHON_GUIDE: &str = "docs/guides/python.md";

const MANUAL: &[&str] = &[
    "README.md",
    "docs/before-production.md",
    "docs/choosing.md",
    "docs/concepts.md",
    "docs/tutorial.md",
    "docs/guides",
    "docs/operations",
    "docs/reference",
    "examples",
];

pub(super) fn violations(root: &Path) -> Vec<String> {
    let mut broken = Vec::new();
    let library = read(&root.join("crates/quorate/src/lib.rs"));
    let expected = ROOT.iter().chain(MODULES).copied().collect();
    for name in visible_names(&library).symmetric_difference(&expected) {
        broken.push(format!(
            "the root of `quorate` and its list in tidy/surface.rs differ in `{name}`"
        ));
    }

    let hidden = hidden_calls(root);
    let mut files = Vec::new();
    for place in MANUAL {
        files_with(&["md", "rs"], &root.join(place), &mut files);
    }
    files.retain(|file| !file.ends_with(PYTHON_GUIDE));
    for file in files {
        let place = file.strip_prefix(root).unwrap_or(&file).display();
        for used in hidden_uses(&read(&file), &hidden) {
            broken.push(format!("{place} uses `{used}`, which rustdoc hides"));
        }
    }
    broken
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_default()
}

/// The modules and re-exports at the top level of `source` that are not hidden.
fn visible_names(source: &str) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for (at, keyword) in source.match_indices("\npub ") {
        if source[..at].ends_with("#[doc(hidden)]") {
            continue;
        }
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

fn hidden_calls(root: &Path) -> Vec<String> {
    let mut calls: Vec<String> = RUN_CALLS.iter().map(|call| (*call).to_owned()).collect();
    for (folder, receivers) in RECEIVERS {
        let mut files = Vec::new();
        files_with(&["rs"], &root.join(folder), &mut files);
        for file in files {
            for method in deprecated_methods(&read(&file)) {
                calls.extend(receivers.iter().map(|receiver| format!("{receiver}{method}(")));
            }
        }
    }
    calls
}

fn deprecated_methods(source: &str) -> impl Iterator<Item = &str> {
    source.split("#[deprecated(").skip(1).filter_map(|rest| {
        let item = rest.lines().map(str::trim).find(|line| line.contains("fn "))?;
        let (_, name) = item.strip_prefix("pub")?.split_once(" fn ")?;
        Some(identifier(name))
    })
}

/// The `calls` in `text`, and its paths to hidden items at the root of `quorate`.
fn hidden_uses(text: &str, calls: &[String]) -> BTreeSet<String> {
    let joined: String = text.lines().map(str::trim).collect();
    // `Lock::run` takes a closure too, but is visible.
    let joined = joined.replace("lock.run(", "");
    let mut used: BTreeSet<String> =
        calls.iter().filter(|call| joined.contains(*call)).cloned().collect();
    for rest in text.split("quorate::").skip(1) {
        let paths = match rest.strip_prefix('{') {
            Some(list) => list.split_once('}').unwrap_or_default().0,
            None => identifier(rest),
        };
        for name in paths.split(',').map(|path| identifier(path.trim())) {
            if !name.is_empty() && !ROOT.contains(&name) && !MODULES.contains(&name) {
                used.insert(format!("quorate::{name}"));
            }
        }
    }
    used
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
        let source = "\npub mod jobs {\n    pub use a::Run;\n}\npub use a::{\n    Node, B as State,\n};\npub use a::b::Job;\n\
                      #[doc(hidden)]\npub use a::Ticket;\n";
        assert_eq!(visible_names(source), ["Job", "Node", "State", "jobs"].into());
    }

    #[test]
    fn hidden_calls_and_paths_are_found_across_lines() {
        let text = "use quorate::{Node, Term};\nuse quorate::status::Member;\nnode\n    .runner();\n\
                    lock.run(|_| work); state.runner(); state.stopping(); stock.watch(); node.state().watch(\"\");";
        let found = hidden_uses(text, &hidden_calls(xtask::root()));
        assert_eq!(Vec::from_iter(found), ["node.runner(", "quorate::Term", "state().watch("]);
    }
}
