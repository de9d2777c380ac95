//! Compares the crate's `README.md` with the code.

use quorate_sim_engine::FaultKind;

const PAGE: &str = include_str!("../../README.md");

#[test]
fn the_documentation_lists_every_kind_of_fault() {
    for kind in FaultKind::ALL {
        let begin = format!("| {} |", kind.id());
        let mut lines = PAGE.lines().filter(|line| line.starts_with(&begin));
        let line = lines.next().unwrap_or_else(|| panic!("{} has no line", kind.id()));
        assert_eq!(lines.next(), None, "{} has two", kind.id());
        assert_eq!(line.contains("Not injected"), kind.awaits().is_some(), "{line}");
    }
}
