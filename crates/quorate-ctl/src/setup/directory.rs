//! [`Directory`]: the cluster's files on the operator's machine.

use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::{env, fs};

use super::names::Name;
use crate::exit::CommandError;
use crate::platform::{create_private_dir, new_file};

pub(super) const RECORD: &str = "cluster.toml";
pub(super) const CA_CERTIFICATE: &str = "ca.pem";
pub(super) const CA_KEY: &str = "ca.key";

/// The files beside the folders of the machines.
pub(super) const OWN_FILES: [&str; 6] =
    [RECORD, CA_CERTIFICATE, CA_KEY, "operator.env", "application.env", "haproxy.cfg"];

#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    Secret,
    Public,
    Script,
}

/// Collects changes until [`write`](Self::write).
pub(super) struct Directory {
    path: PathBuf,
    is_new: bool,
    changes: Vec<Change>,
}

struct Change {
    file: String,
    kind: Kind,
    text: String,
}

impl Directory {
    pub(super) fn open(path: PathBuf) -> Result<Self, CommandError> {
        let is_new = !path.exists();
        if is_new && env::current_dir().is_ok_and(|here| here.ends_with(&path)) {
            let text =
                format!("you are inside {}: run this in the directory above", path.display());
            return Err(CommandError::Refused(text));
        }
        if !is_new && matches!(path.join(RECORD).try_exists(), Ok(false)) {
            return Err(CommandError::Refused(format!(
                "{} exists, but has no {RECORD}: put that file back, or move the directory away for a new cluster",
                path.display()
            )));
        }
        Ok(Self { path, is_new, changes: Vec::new() })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) const fn is_new(&self) -> bool {
        self.is_new
    }

    /// The text of a file, as it will be after the changes.
    pub(super) fn read(&self, file: &str) -> Result<Option<String>, CommandError> {
        if let Some(change) = self.changes.iter().find(|change| change.file == file) {
            return Ok(Some(change.text.clone()));
        }
        let path = self.path.join(file);
        match fs::read_to_string(&path) {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(CommandError::Refused(format!("{}: {error}", path.display()))),
        }
    }

    pub(super) fn require(&self, file: &str) -> Result<String, CommandError> {
        let missing = || format!("{} is missing: put it back", self.path.join(file).display());
        self.read(file)?.ok_or_else(|| CommandError::Refused(missing()))
    }

    /// Does nothing if the file is up to date.
    pub(super) fn put(&mut self, file: &str, kind: Kind, text: String) {
        if !fs::read(self.path.join(file)).is_ok_and(|bytes| bytes == text.as_bytes()) {
            self.changes.push(Change { file: file.to_owned(), kind, text });
        }
    }

    pub(super) fn has_changes_in(&self, folder: &Name) -> bool {
        self.changes.iter().any(|change| change.file.starts_with(&format!("{folder}/")))
    }

    pub(super) fn write(&mut self) -> Result<(), CommandError> {
        let failed =
            |path: &Path, error| CommandError::Failed(format!("{}: {error}", path.display()));
        if self.is_new {
            // Of two commands that run at once, only one succeeds here.
            create_private_dir(&self.path).map_err(|error| failed(&self.path, error))?;
        }
        // With the CA and the record in place, the next command completes an interrupted one.
        self.changes
            .sort_by_key(|it| (![CA_KEY, CA_CERTIFICATE].contains(&&*it.file), it.file != RECORD));
        for change in &self.changes {
            let path = self.path.join(&change.file);
            replace(&path, change).map_err(|error| failed(&path, error))?;
        }
        Ok(())
    }
}

/// Replaces a file atomically.
fn replace(path: &Path, change: &Change) -> io::Result<()> {
    let folder = path.parent().unwrap_or(path);
    if !folder.is_dir() {
        create_private_dir(folder)?;
    }
    let mode = match change.kind {
        Kind::Secret => 0o600,
        Kind::Public => 0o644,
        Kind::Script => 0o755,
    };
    let draft = folder.join(".draft");
    // Only a killed command leaves a draft.
    let _ = fs::remove_file(&draft);
    let mut file = new_file(&draft, mode)?;
    file.write_all(change.text.as_bytes())?;
    file.sync_all()?;
    fs::rename(draft, path)
}
