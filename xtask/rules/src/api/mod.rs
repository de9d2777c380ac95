//! Compares the public API with that of an earlier release, from rustdoc's JSON of both.
//!
//! `cargo-semver-checks` looks at one crate at a time, so it takes an item that has moved to another crate for removed.
//! This comparison follows re-exports through the workspace. It leaves out the `internal` modules and
//! `quorate_tokio::driver`.

mod facts;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::ExitCode;

use self::facts::Crates;
use xtask::say;

/// The differences that were reviewed and break no program, each with its reason.
const COMPATIBLE: &str = include_str!("compatible.txt");

/// Prints the facts about the JSON files in `directory`.
pub(crate) fn print_facts(directory: &Path) -> ExitCode {
    let Ok(crates) = Crates::read(directory).inspect_err(|error| say(error)) else {
        return ExitCode::FAILURE;
    };
    say(&Vec::from_iter(crates.facts()).join("\n"));
    ExitCode::SUCCESS
}

/// Compares the facts in the file `earlier` with the JSON files in the directory `current`.
pub(crate) fn run(earlier: &Path, current: &Path) -> ExitCode {
    let text = fs::read_to_string(earlier).unwrap_or_default();
    let earlier_facts: BTreeSet<String> = text.lines().map(str::to_owned).collect();
    if earlier_facts.is_empty() {
        say(&format!("{} has no facts", earlier.display()));
        return ExitCode::FAILURE;
    }
    let Ok(current) = Crates::read(current).inspect_err(|error| say(error)) else {
        return ExitCode::FAILURE;
    };
    let current = current.facts();
    let broken = broken(&earlier_facts, &current, COMPATIBLE);
    for fact in &broken {
        say(&format!("no longer true: {fact}"));
    }
    say(&format!("{} facts about the earlier API, {} broken", earlier_facts.len(), broken.len()));
    if broken.is_empty() {
        return ExitCode::SUCCESS;
    }
    say(
        "If a change breaks no program, add it to xtask/rules/src/api/compatible.txt with the reason.",
    );
    ExitCode::FAILURE
}

/// The lines of a list, without its comments.
fn entries(list: &str) -> Vec<&str> {
    list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect()
}

fn broken<'a>(
    earlier: &'a BTreeSet<String>,
    current: &'a BTreeSet<String>,
    compatible: &str,
) -> Vec<&'a String> {
    let reviewed = entries(compatible);
    let renames = renamed_structs(earlier, current);
    earlier
        .difference(current)
        .filter(|fact| !current.contains(&after_renames(fact, &renames)))
        .filter(|fact| !reviewed.iter().any(|line| fact.contains(line)))
        .collect()
}

/// The old and the new names of the structs that have become aliases.
fn renamed_structs<'a>(
    earlier: &BTreeSet<String>,
    current: &'a BTreeSet<String>,
) -> BTreeMap<&'a str, &'a str> {
    let mut renames = BTreeMap::new();
    for (path, new) in current.iter().filter_map(|fact| fact.split_once(IS_ALIAS)) {
        if earlier.contains(&format!("{path}{IS_STRUCT}")) {
            renames.insert(last_name(path), new);
        }
    }
    renames
}

/// What must be true today in place of `fact`: each old path is an alias, and the new name keeps all other promises.
fn after_renames(fact: &str, renames: &BTreeMap<&str, &str>) -> String {
    if let Some(path) = fact.strip_suffix(IS_STRUCT)
        && let Some(new) = renames.get(last_name(path))
    {
        return format!("{path}{IS_ALIAS}{new}");
    }
    renames.iter().fold(fact.to_owned(), |fact, (old, new)| fact.replace(old, new))
}

fn last_name(path: &str) -> &str {
    path.rsplit("::").next().unwrap_or(path)
}

const IS_ALIAS: &str = " is a type_alias ";
const IS_STRUCT: &str = " is a struct ";

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// The facts about the crate `front`, which may use the crate `back`.
    fn facts(back: &str, front: &str) -> BTreeSet<String> {
        let directory = tempfile::tempdir().unwrap();
        let run = |program: &str, arguments: &str| {
            let mut command = Command::new(program);
            command.args(arguments.split(' ')).args(["--edition=2024", "--crate-type=lib"]);
            assert!(
                command
                    .env("RUSTC_BOOTSTRAP", "1")
                    .current_dir(&directory)
                    .status()
                    .unwrap()
                    .success()
            );
        };
        fs::write(directory.path().join("back.rs"), back).unwrap();
        fs::write(directory.path().join("front.rs"), front).unwrap();
        run("rustc", "back.rs --emit=metadata");
        let json = "-Zunstable-options --output-format=json --document-hidden-items -o .";
        run("rustdoc", &format!("back.rs {json}"));
        run("rustdoc", &format!("front.rs --extern back=libback.rmeta {json}"));
        Crates::read(directory.path()).unwrap().facts()
    }

    const RELEASED: &str = "
        #[derive(Clone)] pub struct Options { pub port: u16 }
        pub struct Node(u8);
        impl Node { pub fn start(options: Options) -> Option<Node> { None } }
        pub enum Role { Leader }
        pub trait Disk { fn sync(&self); }";

    #[test]
    fn items_may_move_to_another_crate_and_be_hidden() {
        let moved = format!("mod private {{ {RELEASED} }} pub use private::*;");
        let moved = facts(&moved, "#[doc(hidden)] pub use back::*; pub fn new() {}");
        assert_eq!(broken(&facts("", RELEASED), &moved, ""), [""; 0]);
        assert_ne!(broken(&moved, &facts("", "pub fn new() {}"), ""), [""; 0], "they must stay");
    }

    #[test]
    fn a_struct_may_be_renamed_if_it_keeps_an_alias_and_its_methods() {
        let is_compatible =
            |source: &str| broken(&facts("", RELEASED), &facts("", source), "").is_empty();
        let renamed = RELEASED.replace("Node", "Peer");
        let aliased = format!("{renamed} pub type Node = Peer;");
        assert!(is_compatible(&aliased));
        assert!(!is_compatible(&renamed));
        assert!(!is_compatible(&aliased.replace("fn start", "fn begin")));
    }

    /// The facts about the crate `name`, whose `module` has the items of `RELEASED`.
    fn facts_with_module(name: &str, module: &str, exports: &str) -> BTreeSet<String> {
        let attribute = format!("#![crate_name = \"{name}\"]");
        facts("", &format!("{attribute} pub mod {module} {{ {RELEASED} }} {exports}"))
    }

    #[test]
    fn only_internal_modules_and_the_tokio_driver_are_exempt() {
        for (name, module, is_exempt) in [
            ("quorate_raft", "internal", true),
            ("quorate_tokio", "driver", true),
            ("quorate_raft", "driver", false),
            ("quorate_raft", "internals", false),
        ] {
            let facts = facts_with_module(name, module, "");
            let is_covered =
                facts.iter().any(|fact| fact.contains(module) || fact.contains("Node"));
            assert_eq!(is_covered, !is_exempt, "{name}::{module}: {facts:?}");
        }
    }

    #[test]
    fn an_internal_item_is_covered_where_it_is_exported_again() {
        for exports in ["pub use internal::Node;", "pub use internal::*;"] {
            let facts = facts_with_module("front", "internal", exports);
            assert!(facts.iter().any(|fact| fact.starts_with("front::Node::start")), "{facts:?}");
        }
    }

    #[test]
    fn each_kind_of_break_is_found() {
        let released = facts("", RELEASED);
        for (old, new, found) in [
            ("pub fn start", "fn start", "front::Node::start"),
            ("Option<Node>", "Option<u8>", "front::Node::start"),
            ("#[derive(Clone)]", "", "Clone"),
            ("Node(u8)", "Node(std::rc::Rc<u8>)", "Send"),
            ("port: u16", "port: u16, pub host: u8", "front::Options has exactly"),
            ("{ Leader }", "{ Leader, Follower }", "front::Role has exactly"),
            ("fn sync(&self);", "fn sync(&self); fn len(&self);", "front::Disk requires"),
        ] {
            let current = facts("", &RELEASED.replace(old, new));
            let broken = broken(&released, &current, "");
            assert!(broken.iter().any(|fact| fact.contains(found)), "{new}: {broken:?}");
        }
    }
}
