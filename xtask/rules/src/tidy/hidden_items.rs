//! Checks that `#[doc(hidden)]` hides only the `internal` modules, and that nothing is deprecated.

use std::fs;
use std::path::Path;

use super::rust_files;

/// The beginnings of the items that can't move to such a module: methods of public traits, and a field.
const EXCEPTIONS: &[&str] = &["fn is_vacant(", "fn under_guard(", "pub detached:"];

/// The violations in the `src` directory of a library.
pub(super) fn violations(src: &Path) -> Vec<String> {
    let mut files = Vec::new();
    rust_files(src, &mut files);
    let mut broken = Vec::new();
    for file in files {
        let source = fs::read_to_string(&file).unwrap_or_default();
        let file = file.display();
        if has_deprecated_item(&source) {
            broken.push(format!(
                "{file} has a deprecated item: delete it, and give the upgrade step in CHANGELOG.md"
            ));
        }
        for item in wrongly_hidden(&source) {
            broken.push(format!(
                "{file} hides `{item}`: document it, or export it only from `internal`"
            ));
        }
    }
    broken
}

fn has_deprecated_item(source: &str) -> bool {
    source.contains("#[deprecated") || source.contains("#![deprecated")
}

fn wrongly_hidden(source: &str) -> impl Iterator<Item = &str> {
    let hidden = source.split("#[doc(hidden)]\n").skip(1);
    let items =
        hidden.filter_map(|rest| rest.lines().map(str::trim).find(|line| !line.starts_with('#')));
    items.filter(|item| !EXCEPTIONS.iter().any(|start| item.starts_with(start)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_and_deprecated_items_are_reported() {
        let source = "#[doc(hidden)]\n#[must_use]\nfn wire();\n#[doc(hidden)]\nfn is_vacant();\n";
        assert_eq!(Vec::from_iter(wrongly_hidden(source)), ["fn wire();"]);
        assert!(!has_deprecated_item(source));
        assert!(has_deprecated_item("#[deprecated = \"use new\"]\nfn old();\n"));
    }
}
