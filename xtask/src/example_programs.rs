//! Compiles the example programs of the manual as their readers would, in a workspace of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use xtask::{root, say};

use crate::cargo::{is_library, succeeds, target};
use crate::workspaces::{cargo_in, write_workspace};

/// The documentation of the libraries that have features. The example programs enable the features.
const DOCUMENT_FEATURES: &[&str] = &[
    "doc",
    "--quiet",
    "--no-deps",
    "-p=quorate",
    "-p=quorate-election",
    "-p=quorate-membership",
    "-p=quorate-raft",
    "-p=quorate-replication",
    "-p=quorate-sim",
];

/// The pages that need the feature `tokio` of their library. In a check of all programs, another program
/// may enable the feature that a page lacks.
const PAGES_WITH_FEATURES: &[&str] = &[
    "check",
    "--quiet",
    "-p=page-of-quorate-election",
    "-p=page-of-quorate-failover",
    "-p=page-of-quorate-health",
    "-p=page-of-quorate-membership",
    "-p=page-of-quorate-multi-master",
    "-p=page-of-quorate-raft",
    "-p=page-of-quorate-replication",
];

/// The crates that users reach only through others. Their front pages need no example program.
const INTERNAL: &[&str] = &["quorate-machine", "quorate-sim-engine", "quorate-supervisor"];

/// Whether the programs in the README, the tutorial, the pages on other stores, each library's page and `examples/`
/// compile with the dependencies that they state. They are copied to a separate workspace in `target/outside`.
pub(crate) fn check() -> bool {
    let directory = target().join("outside");
    if let Err(error) = copy_programs(&directory) {
        say(&format!("cannot copy the example programs to {}: {error}", directory.display()));
        return false;
    }
    in_copy(&["check", "--quiet", "--workspace", "--all-targets"]) && in_copy(PAGES_WITH_FEATURES)
}

/// Documents libraries with the features that the programs enable. It needs the copies that [`check`] makes.
pub(crate) fn document_their_libraries() -> bool {
    in_copy(DOCUMENT_FEATURES)
}

/// Calls cargo in the workspace of the copied programs.
fn in_copy(call: &[&str]) -> bool {
    succeeds(cargo_in(&target().join("outside"), &target()).args(call))
}

fn copy_programs(directory: &Path) -> io::Result<()> {
    let readme = fs::read_to_string(root().join("README.md"))?;
    let mut names = vec!["readme".to_owned()];
    copy(directory, "readme", &readme, &program(&readme, "readme")?)?;
    names.extend(copy_tutorial(root(), directory)?);
    for (name, page) in PAGES_ON_STORES {
        copy_examples_of_page(directory, name, page)?;
        names.push((*name).to_owned());
    }
    for entry in fs::read_dir(root().join("crates"))? {
        let path = entry?.path();
        let library = path.file_name().unwrap_or_default().to_string_lossy();
        if !is_library(&path) {
            continue;
        }
        let source = fs::read_to_string(path.join("src/lib.rs"))?;
        let page = head(&source);
        if INTERNAL.contains(&&*library) && blocks(&page).all(|(kind, _)| kind != "toml") {
            continue;
        }
        let name = format!("page-of-{library}");
        copy(directory, &name, &page, &program(&page, &name)?)?;
        names.push(name);
    }
    let examples = |package: &str| fs::read_dir(root().join(package).join("examples"));
    for entry in examples("examples")?.chain(examples("examples/simulator")?) {
        let path = entry?.path();
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let program = fs::read_to_string(&path)?;
        copy(directory, &name, &head(&program), &program)?;
        names.push(name);
    }
    write_workspace(directory, &names, "")
}

pub(crate) const TUTORIAL: &str = "docs/tutorial.md";

/// Creates a package for each state of the tutorial's project in the checkout `source`, and returns their names. A Rust
/// block is the file that its first line names. A `diff` block replaces the removed lines of such a file with the added ones.
pub(crate) fn copy_tutorial(source: &Path, directory: &Path) -> io::Result<Vec<String>> {
    let text = fs::read_to_string(source.join(TUTORIAL))?;
    let mut files = BTreeMap::new();
    let mut names = Vec::new();
    for (kind, block) in blocks(&text).filter(|(kind, _)| ["rust", "diff"].contains(kind)) {
        let (first, code) = block.split_once('\n').unwrap_or_default();
        let path = first.rsplit(' ').next().unwrap_or_default();
        let file: &mut String = files.entry(path).or_default();
        let side = |sign| {
            code.lines().filter_map(|line| line.strip_prefix(sign)).collect::<Vec<_>>().join("\n")
        };
        *file = match kind {
            "rust" => code.to_owned(),
            _ if file.contains(&side('-')) => file.replacen(&side('-'), &side('+'), 1),
            _ => return Err(missing("the tutorial", "the lines that a later diff removes")),
        };
        let Some(main) = files.get("src/main.rs") else { continue };
        let name = format!("tutorial-{}", names.len() + 1);
        let package = directory.join(&name);
        copy(directory, &name, &text, main)?;
        let manifest = fs::read_to_string(package.join("Cargo.toml"))?;
        fs::write(package.join("Cargo.toml"), manifest + "\n[lib]\nname = \"shop\"\n")?;
        fs::create_dir_all(package.join("tests"))?;
        for (path, code) in &files {
            fs::write(package.join(path), code)?;
        }
        names.push(name);
    }
    Ok(names)
}

/// The name of a package, and its page. As doctests, these examples would add other clients to the project's
/// dependencies.
const PAGES_ON_STORES: &[(&str, &str)] = &[
    ("postgres-guide", "docs/guides/postgres.md"),
    ("postgres-readme", "crates/quorate-postgres/README.md"),
    ("kubernetes-guide", "docs/guides/etcd-and-kubernetes.md"),
];

/// Creates a package with a module for each example of `page`.
fn copy_examples_of_page(directory: &Path, name: &str, page: &str) -> io::Result<()> {
    let text = fs::read_to_string(root().join(page))?;
    let mut program = "#![allow(dead_code)]\nfn main() {}\n".to_owned();
    let mut dependencies = BTreeSet::new();
    for (index, (kind, block)) in blocks(&text).enumerate() {
        match kind {
            "rust" => program.push_str(&format!("mod example_{index} {{\n{block}\n}}\n")),
            "toml" => dependencies.extend(block.lines().filter(|line| line.contains(" = "))),
            _ => {}
        }
    }
    let dependencies = Vec::from_iter(dependencies).join("\n");
    copy(directory, name, &format!("\n```toml\n[dependencies]\n{dependencies}\n```"), &program)
}

/// Creates a package from `program` with the dependencies in `text`.
pub(crate) fn copy(directory: &Path, name: &str, text: &str, program: &str) -> io::Result<()> {
    let dependencies = blocks(text).find(|(kind, _)| *kind == "toml");
    let (_, dependencies) = dependencies.ok_or_else(|| missing(name, "its dependencies"))?;
    let dependencies = from_this_checkout(dependencies);
    let package = directory.join(name);
    fs::create_dir_all(package.join("src"))?;
    let manifest = format!("[package]\nname = \"{name}\"\nedition = \"2024\"\n\n{dependencies}");
    fs::write(package.join("Cargo.toml"), manifest)?;
    fs::write(package.join("src/main.rs"), program)
}

/// Replaces each git dependency on quorate with the path of its crate.
fn from_this_checkout(dependencies: &str) -> String {
    let mut replaced = String::new();
    for line in dependencies.lines() {
        let name = line.split(' ').next().unwrap_or_default();
        let path = format!("path = {:?}", root().join("crates").join(name));
        replaced += &line.replace("git = \"REPOSITORY\"", &path);
        replaced.push('\n');
    }
    replaced
}

/// The documentation at the top of a source file.
pub(crate) fn head(source: &str) -> String {
    let lines = source.lines().map_while(|line| line.strip_prefix("//!"));
    lines.flat_map(|line| [line.strip_prefix(' ').unwrap_or(line), "\n"]).collect()
}

/// The first Rust program after the dependencies in `text`, as a reader copies it: without the lines
/// that rustdoc hides.
fn program(text: &str, name: &str) -> io::Result<String> {
    let is_rust = |kind: &str| kind.split(',').all(|it| ["", "rust", "no_run"].contains(&it));
    let program = blocks(text).skip_while(|(kind, _)| *kind != "toml").find(|it| is_rust(it.0));
    let (_, program) =
        program.ok_or_else(|| missing(name, "its dependencies, followed by a program"))?;
    let shown = program.lines().filter(|line| *line != "#" && !line.starts_with("# "));
    Ok(shown.flat_map(|line| [line, "\n"]).collect())
}

/// The code blocks in `text`: the words after the opening quotes, and the code.
pub(crate) fn blocks(text: &str) -> impl Iterator<Item = (&str, &str)> {
    numbered_blocks(text).into_iter().map(|(_, kind, code)| (kind, code))
}

/// Like [`blocks`], after the number of the line with the opening quotes.
pub(crate) fn numbered_blocks(text: &str) -> Vec<(usize, &str, &str)> {
    let mut blocks = Vec::new();
    let mut line = 1;
    for (index, piece) in text.split("\n```").enumerate() {
        let is_code = index % 2 == 1;
        if is_code && let Some((kind, code)) = piece.split_once('\n') {
            blocks.push((line, kind, code));
        }
        line += piece.split('\n').count();
    }
    blocks
}

fn missing(name: &str, what: &str) -> io::Error {
    io::Error::other(format!("{name} has no code block with {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_has_the_number_of_its_opening_line() {
        let page = "# Title\n\n```sh\nls\npwd\n```\n\nText\n```rust,no_run\nfn main() {}\n```\n";
        let expected = [(3, "sh", "ls\npwd"), (9, "rust,no_run", "fn main() {}")];
        assert_eq!(numbered_blocks(page), expected);
    }
}
