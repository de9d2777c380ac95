//! Files on Windows.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::windows::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::process::Command;

/// Opens a directory, so that it can be synced: `FlushFileBuffers` needs write access.
pub(crate) fn open_directory(path: &Path) -> io::Result<File> {
    const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
    OpenOptions::new().read(true).write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)
}

/// The same for all files, because a directory with open files can't be moved.
pub(crate) const fn file_id(_: &Metadata) -> (u64, u64) {
    (0, 0)
}

/// Removes a file. It isn't kept open, because its name could stay in the directory until it is closed.
pub(crate) fn remove_file(path: &Path) -> io::Result<Option<File>> {
    fs::remove_file(path).map(|()| None)
}

/// A new file inherits the permissions that [`make_new_files_private`] has set.
pub(crate) fn private_file() -> OpenOptions {
    OpenOptions::new()
}

/// As [`private_file`], for directories.
pub(crate) fn private_directory() -> DirBuilder {
    DirBuilder::new()
}

/// Replaces the inherited permissions of `directory` with full access for the owner, the system and the
/// administrators. The standard library has no safe call for access control lists, so this runs `icacls`.
pub(crate) fn make_new_files_private(directory: &Path) -> io::Result<()> {
    const GRANTS: [&str; 3] =
        ["*S-1-3-4:(OI)(CI)F", "*S-1-5-18:(OI)(CI)F", "*S-1-5-32-544:(OI)(CI)F"];
    let failed = |why: String| {
        io::Error::other(format!("icacls cannot make it private ({why}): use a local NTFS volume"))
    };
    let windows = std::env::var_os("SystemRoot").unwrap_or_else(|| r"C:\Windows".into());
    let mut icacls = Command::new(Path::new(&windows).join(r"System32\icacls.exe"));
    icacls.arg(std::path::absolute(directory)?).args(["/inheritance:r", "/grant:r"]).args(GRANTS);
    let output = icacls.output().map_err(|error| failed(error.to_string()))?;
    if output.status.success() {
        return Ok(());
    }
    Err(failed(format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim())))
}

/// Always fails, because the standard library doesn't report the owner of a file.
pub(crate) fn is_own_directory(_: &Path) -> io::Result<bool> {
    let text = "the owner of a temporary directory cannot be checked on Windows: set node.data_dir";
    Err(io::Error::new(ErrorKind::Unsupported, text))
}

/// The space for new files in `directory`.
pub(crate) fn available_bytes(directory: &Path) -> io::Result<u64> {
    fs4::available_space(directory)
}

/// Windows has no device numbers.
#[expect(clippy::unnecessary_wraps, reason = "one signature for all systems")]
pub(crate) const fn identity(_: &Path) -> io::Result<Option<(u64, u64)>> {
    Ok(None)
}

/// What to do if this user may not use a file, as the end of an error message.
pub(crate) fn advice(directory: &Path, _: &Path) -> String {
    format!("; `icacls \"{}\"` shows who may use the directory", directory.display())
}

/// The positional reads and writes of Unix.
pub(crate) trait FileExt {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
}

impl FileExt for File {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let mut done = 0;
        while done < buffer.len() {
            match self.seek_read(&mut buffer[done..], offset + done as u64)? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                length => done += length,
            }
        }
        Ok(())
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut done = 0;
        while done < bytes.len() {
            match self.seek_write(&bytes[done..], offset + done as u64)? {
                0 => return Err(ErrorKind::WriteZero.into()),
                length => done += length,
            }
        }
        Ok(())
    }
}

/// A process may have millions of handles, so it doesn't run out of them briefly.
pub(crate) const fn is_out_of_descriptors(_: &io::Error) -> bool {
    false
}
