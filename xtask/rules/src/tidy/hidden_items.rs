//! Checks that `#[doc(hidden)]` hides only deprecated items and the `internal` modules.

use std::fs;
use std::path::Path;

use super::rust_files;

/// The beginnings of the items that Rust lets us neither move nor deprecate: methods of public traits, a field, an
/// exported macro, and re-exports.
const EXCEPTIONS: &[&str] = &["fn is_vacant(", "fn under_guard(", "pub detached:"];

/// The violations in the `src` directory of a library.
pub(super) fn violations(src: &Path) -> Vec<String> {
    let mut files = Vec::new();
    rust_files(src, &mut files);
    let mut broken = Vec::new();
    for file in files {
        let module = file.strip_prefix(src).unwrap_or(&file).with_extension("");
        if module.iter().any(|part| part == "deprecated") {
            continue;
        }
        for item in wrongly_hidden(&fs::read_to_string(&file).unwrap_or_default()) {
            broken.push(format!(
                "{} hides `{item}`: document it, deprecate it, or export it only from `internal`",
                file.display()
            ));
        }
    }
    broken
}

fn wrongly_hidden(source: &str) -> impl Iterator<Item = &str> {
    let hidden = source.split("#[doc(hidden)]\n").skip(1);
    hidden.filter_map(|rest| {
        let mut lines = rest.lines().map(str::trim);
        let item = lines.find(|line| line.starts_with("#[deprecated") || !line.starts_with('#'))?;
        let is_allowed = item.starts_with("#[deprecated")
            || EXCEPTIONS.iter().any(|start| item.starts_with(start));
        (!is_allowed).then_some(item)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_item_is_reported_unless_it_is_deprecated() {
        let source =
            "#[doc(hidden)]\n#[must_use]\nfn wire();\n#[doc(hidden)]\n#[deprecated]\nfn old();\n";
        assert_eq!(Vec::from_iter(wrongly_hidden(source)), ["fn wire();"]);
    }
}
