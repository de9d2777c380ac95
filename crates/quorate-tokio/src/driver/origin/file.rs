//! [`OriginFile`]: stores the origin of a member's cluster in its data directory.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use quorate_core::{ClusterId, Term};

use super::rule::Admission;

/// The file `origin` of a data directory. All methods block.
#[derive(Debug)]
pub(super) struct OriginFile {
    /// `None` once the member has given up its data directory.
    directory: Mutex<Option<PathBuf>>,
}

impl OriginFile {
    pub(super) fn in_directory(directory: &Path) -> io::Result<Self> {
        Ok(Self { directory: Mutex::new(Some(std::path::absolute(directory)?)) })
    }

    /// The stored admission, without its term; `None` if there is no file.
    pub(super) fn read(directory: &Path) -> io::Result<Option<Admission>> {
        let path = directory.join(NAME);
        let text = match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            text => text?,
        };
        let mut words = text.split_whitespace();
        let Some(Ok(origin @ 1..)) = words.next().map(|word| u128::from_str_radix(word, 16)) else {
            let why = format!("{} is damaged: copy it from another member", path.display());
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        };
        let is_first_member = words.next() == Some(FIRST_MEMBER);
        Ok(Some(Admission { origin: ClusterId(origin), term: Term(0), is_first_member }))
    }

    /// Replaces the file atomically and durably.
    pub(super) fn write(&self, admission: Admission) -> io::Result<()> {
        let directory = self.directory.lock();
        let directory = directory.as_ref().ok_or(io::ErrorKind::Interrupted)?;
        let fresh = directory.join(format!("{NAME}.new"));
        let mut file = File::create(&fresh)?;
        let role = if admission.is_first_member { FIRST_MEMBER } else { "joiner" };
        writeln!(file, "{} {role}", admission.origin)?;
        file.sync_all()?;
        fs::rename(fresh, directory.join(NAME))?;
        // Windows can't open a directory as a file.
        if cfg!(unix) {
            File::open(directory)?.sync_all()?;
        }
        Ok(())
    }

    /// Waits for a write in progress, and refuses later ones.
    pub(super) fn close(&self) {
        self.directory.lock().take();
    }
}

const NAME: &str = "origin";

/// Follows the origin, so that a member that crashes before it has written its first configuration can still do so.
const FIRST_MEMBER: &str = "first-member";
