//! Opens the data directory that release `a754b90f` (0.1.3) wrote. `crates/quorate/tests/released` describes how it was made.

use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use crate::clocks::without_stalls;
use crate::{Ledger, apply, members, patiently, start};

const STORED: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../quorate/tests/released/a754b90f-raft");

fn copy_stored_to(directory: &Path) {
    fs::create_dir(directory).unwrap();
    for file in fs::read_dir(STORED).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), directory.join(file.file_name())).unwrap();
    }
    // The repository has the segment without its preallocated zeros.
    let segment = File::options().write(true).open(directory.join("journal-0000000000000001"));
    segment.unwrap().set_len(8 << 20).unwrap();
}

#[test]
fn a_member_of_a754b90f_keeps_its_log_and_passes_on_its_origin() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        copy_stored_to(&root.path().join("a"));
        let members = members();
        let old = [start(&members[0], &members[..1], root.path()).await];
        assert_eq!(apply(&old, 4).await, (4, 0));
        assert_eq!(old[0].read(Clone::clone).await, Ok(Ledger(vec![1, 2, 3, 4])));

        let _new = start(&members[1], &members[..2], root.path()).await;
        let file = root.path().join("b/origin");
        patiently(async {
            while !file.exists() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
        assert_eq!(fs::read_to_string(file).unwrap(), "00855a82c1574fc7ff3eae102433e172 joiner\n");
    });
}
