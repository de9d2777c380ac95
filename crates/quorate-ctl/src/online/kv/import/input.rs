//! [`Input`]: the lines of an export, which can be read more than once.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Read, Seek as _};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;

use crate::exit::CommandError;
use crate::online::kv::export_format::Row;
use crate::progress;

pub(super) struct Input {
    name: String,
    file: File,
}

/// A row, with the number of its line.
pub(super) struct Line {
    pub(super) number: u64,
    pub(super) row: Row,
}

/// Enough for the largest key and value, even if each byte is escaped.
const LINE_BYTES_MAX: u64 = 8 << 20;

impl Input {
    pub(super) fn open(path: &Path) -> Result<Self, CommandError> {
        let is_stdin = path.as_os_str() == "-";
        if is_stdin && io::stdin().is_terminal() {
            return Err(CommandError::Usage(
                "name a file, or pipe an export into this command".to_owned(),
            ));
        }
        let name = if is_stdin { "standard input".to_owned() } else { path.display().to_string() };
        let file = if is_stdin { keep(io::stdin().lock()) } else { open(path) };
        let file = file.map_err(|error| CommandError::Usage(format!("{name}: {error}")))?;
        Ok(Self { name, file })
    }

    /// Fails unless all lines are valid. Returns the number of keys.
    pub(super) fn check(&mut self) -> Result<u64, CommandError> {
        let bar = progress::keys("checking");
        let count = |_| {
            bar.inc(1);
            true
        };
        let refused = |error: CommandError| {
            CommandError::Refused(format!("nothing was written: {}", error.text()))
        };
        self.read(count).map_err(refused)?;
        Ok(bar.position())
    }

    /// Visits the lines from the beginning, for as long as `visit` returns `true`.
    pub(super) fn read(&mut self, mut visit: impl FnMut(Line) -> bool) -> Result<(), CommandError> {
        let unreadable = |error| CommandError::Failed(format!("{}: {error}", self.name));
        self.file.rewind().map_err(unreadable)?;
        // Editors add a byte order mark, and PowerShell saves UTF-16.
        let text =
            DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(&self.file);
        let mut text = BufReader::with_capacity(256 << 10, text);
        let mut line = Vec::new();
        for number in 1.. {
            line.clear();
            let length = text
                .by_ref()
                .take(LINE_BYTES_MAX)
                .read_until(b'\n', &mut line)
                .map_err(unreadable)?;
            let parsed = match line.trim_ascii_end() {
                _ if length == 0 => break,
                _ if length as u64 == LINE_BYTES_MAX => {
                    Err("it is too long for a key and its value".to_owned())
                }
                [] => continue,
                line => Row::parse(line),
            };
            let invalid =
                |why| CommandError::Failed(format!("{}, line {number}: {why}", self.name));
            if !visit(Line { number, row: parsed.map_err(invalid)? }) {
                break;
            }
        }
        Ok(())
    }
}

fn open(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    let kind = file.metadata()?.file_type();
    // A pipe with a name, as in `<(gunzip ..)`, can be read only once.
    if kind.is_file() || kind.is_dir() { Ok(file) } else { keep(file) }
}

/// Copies `input` to a file that only this process can open, and that vanishes with it.
fn keep(mut input: impl Read) -> io::Result<File> {
    let copy =
        tempfile::tempfile().and_then(|mut file| io::copy(&mut input, &mut file).map(|_| file));
    let unkept = |error| {
        let directory = std::env::temp_dir();
        io::Error::other(format!("cannot copy it to {} (TMPDIR): {error}", directory.display()))
    };
    copy.map_err(unkept)
}
