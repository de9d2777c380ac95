//! `cargo xtask tidy`: checks the architecture rules.

mod hidden_items;
mod imports;
mod layers;
mod shipped_features;
mod surface;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use xtask::{root, say};

/// The protocol crates. They must not depend on each other.
const PROTOCOLS: &[&str] =
    &["membership", "election", "replication", "kv", "failover", "health", "multi-master"];

/// Crates without input and output: no runtime, socket, file or clock.
const SANS_IO: &[&str] = &[
    "quorate-core",
    "quorate-wire",
    "quorate-membership",
    "quorate-multi-master",
    "quorate-election",
    "quorate-raft",
    "quorate-replication",
    "quorate-kv",
    "quorate-failover",
    "quorate-health",
    "quorate-lin",
    "quorate-machine",
    "quorate-status",
];

/// The optional driver in such a crate.
const DRIVER: &str = "src/running";

/// The simulations in `tests` that check quorate itself. They follow the same rules as the crates.
const PROOFS: &[&str] = &["sim-cluster", "sim-deployment", "sim-gossip", "sim-models"];

/// The longest source file, in lines.
const LINES_MAX: usize = 800;

pub(crate) fn run() -> ExitCode {
    let mut broken = Vec::new();
    let mut crates = crates();
    if crates.is_empty() {
        broken.push(format!("{} has no crates: build xtask-rules again", root().display()));
    }
    default_members(&crates, &mut broken);
    crates.extend(PROOFS.iter().map(|name| root().join("tests").join(name)));
    for folder in &crates {
        manifest(folder, &mut broken);
        sources(folder, &mut broken);
        drivers(folder, &mut broken);
        invariants(folder, &mut broken);
        broken.extend(hidden_items::violations(&folder.join("src")));
        broken.extend(imports::violations(&folder.join("src")));
    }
    picture(&crates, &mut broken);
    code_map(&mut broken);
    broken.extend(surface::violations(root()));
    broken.extend(shipped_features::violations());
    broken.extend(layers::violations(&root().join("crates/quorate/src/runtime")));
    if broken.is_empty() {
        say(&format!("tidy: {} crates follow the rules", crates.len()));
        return ExitCode::SUCCESS;
    }
    for line in &broken {
        say(&format!("tidy: {line}"));
    }
    ExitCode::FAILURE
}

fn crates() -> Vec<PathBuf> {
    let mut folders: Vec<PathBuf> = fs::read_dir(root().join("crates"))
        .into_iter()
        .flatten()
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.join("Cargo.toml").is_file())
        .collect();
    folders.sort();
    folders
}

/// The crates whose tests need more than Rust.
const EXTERNAL: &[&str] =
    &["quorate-etcd", "quorate-kubernetes", "quorate-postgres", "quorate-python"];

/// `cargo test` must cover every crate except those and the simulator, whose features no program may ship with.
fn default_members(crates: &[PathBuf], broken: &mut Vec<String>) {
    let text = fs::read_to_string(root().join("Cargo.toml")).unwrap_or_default();
    let (_, members) = text.split_once("default-members").unwrap_or_default();
    let members = members.split_once(']').map_or("", |(members, _)| members);
    for name in crates.iter().map(|folder| name_of(folder)) {
        let is_there = members.contains(&format!("\"crates/{name}\""));
        if is_there == (name.starts_with("quorate-sim") || EXTERNAL.contains(&name.as_str())) {
            broken.push(format!("`default-members` in the root's Cargo.toml must list every crate except the simulator's, the adapters and the Python package: check {name}"));
        }
    }
}

fn name_of(folder: &Path) -> String {
    folder.file_name().map_or_default(|name| name.to_string_lossy().into_owned())
}

/// Checks the dependencies between crates.
fn manifest(folder: &Path, broken: &mut Vec<String>) {
    let name = name_of(folder);
    let text = fs::read_to_string(folder.join("Cargo.toml")).unwrap_or_default();
    let Ok(table) = text.parse::<toml::Table>() else {
        broken.push(format!("{name}: Cargo.toml cannot be read"));
        return;
    };
    let dependencies: Vec<(&String, bool)> = table
        .get("dependencies")
        .and_then(toml::Value::as_table)
        .into_iter()
        .flatten()
        .map(|(dependency, value)| {
            let optional = value.get("optional").and_then(toml::Value::as_bool).unwrap_or(false);
            (dependency, optional)
        })
        .collect();
    let mut forbid = |what: &str, why: &str| {
        if dependencies.iter().any(|(dependency, _)| *dependency == what) {
            broken.push(format!("{name} depends on {what}: {why}"));
        }
    };
    if name != "quorate-wire" {
        forbid("bincode", "only quorate-wire may");
    }
    let protocol = name.strip_prefix("quorate-").filter(|short| PROTOCOLS.contains(short));
    if let Some(own) = protocol {
        for other in PROTOCOLS.iter().filter(|other| **other != own) {
            forbid(&format!("quorate-{other}"), "protocol crates must be independent");
        }
        for other in ["quorate-wire", "quorate-storage"] {
            forbid(other, "protocol crates must not encode messages or write files");
        }
    }
    if name == "quorate-dist-state" {
        for other in PROTOCOLS.iter().filter(|other| **other != "kv").chain(&["wire", "storage"]) {
            forbid(&format!("quorate-{other}"), "the API must reach the cluster through a `Link`");
        }
    }
    if name == "sim-cluster" {
        forbid("quorate-dist-state", "use quorate-kv, or each change to the API rebuilds it");
    }
    if name == "quorate" {
        for other in ["axum", "hyper", "quorate-sim", "quorate-lin", "quorate-node"] {
            forbid(other, "the facade must not need HTTP or the simulator");
        }
    }
    let runtime = dependencies.iter().any(|(dependency, optional)| {
        matches!(dependency.as_str(), "tokio" | "quorate-tokio") && !optional
    });
    if runtime && SANS_IO.contains(&name.as_str()) {
        broken.push(format!("{name} depends on a runtime; make it optional, behind a feature"));
    }
    if table.get("lints").and_then(|lints| lints.get("workspace")).is_none() {
        broken.push(format!("{name} needs `[lints] workspace = true`"));
    }
    if let Some(package) = table.get("package").filter(|package| package.get("publish").is_none()) {
        published(folder, package, broken);
    }
}

/// Checks what crates.io and docs.rs need of a published crate.
fn published(folder: &Path, package: &toml::Value, broken: &mut Vec<String>) {
    let has = |file: &str| folder.join(file).is_file();
    let hosted =
        |option| ["metadata", "docs", "rs", option].iter().try_fold(package, |it, key| it.get(key));
    let needs = [
        ("a README", has("README.md") || package.get("readme").is_some()),
        ("links to both license files", has("LICENSE-MIT") && has("LICENSE-APACHE")),
        ("`repository.workspace`", package.get("repository").is_some_and(toml::Value::is_table)),
        ("`keywords`", package.get("keywords").is_some()),
        (
            "`all-features` or `features` for docs.rs",
            hosted("all-features").is_some() || hosted("features").is_some(),
        ),
    ];
    for (what, _) in needs.iter().filter(|(_, is_there)| !is_there) {
        broken.push(format!("{} is published, so it needs {what}", name_of(folder)));
    }
}

/// In the picture at the top of `docs/internals/architecture.md`, each crate must depend only on crates in lower rows.
fn picture(crates: &[PathBuf], broken: &mut Vec<String>) {
    let text =
        fs::read_to_string(root().join("docs/internals/architecture.md")).unwrap_or_default();
    let picture = text.split("```").nth(1).unwrap_or_default();
    let rows: Vec<Vec<&str>> =
        picture.lines().map(|line| line.split([' ', ':', ',']).collect()).collect();
    let row_of = |name: &str| {
        let short = name.strip_prefix("quorate-").unwrap_or(name);
        rows.iter().position(|row| row.contains(&short))
    };
    for folder in crates {
        let name = name_of(folder);
        let Some(row) = row_of(&name) else {
            broken.push(format!("the picture in docs/internals/architecture.md lacks {name}"));
            continue;
        };
        let text = fs::read_to_string(folder.join("Cargo.toml")).unwrap_or_default();
        let table = text.parse::<toml::Table>().unwrap_or_default();
        let needs = table.get("dependencies").and_then(toml::Value::as_table);
        for needed in needs.into_iter().flat_map(toml::Table::keys) {
            if needed.starts_with("quorate") && row_of(needed).is_none_or(|below| below <= row) {
                broken.push(format!(
                    "{name} needs {needed}, which is not below it in the picture in docs/internals/architecture.md"
                ));
            }
        }
    }
}

/// In the tables of `docs/internals/architecture.md`, a file and the functions after it must exist. A path begins in `crates`
/// or in the directory of the path before it.
fn code_map(broken: &mut Vec<String>) {
    let text =
        fs::read_to_string(root().join("docs/internals/architecture.md")).unwrap_or_default();
    let (_, map) = text.split_once("## Code map").unwrap_or_default();
    let mut found = 0;
    let section = map.lines().take_while(|line| !line.starts_with("## "));
    for row in section.filter(|line| line.starts_with('|')) {
        let mut file = PathBuf::new();
        let mut source = String::new();
        for name in row.split('`').skip(1).step_by(2) {
            let is_function =
                name.chars().all(|letter| letter.is_ascii_lowercase() || letter == '_');
            let is_file = name.ends_with(".rs");
            if is_file {
                file = match file.parent() {
                    Some(folder) if !name.starts_with("quorate") => folder.join(name),
                    _ => Path::new("crates").join(name),
                };
                source = fs::read_to_string(root().join(&file)).unwrap_or_default();
                found += 1;
            }
            let is_missing = is_function && !source.contains(&format!("fn {name}"));
            if is_missing || (is_file && source.is_empty()) {
                let file = file.display();
                broken.push(format!("docs/internals/architecture.md: {file} has no `{name}`"));
            }
        }
    }
    if found == 0 {
        broken.push("docs/internals/architecture.md has no code map".to_owned());
    }
}

fn rust_files(folder: &Path, found: &mut Vec<PathBuf>) {
    files_with(&["rs"], folder, found);
}

/// Adds the files at or below `path` that have one of the `extensions`.
fn files_with(extensions: &[&str], path: &Path, found: &mut Vec<PathBuf>) {
    if path.is_dir() {
        for entry in fs::read_dir(path).into_iter().flatten().flatten() {
            files_with(extensions, &entry.path(), found);
        }
    } else if extensions.iter().any(|wanted| path.extension().is_some_and(|own| own == *wanted)) {
        found.push(path.to_owned());
    }
}

/// Checks forbidden words and the length of source files.
fn sources(folder: &Path, broken: &mut Vec<String>) {
    let name = name_of(folder);
    let mut files = Vec::new();
    rust_files(&folder.join("src"), &mut files);
    rust_files(&folder.join("tests"), &mut files);
    for file in files {
        let text = fs::read_to_string(&file).unwrap_or_default();
        let place = file.strip_prefix(root()).unwrap_or(&file).display().to_string();
        let lines = text.lines().count();
        if lines > LINES_MAX {
            broken.push(format!("{place} has {lines} lines, more than {LINES_MAX}: split it"));
        }
        let in_source = file.starts_with(folder.join("src"));
        let driver = file.with_extension("").starts_with(folder.join(DRIVER));
        if in_source && !driver && SANS_IO.contains(&name.as_str()) {
            for word in ["std::net::Tcp", "std::net::Udp", "std::fs", "std::thread", "tokio::"] {
                let used = text
                    .lines()
                    .any(|line| line.contains(word) && !line.trim_start().starts_with("//"));
                if used {
                    broken.push(format!("{place} uses {word}: only a driver may"));
                }
            }
        }
        if in_source && let Some(line) = unbiased_select(&text) {
            broken.push(format!(
                "{place}:{line}: `select!` needs `biased;`, or simulated runs cannot be repeated"
            ));
        }
        // CI or the release check runs the tests that are marked as slow.
        let text = text.replace(r#"#[ignore = "slow"]"#, "");
        // Split, so that this file does not match itself.
        for word in [concat!("todo", "!("), concat!("unimplemented", "!("), concat!("#[ig", "nore")]
        {
            if text.contains(word) {
                broken.push(format!("{place} contains `{word}`: remove it"));
            }
        }
    }
}

/// The line of the first `select!` that polls its branches in a random order.
fn unbiased_select(text: &str) -> Option<usize> {
    let mut lines =
        text.lines().map(str::trim).enumerate().filter(|(_, line)| !line.starts_with("//"));
    while let Some((place, line)) = lines.next() {
        if line.ends_with("select! {") && lines.next().is_none_or(|(_, next)| next != "biased;") {
            return Some(place + 1);
        }
    }
    None
}

/// The driver in a crate without input and output must be behind a feature.
fn drivers(folder: &Path, broken: &mut Vec<String>) {
    let library = fs::read_to_string(folder.join("src/lib.rs")).unwrap_or_default();
    let declared = ["mod running;", "pub mod running;"];
    let gated = declared
        .iter()
        .any(|module| library.contains(&format!("#[cfg(feature = \"tokio\")]\n{module}")));
    let driver = folder.join(DRIVER);
    if (driver.is_dir() || driver.with_extension("rs").is_file()) && !gated {
        broken.push(format!("{}: {DRIVER} is not behind feature `tokio`", name_of(folder)));
    }
}

/// Every invariant in a crate's `lib.rs` needs a test with a name that starts with its id, or with a list of ids.
fn invariants(folder: &Path, broken: &mut Vec<String>) {
    let name = name_of(folder);
    let library = fs::read_to_string(folder.join("src/lib.rs")).unwrap_or_default();
    let stated: BTreeSet<String> = library
        .lines()
        .filter_map(|line| line.trim_start_matches(['/', '!']).trim().strip_prefix("- **"))
        .filter_map(|rest| rest.split_once("**").map(|(id, _)| id.to_lowercase()))
        .filter(|id| is_id(id))
        .collect();
    let mut files = Vec::new();
    rust_files(&folder.join("tests"), &mut files);
    rust_files(&folder.join("src"), &mut files);
    let tests: String =
        files.iter().map(|file| fs::read_to_string(file).unwrap_or_default()).collect();
    let names = tests.split("fn ").skip(1);
    let tested: BTreeSet<&str> =
        names.flat_map(|name| name.split('_').take_while(|word| is_id(word))).collect();
    for id in &stated {
        if !tested.contains(id.as_str()) {
            broken.push(format!("{name}: invariant {} needs a test `{id}_..`", id.to_uppercase()));
        }
    }
}

fn is_id(word: &str) -> bool {
    word.contains(|letter: char| letter.is_ascii_digit()) && !word.contains(' ')
}
