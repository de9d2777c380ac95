//! Reads the file of a backup.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use quorate::offline::Backup;

/// Reads and checks a whole backup. `piped` is the command to suggest for a compressed one.
pub(crate) fn read_backup(file: &Path, piped: &str) -> Result<Backup, String> {
    let wrong = |error: String| format!("{}: {error}", file.display());
    let mut input = open(file).map_err(|error| wrong(error.to_string()))?;
    let start = input.fill_buf().map_err(|error| wrong(error.to_string()))?;
    if start.is_empty() {
        return Err(wrong("it is empty, so the backup has failed".to_owned()));
    }
    if start.starts_with(GZIP) {
        return Err(wrong(format!("it is compressed: use `gunzip <FILE | quoratectl {piped}`")));
    }
    Backup::read_from(input).map_err(|error| wrong(error.to_string()))
}

/// The magic number of `gzip` files.
const GZIP: &[u8] = &[0x1f, 0x8b];

fn open(file: &Path) -> io::Result<Box<dyn BufRead>> {
    if file.as_os_str() == "-" {
        return Ok(Box::new(io::stdin().lock()));
    }
    Ok(Box::new(BufReader::new(File::open(file)?)))
}
