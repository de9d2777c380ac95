//! `quoratectl kv export`: prints keys as JSON lines.

use std::io::{self, BufWriter, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;

use clap::Args;
use indicatif::ProgressBar;
use quorate::state::Bytes;
use quorate_kv::internal::{PortableKey, portable_keys};
use quorate_offline::internal::store_in;

use super::export_format::{INCOMPLETE, Row, now_ms};
use super::many_keys::{Direction, ManyKeys, Page};
use crate::backup_file::read_backup;
use crate::exit::CommandError;
use crate::online::Api;
use crate::output::print_line;
use crate::{platform, progress};

/// Prints the keys that begin with a prefix as JSON lines, with their values and deadlines
///
/// Keys that end with a session, such as registrations, are left out. The export of a running cluster has each key that
/// exists throughout, and that of a backup shows one moment.
///
///   quoratectl kv export order/ >orders.jsonl
///   quoratectl kv export order/ --from quorate.backup | quoratectl kv import --if-absent
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Export {
    #[arg(default_value = "")]
    prefix: String,
    /// Read this backup instead of the cluster, or standard input for `-`; needs memory for the whole state
    #[arg(long, value_name = "BACKUP")]
    from: Option<PathBuf>,
}

impl Export {
    pub(super) fn run(&self, api: &Api) -> Result<(), CommandError> {
        let exported = match &self.from {
            Some(file) => self.of_backup(file),
            None => ManyKeys::connect(api).and_then(|keys| self.of_cluster(&keys)),
        };
        exported.inspect_err(|_| print_line(INCOMPLETE))
    }

    fn of_backup(&self, file: &Path) -> Result<(), CommandError> {
        let backup = read_backup(file, "kv export --from -").map_err(CommandError::Usage)?;
        let store = store_in(&backup)?;
        let row = |PortableKey { key, item, expires_ms }| {
            Ok(Row { key: key.into(), value: item.value.into(), expires_ms })
        };
        print(portable_keys(&store, Bytes::from(self.prefix.clone()), now_ms()).map(row))
    }

    /// One thread reads the next page while this one prints the last.
    fn of_cluster(&self, keys: &ManyKeys) -> Result<(), CommandError> {
        let (sender, pages) = mpsc::sync_channel(1);
        thread::scope(|scope| {
            scope.spawn(move || self.pages(keys).try_for_each(|page| sender.send(page)).is_ok());
            print(pages.into_iter().flat_map(rows_of))
        })
    }

    fn pages(&self, keys: &ManyKeys) -> impl Iterator<Item = Result<Page, CommandError>> {
        let read = move |after: Option<&[u8]>| {
            keys.page(self.prefix.as_bytes(), after, Direction::Forward)
        };
        std::iter::successors(Some(read(None)), move |page| {
            let page = page.as_ref().ok().filter(|page| page.more)?;
            Some(read(Some(&page.items.last()?.row.key)))
        })
    }
}

fn rows_of(page: Result<Page, CommandError>) -> Vec<Result<Row, CommandError>> {
    match page {
        Ok(page) => {
            page.items.into_iter().filter(|it| !it.has_session).map(|it| Ok(it.row)).collect()
        }
        Err(error) => {
            vec![Err(CommandError::Failed(format!("the export is incomplete: {}", error.text())))]
        }
    }
}

fn print(rows: impl Iterator<Item = Result<Row, CommandError>>) -> Result<(), CommandError> {
    // The next program of a pipe may print to the same terminal.
    let bar = if platform::prints_to_file() {
        progress::keys("exporting")
    } else {
        ProgressBar::hidden()
    };
    let mut output = BufWriter::with_capacity(256 << 10, io::stdout().lock());
    for row in rows {
        if let Err(error) = writeln!(output, "{}", row?.to_line()) {
            return unprinted(&error);
        }
        bar.inc(1);
    }
    output.flush().or_else(|error| unprinted(&error))
}

fn unprinted(error: &io::Error) -> Result<(), CommandError> {
    // A reader such as `head` closes the pipe when it has seen enough.
    if error.kind() == ErrorKind::BrokenPipe {
        return Ok(());
    }
    Err(CommandError::Failed(format!("the export is incomplete: standard output: {error}")))
}
