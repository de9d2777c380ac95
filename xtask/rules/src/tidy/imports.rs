//! Checks that modules import items from where they are defined, and that no two folders import each other.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::rust_files;

/// A path from the root of a crate, such as `["store", "keys", "Keys"]`.
type ItemPath = Vec<String>;

/// The violations in the `src` directory of a library.
pub(super) fn violations(src: &Path) -> Vec<String> {
    let library = fs::read_to_string(src.join("lib.rs")).unwrap_or_default();
    let reexported = reexported_names(&library);
    let mut files = Vec::new();
    rust_files(src, &mut files);
    files.sort();

    let mut broken = Vec::new();
    // For each pair of sibling folders, a file in the first that imports from the second.
    let mut importers = BTreeMap::new();
    for file in &files {
        let module = module_of(file.strip_prefix(src).unwrap_or(file));
        if module == ["lib"] {
            continue;
        }
        let source = fs::read_to_string(file).unwrap_or_default();
        for path in imports(&source, &module) {
            if let [name] = &path[..]
                && reexported.contains(name)
                && !is_module(src, name)
            {
                let file = file.display();
                broken.push(format!("{file} imports `{name}` through the crate's root: name the module that defines it"));
            }
            let shared = module.iter().zip(&path).take_while(|(own, other)| own == other).count();
            let Some(own) = module.get(..=shared) else { continue };
            let Some(other) = path.get(..=shared) else { continue };
            let own = own.join("/");
            let other = other.join("/");
            if src.join(&own).is_dir() && src.join(&other).is_dir() {
                importers.entry((own, other)).or_insert(file);
            }
        }
    }
    for ((own, other), file) in &importers {
        if own < other
            && let Some(back) = importers.get(&(other.clone(), own.clone()))
        {
            broken.push(format!(
                "the folders `{own}` and `{other}` import each other: see {} and {}",
                file.display(),
                back.display()
            ));
        }
    }
    broken
}

fn is_module(src: &Path, name: &str) -> bool {
    src.join(name).is_dir() || src.join(format!("{name}.rs")).is_file()
}

fn module_of(file: &Path) -> ItemPath {
    let file = file.with_extension("");
    let parts = file.iter().map(|part| part.to_string_lossy().into_owned());
    parts.filter(|part| part != "mod").collect()
}

fn reexported_names(library: &str) -> Vec<String> {
    let statements = library.split("\npub use ").skip(1).filter_map(|rest| rest.split_once(';'));
    statements.flat_map(|(tree, _)| flatten(tree)).filter_map(|mut path| path.pop()).collect()
}

/// What the `use` statements at the top level of `module` import from its own crate.
fn imports(source: &str, module: &[String]) -> Vec<ItemPath> {
    let statements = source.split("\nuse ").skip(1).filter_map(|rest| rest.split_once(';'));
    let mut imports = Vec::new();
    for path in statements.flat_map(|(tree, _)| flatten(tree)) {
        let levels_up = path.iter().take_while(|part| *part == "super").count();
        if path[0] == "crate" {
            imports.push(path[1..].to_vec());
        } else if levels_up > 0 {
            let parent = &module[..module.len().saturating_sub(levels_up)];
            imports.push([parent, &path[levels_up..]].concat());
        }
    }
    imports
}

/// Turns a tree such as `a::{b, c::{d as e}}` into the paths `a::b` and `a::c::d`.
fn flatten(tree: &str) -> Vec<ItemPath> {
    let mut paths = Vec::new();
    let mut prefixes: Vec<&str> = Vec::new();
    for piece in tree.split_inclusive([',', '{', '}']) {
        let text =
            piece.trim_end_matches([',', '{', '}']).split_whitespace().next().unwrap_or_default();
        if piece.ends_with('{') {
            prefixes.push(text);
            continue;
        }
        if !text.is_empty() {
            let path = prefixes.concat() + text;
            paths.push(path.split("::").map(str::to_owned).collect());
        }
        if piece.ends_with('}') {
            prefixes.pop();
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(files: &[(&str, &str)]) -> Vec<String> {
        let src = tempfile::tempdir().unwrap();
        for (name, code) in files {
            let file = src.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, format!("//! A module.\n{code}\n")).unwrap();
        }
        let prefix = format!("{}/", src.path().display());
        violations(src.path()).iter().map(|line| line.replace(&prefix, "")).collect()
    }

    #[test]
    fn an_import_through_the_root_is_reported() {
        let library = ("lib.rs", "pub use keys::{Key, Keys};\npub type State = u8;");
        for import in ["use crate::Keys;", "use crate::{State,\n Keys as _};", "use super::Keys;"] {
            assert_eq!(
                check(&[library, ("locks.rs", import)]),
                [
                    "locks.rs imports `Keys` through the crate's root: name the module that defines it"
                ]
            );
        }
        assert_eq!(check(&[library, ("locks.rs", "use crate::{State, keys::Keys};")]), [""; 0]);
    }

    #[test]
    fn folders_that_import_each_other_are_reported() {
        let store = ("a/store/keys.rs", "use crate::a::{protocol::{op::Op}, other};");
        assert_eq!(check(&[store, ("a/protocol/op.rs", "use super::reply::Reply;")]), [""; 0]);
        assert_eq!(
            check(&[store, ("a/protocol/mod.rs", "use super::store::keys::Keys;")]),
            [
                "the folders `a/protocol` and `a/store` import each other: see a/protocol/mod.rs and a/store/keys.rs"
            ]
        );
    }
}
