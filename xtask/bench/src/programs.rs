//! Finds the installed programs of other systems.

use std::env;
use std::path::{Path, PathBuf};

/// The first directory of the PATH or of `further` that contains all `programs`, so that they have
/// the same version.
pub(crate) fn directory_with(programs: &[&str], further: &[PathBuf]) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let directories: Vec<PathBuf> =
        env::split_paths(&path).chain(further.iter().cloned()).collect();
    first_with(programs, &directories)
}

/// The program `name` in the PATH.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    directory_with(&[name], &[]).map(|directory| directory.join(name))
}

fn first_with(programs: &[&str], directories: &[PathBuf]) -> Option<PathBuf> {
    let holds_all =
        |directory: &&PathBuf| programs.iter().all(|program| directory.join(program).is_file());
    directories.iter().find(holds_all).cloned()
}

/// The path `inner` in each subdirectory of `directory` with a number as its name, the highest
/// first.
pub(crate) fn by_version(directory: &Path, inner: &str) -> Vec<PathBuf> {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    let mut versions: Vec<(u32, PathBuf)> = entries
        .filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry.path())))
        .collect();
    versions.sort();
    versions.into_iter().rev().map(|(_, path)| path.join(inner)).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn programs_of_one_version_are_found_together() {
        let root = tempfile::tempdir().expect("a directory");
        for (version, program) in [("9", "a"), ("9", "b"), ("15", "a"), ("15", "b"), ("16", "a")] {
            let directory = root.path().join(version).join("bin");
            fs::create_dir_all(&directory).expect("a directory");
            fs::write(directory.join(program), "").expect("a file");
        }
        let directories = by_version(root.path(), "bin");
        assert_eq!(directories.len(), 3);
        let found = |programs: &[&str]| first_with(programs, &directories);
        assert_eq!(found(&["a"]), Some(root.path().join("16/bin")));
        assert_eq!(found(&["a", "b"]), Some(root.path().join("15/bin")));
        assert_eq!(found(&["a", "c"]), None);
    }
}
