//! Finds the installed programs of other systems.

use std::env;
use std::path::PathBuf;

/// The program `name` in the PATH.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH")?;
    env::split_paths(&path).map(|directory| directory.join(name)).find(|file| file.is_file())
}
