//! Reads which programs the changelog lists as broken.

use std::collections::BTreeSet;
use std::io;

/// The programs of the release `version` that `changelog` lists above the section of that release.
///
/// They stand in backquotes, in the last column of a table with the head `| if you use | do this | affected examples |`.
pub(super) fn listed_programs(changelog: &str, version: &str) -> io::Result<BTreeSet<String>> {
    let heading = format!("## {version}");
    let is_heading = |line: &str| line.trim_end_matches(" and earlier") == heading;
    if !changelog.lines().any(is_heading) {
        return Err(io::Error::other(format!("CHANGELOG.md lacks the heading `{heading}`")));
    }
    let mut programs = BTreeSet::new();
    let mut is_in_table = false;
    for line in changelog.lines().take_while(|line| !is_heading(line)) {
        if line == TABLE_HEAD {
            is_in_table = true;
        } else if !line.starts_with('|') {
            is_in_table = false;
        } else if is_in_table {
            programs.extend(programs_in_row(line)?);
        }
    }
    Ok(programs)
}

const TABLE_HEAD: &str = "| if you use | do this | affected examples |";

fn programs_in_row(row: &str) -> io::Result<Vec<String>> {
    // A step may show a closure, whose bars are escaped.
    let without_escapes = row.replace("\\|", "");
    let cells: Vec<&str> = without_escapes.split('|').map(str::trim).collect();
    match cells[..] {
        ["", _, step, programs, ""] if !step.is_empty() => {
            Ok(programs.split('`').skip(1).step_by(2).map(str::to_owned).collect())
        }
        _ => Err(io::Error::other(format!(
            "this row of CHANGELOG.md needs three cells, with an upgrade step in the second: {row}"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHANGELOG: &str = r"
## 0.3.0

| if you use | do this | affected examples |
|---|---|---|
| `strict()` | Delete the call, as in `prose.rs`. | `a.md:7`, `b.py` |
| `update` | Pass `\|it\| it`. | `c.rs` |
| `touch` | Nothing. | |

| option | default | see |
|---|---|---|
| `port` | 7946 | `other-table.rs` |

## 0.2.0

| if you use | do this | affected examples |
|---|---|---|
| `drain` | Call `stop`. | `earlier.rs` |
";

    #[test]
    fn only_the_last_column_of_the_steps_since_the_release_counts() {
        let listed = listed_programs(CHANGELOG, "0.2.0").unwrap();
        assert_eq!(Vec::from_iter(listed), ["a.md:7", "b.py", "c.rs"]);
        assert!(listed_programs(CHANGELOG, "0.3.0").unwrap().is_empty());
    }

    #[test]
    fn a_row_without_a_step_is_an_error() {
        let error = listed_programs(&CHANGELOG.replace("Nothing.", ""), "0.2.0").unwrap_err();
        assert!(error.to_string().ends_with("in the second: | `touch` |  | |"), "{error}");
    }

    #[test]
    fn the_release_must_have_a_section() {
        let error = listed_programs(CHANGELOG, "0.2").unwrap_err();
        assert_eq!(error.to_string(), "CHANGELOG.md lacks the heading `## 0.2`");
    }
}
