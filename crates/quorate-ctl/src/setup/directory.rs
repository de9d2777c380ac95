//! [`Directory`]: the cluster's files on the operator's machine.

use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::{env, fs};

use quorate_config::text_of_file;

use crate::exit::CommandError;
use crate::platform::{create_private_dir, new_file};

pub(super) const RECORD: &str = "cluster.toml";
pub(super) const OPTIONS: &str = "options.toml";
pub(super) const STEPS: &str = "steps.txt";
pub(super) const REVOKED: &str = "revoked.toml";
pub(super) const METRICS_TOKEN: &str = "metrics.token";
pub(super) const CA_CERTIFICATE: &str = "ca.pem";
pub(super) const CA_KEY: &str = "ca.key";

/// Where a machine's folder keeps the files that release 0.1.3 has installed.
pub(super) const PREVIOUS: &str = "0.1.3";

/// Where the folders of removed machines go. No machine can have this name.
const REMOVED: &str = ".removed";

/// The files beside the folders of the machines.
pub(super) const OWN_FILES: [&str; 10] = [
    RECORD,
    OPTIONS,
    STEPS,
    REVOKED,
    CA_CERTIFICATE,
    CA_KEY,
    "operator.env",
    "application.env",
    METRICS_TOKEN,
    "haproxy.cfg",
];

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
    deleted_files: Vec<String>,
    removed_folders: Vec<String>,
    /// What the operator must know about the changes.
    notes: Vec<String>,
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
        Ok(Self {
            path,
            is_new,
            changes: Vec::new(),
            deleted_files: Vec::new(),
            removed_folders: Vec::new(),
            notes: Vec::new(),
        })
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

    /// The names of the folders, in order.
    pub(super) fn folders(&self) -> Result<Vec<String>, CommandError> {
        if self.is_new {
            return Ok(Vec::new());
        }
        let entries = fs::read_dir(&self.path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries
            .map_err(|error| CommandError::Refused(format!("{}: {error}", self.path.display())))?;
        let folders = entries.into_iter().filter(|entry| entry.path().is_dir());
        let mut names: Vec<_> =
            folders.filter_map(|it| it.file_name().into_string().ok()).collect();
        names.sort();
        Ok(names)
    }

    pub(super) fn require(&self, file: &str) -> Result<String, CommandError> {
        self.read(file)?.ok_or_else(|| self.missing(file))
    }

    pub(super) fn missing(&self, file: &str) -> CommandError {
        CommandError::Refused(format!("{} is missing: put it back", self.path.join(file).display()))
    }

    /// Reads a file that people edit. An error names the file.
    pub(super) fn parse<T>(
        &self,
        file: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, CommandError> {
        let Some(text) = self.read(file)? else { return Ok(None) };
        let parsed =
            text_of_file(text.as_bytes()).map_err(str::to_owned).and_then(|text| parse(&text));
        let in_file =
            |why| CommandError::Usage(format!("{}: {why}", self.path.join(file).display()));
        parsed.map(Some).map_err(in_file)
    }

    /// Does nothing if the file is up to date.
    pub(super) fn put(&mut self, file: &str, kind: Kind, text: String) {
        if !fs::read(self.path.join(file)).is_ok_and(|bytes| bytes == text.as_bytes()) {
            self.changes.push(Change { file: file.to_owned(), kind, text });
        }
    }

    /// Deletes a file, after all others are written.
    pub(super) fn delete(&mut self, file: &str) {
        self.deleted_files.push(file.to_owned());
    }

    /// Moves the folder of a machine out of the way.
    pub(super) fn remove_folder(&mut self, machine: &str) {
        self.removed_folders.push(machine.to_owned());
    }

    pub(super) fn was_removed(&self, machine: &str) -> bool {
        self.removed_folders.iter().any(|name| name == machine)
            || self.path.join(REMOVED).join(machine).is_dir()
    }

    /// Whether a file changes whose path begins with `prefix`.
    pub(super) fn has_changed(&self, prefix: &str) -> bool {
        self.changes.iter().any(|change| change.file.starts_with(prefix))
    }

    pub(super) fn note(&mut self, text: String) {
        if !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }

    pub(super) fn notes(&self) -> &[String] {
        &self.notes
    }

    pub(super) fn write(&mut self) -> Result<(), CommandError> {
        let failed =
            |path: &Path, error| CommandError::Failed(format!("{}: {error}", path.display()));
        if self.is_new {
            // Of two commands that run at once, only one succeeds here.
            create_private_dir(&self.path).map_err(|error| failed(&self.path, error))?;
        }
        // With these files and then the record in place, the next command completes an interrupted one.
        let first = [CA_KEY, CA_CERTIFICATE, OPTIONS];
        self.changes.sort_by_key(|it| (!first.contains(&&*it.file), it.file != RECORD));
        for change in &self.changes {
            let path = self.path.join(&change.file);
            replace(&path, change).map_err(|error| failed(&path, error))?;
        }
        for file in &self.deleted_files {
            let path = self.path.join(file);
            fs::remove_file(&path).map_err(|error| failed(&path, error))?;
        }
        for name in &self.removed_folders {
            self.move_away(name).map_err(|error| failed(&self.path.join(name), error))?;
        }
        Ok(())
    }

    fn move_away(&self, name: &str) -> io::Result<()> {
        let folder = self.path.join(name);
        let removed = self.path.join(REMOVED).join(name);
        fs::create_dir_all(&removed)?;
        // An earlier machine may have had this name.
        fs::remove_dir_all(&removed)?;
        fs::rename(folder, removed)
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
