//! What `quoratectl` prints: tables for people, JSON for programs.

use std::io::{self, ErrorKind, Write as _};
use std::sync::OnceLock;

use clap::{Args, ValueEnum};
pub(crate) use quorate_core::internal::printable;
use serde_json::Value;
use textwrap::core::display_width;
use textwrap::{Options, WordSplitter, fill};

use crate::exit::CommandError;

/// The option `-o`.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct Output {
    /// The output format
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value = "table", global = true)]
    output: Form,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Form {
    /// Human-readable text
    #[default]
    Table,
    /// JSON
    Json,
}

impl Output {
    pub(crate) fn is_json(self) -> bool {
        self.output == Form::Json
    }

    /// Prints `answer` if the user wants JSON. Returns whether it did.
    pub(crate) fn print_json(self, answer: &Value) -> bool {
        if self.is_json() {
            print_line(&format!("{answer:#}"));
        }
        self.is_json()
    }
}

/// The first error of standard output.
static WRITE_ERROR: OnceLock<io::Error> = OnceLock::new();

/// Prints a line. An error doesn't interrupt the command; [`check_printed`] reports it afterwards.
pub(crate) fn print_line(text: &str) {
    let written = writeln!(io::stdout().lock(), "{text}");
    if let Err(error) = written {
        WRITE_ERROR.get_or_init(|| error);
    }
}

/// Like [`print_line`], without a newline.
pub(crate) fn print_bytes(bytes: &[u8]) {
    let mut stdout = io::stdout().lock();
    if let Err(error) = stdout.write_all(bytes).and_then(|()| stdout.flush()) {
        WRITE_ERROR.get_or_init(|| error);
    }
}

/// Prints a message to standard error.
pub(crate) fn print_error(text: &str) {
    // Ignore errors, because standard error may be closed.
    let _ = writeln!(io::stderr(), "quoratectl: {}", printable_lines(text));
}

/// Asks the user, for a command that has `--yes`. `unchanged` begins the error after any other answer than yes.
pub(crate) fn confirm(question: &str, unchanged: &str) -> Result<(), CommandError> {
    // Standard output may be JSON. After an error, the answer is empty.
    let _ = write!(io::stderr(), "{question} [y/N] ");
    let mut answer = String::new();
    let _ = io::stdin().read_line(&mut answer);
    if matches!(answer.trim().to_lowercase().as_str(), "y" | "yes") {
        return Ok(());
    }
    Err(CommandError::Refused(format!("{unchanged}: answer `y`, or use --yes")))
}

/// Whether nobody reads the output any more, so that a command that watches should end.
pub(crate) fn is_output_closed() -> bool {
    WRITE_ERROR.get().is_some()
}

/// Fails if a line was lost, for example because the output goes to a full disk.
pub(crate) fn check_printed() -> Result<(), CommandError> {
    // A reader such as `head` closes the pipe when it has seen enough.
    match WRITE_ERROR.get().filter(|error| error.kind() != ErrorKind::BrokenPipe) {
        None => Ok(()),
        Some(error) => Err(CommandError::Failed(format!(
            "standard output: {error}; the command was carried out, but its output is incomplete"
        ))),
    }
}

/// Prints `text` in lines of at most 80 columns. The first line begins with `first`, the others are
/// indented as far.
pub(crate) fn print_wrapped(first: &str, text: &str) {
    let text = text.split_whitespace().map(printable).collect::<Vec<_>>().join(" ");
    let indent = " ".repeat(display_width(first));
    let options = Options::new(WIDTH).initial_indent(first).subsequent_indent(&indent);
    // People copy names and commands from the text, so words stay whole.
    print_line(&fill(&text, options.break_words(false).word_splitter(WordSplitter::NoHyphenation)));
}

const WIDTH: usize = 80;

/// Prints the rows below their headings, in columns.
pub(crate) fn print_table<const N: usize>(heads: [&str; N], rows: Vec<[String; N]>) {
    let rows = rows.into_iter().map(|row| row.map(|cell| printable(&cell)));
    let rows: Vec<_> = std::iter::once(heads.map(str::to_owned)).chain(rows).collect();
    let widths: [usize; N] = std::array::from_fn(|column| {
        rows.iter().map(|row| display_width(&row[column])).max().unwrap_or(0)
    });
    for row in &rows {
        // Format strings and `comfy-table` take widths of at most 65,535, and a value can be longer.
        let pad = |(cell, width): (&String, usize)| {
            cell.clone() + &" ".repeat(width - display_width(cell))
        };
        let cells = row.iter().zip(widths).map(pad);
        print_line(cells.collect::<Vec<_>>().join("  ").trim_end());
    }
}

/// Like [`printable`], but keeps the line breaks and tabs of a text that has several lines. [`print_table`] and
/// [`print_wrapped`] escape text themselves, but [`print_line`] doesn't.
pub(crate) fn printable_lines(text: &str) -> String {
    let line = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t");
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_cell_cannot_control_the_terminal() {
        assert_eq!(super::printable("größe\n\u{1b}[2J\u{202e}'a'"), r"größe\n\u{1b}[2J\u{202e}'a'");
    }

    #[test]
    fn a_text_keeps_only_its_line_breaks_and_tabs() {
        assert_eq!(super::printable_lines("a\tb\r\n\u{1b}[2J\n"), "a\tb\\r\n\\u{1b}[2J\n");
    }
}
