//! Opens the data directory that release `a754b90f` (0.1.3) wrote. `crates/quorate/tests/released` describes how it was made.

use std::fs;

use quorate_election::{Election, Term};

use crate::clocks::without_stalls;
use crate::running::{addresses, options, wait_for_leader};

const STORED: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../quorate/tests/released/a754b90f-election");

#[test]
fn a_voter_of_a754b90f_keeps_its_term_and_passes_on_its_origin() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("a")).unwrap();
        for file in fs::read_dir(STORED).unwrap().map(Result::unwrap) {
            fs::copy(file.path(), root.path().join("a").join(file.file_name())).unwrap();
        }
        let voters = addresses(&["a", "b"]);
        let old = Election::start(options(&voters[0], &voters, root.path())).await.unwrap();
        let _empty = Election::start(options(&voters[1], &voters, root.path())).await.unwrap();

        let leader = wait_for_leader(&old, |_| true).await;
        assert!(leader.term > Term(1), "it has voted in term 1 already: {leader:?}");
        let origin = fs::read_to_string(root.path().join("b/origin")).unwrap();
        assert_eq!(origin.split(' ').next(), Some("d8c2dd0fdf4b70fd52cb762e47b9ef6e"));
    });
}
