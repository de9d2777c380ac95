//! Keeps the modules of the runtime free of import cycles.

use std::fs;
use std::path::Path;

use super::rust_files;

/// The imports in `folder` that contradict the numbered list of modules in its `mod.rs`.
pub(super) fn violations(folder: &Path) -> Vec<String> {
    let list = fs::read_to_string(folder.join("mod.rs")).unwrap_or_default();
    let layers = layers(&list);
    let mut files = Vec::new();
    rust_files(folder, &mut files);
    let mut broken = Vec::new();
    if layers.is_empty() {
        broken.push(format!("{}/mod.rs lists no modules", folder.display()));
    }
    for file in files.iter().filter(|file| **file != folder.join("mod.rs")) {
        let is_in = |layer: &&str| file.with_extension("").starts_with(folder.join(layer));
        let source = fs::read_to_string(file).unwrap_or_default();
        let problem = match layers.iter().position(is_in) {
            Some(own) => layers[own + 1..]
                .iter()
                .find(|later| imports(&source, later, &list))
                .map(|later| format!("must not use `{later}`")),
            None => Some("is in no module of the list".to_owned()),
        };
        broken.extend(
            problem.map(|problem| format!("{} {problem}: see runtime/mod.rs", file.display())),
        );
    }
    broken
}

fn layers(list: &str) -> Vec<&str> {
    let items = list.lines().filter_map(|line| line.strip_prefix("//! ")?.split_once(". `"));
    items.filter_map(|(_, rest)| rest.split('`').next()).collect()
}

/// Whether `source` uses `layer`, by its path or by a name that `list` re-exports from it to the crate root.
fn imports(source: &str, layer: &str, list: &str) -> bool {
    let code: Vec<&str> =
        source.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let code = code.join("\n");
    let exported = names_after(list, &format!("pub use {layer}::"));
    let from_root = [names_after(&code, "use crate::"), names_after(&code, "use crate::runtime::")];
    [format!("::{layer}::"), format!("{{{layer}::"), format!("runtime::{layer};")]
        .iter()
        .any(|path| code.contains(path))
        || exported.iter().any(|name| has_path(&code, &format!("crate::{name}")))
        || from_root.concat().iter().any(|name| exported.contains(name))
}

fn has_path(code: &str, path: &str) -> bool {
    code.split(path).skip(1).any(|rest| !rest.starts_with(char::is_alphanumeric))
}

/// The names in the statements that begin with `prefix`, without those in longer paths.
fn names_after<'a>(code: &'a str, prefix: &str) -> Vec<&'a str> {
    let statements = code.split(prefix).skip(1).filter_map(|rest| rest.split(';').next());
    statements
        .flat_map(|names| names.split([',', '{', '}']))
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str =
        "//! 1. `inner`: state.\n//! 2. `handles`: API.\npub use handles::{Cluster, Node};";

    #[test]
    fn an_import_is_found_by_its_path_and_through_the_crate_root() {
        assert_eq!(layers(LIST), ["inner", "handles"]);
        for source in [
            "use crate::runtime::handles::Node;",
            "use crate::{Config,\n Node};",
            "use crate::runtime::Node;",
            "use super::super::handles::Node;",
            "fn f(_: crate::Node) {}",
        ] {
            assert!(imports(source, "handles", LIST), "{source}");
        }
        assert!(!imports("/// use crate::Node;\nuse crate::NodeStatus;", "handles", LIST));
    }
}
