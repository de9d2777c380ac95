//! A node that cannot use its data directory names the path, harms nothing, and starts once the cause is gone.

use std::fs;
use std::os::unix::fs::chown;
use std::process::Command;

use quorate_tests::{ClusterOptions, PATIENCE, SmallDisk, skip};

use crate::common::prepared;

/// A reason why a node cannot use its data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    /// As after an error of ext4 with `errors=remount-ro`.
    ReadOnly,
    Full,
    /// Another user ran the node once, and owns new files since.
    ForeignFile,
    ForeignDirectory,
    /// The mount point belongs to root, and the disk is not mounted yet.
    NotMounted,
    FileInItsPlace,
}

impl Trouble {
    const ALL: [Self; 6] = [
        Self::ReadOnly,
        Self::Full,
        Self::ForeignFile,
        Self::ForeignDirectory,
        Self::NotMounted,
        Self::FileInItsPlace,
    ];

    /// The exit code, and a part of the last log line. The unit of `docs/operations/deploy.md` restarts the node after
    /// 70, and not after 64.
    const fn wanted(self) -> (i32, &'static str) {
        match self {
            Self::ReadOnly => (70, "Read-only file system"),
            Self::Full => (70, "No space left on device"),
            Self::ForeignFile | Self::ForeignDirectory => (70, "`chown -R 0 "),
            Self::NotMounted => (70, "is its disk mounted?"),
            Self::FileInItsPlace => (64, "Not a directory"),
        }
    }
}

/// A user other than the one of this test.
const NOBODY: u32 = 65_534;

/// Runs `quorated` without the right of root to use the files of others.
const WITHOUT_PRIVILEGES: [&str; 3] = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];

#[test]
fn a_node_names_the_path_that_it_cannot_use_and_starts_later() {
    let name = "a_node_names_the_path_that_it_cannot_use_and_starts_later";
    for trouble in Trouble::ALL {
        let directory = tempfile::tempdir().expect("a directory");
        let mut base = directory.path().join("disk");
        let mut disk = None;
        if matches!(trouble, Trouble::ReadOnly | Trouble::Full) {
            match SmallDisk::mount(100_000) {
                Ok(small) => (base, disk) = (small.path().clone(), Some(small)),
                Err(error) => {
                    skip(name, &format!("{trouble:?}: cannot mount a file system: {error}"));
                    continue;
                }
            }
        } else {
            fs::create_dir(&base).expect("a directory");
            if chown(&base, Some(NOBODY), None).is_err() {
                skip(name, &format!("{trouble:?}: needs root, to change the owner of a file"));
                continue;
            }
            chown(&base, Some(0), None).expect("we are root");
        }
        let data = base.join("data");

        let launcher = WITHOUT_PRIVILEGES.map(str::to_owned).into();
        let mut cluster = prepared(ClusterOptions { launcher, ..ClusterOptions::of(1) });
        let flags = ["--data-dir".to_owned(), data.display().to_string()];
        let is_new =
            matches!(trouble, Trouble::Full | Trouble::NotMounted | Trouble::FileInItsPlace);
        if !is_new {
            cluster.start_node_with(0, &flags).expect("the process starts");
            cluster.ready();
            cluster.client(0).put_with_retry("k", "v");
            cluster.kill(0);
        }
        let files =
            || fs::read_dir(&data).expect("a directory").map(|file| file.expect("a file").path());
        let journal = || files().find(|file| file.to_string_lossy().contains("journal-"));
        match trouble {
            Trouble::ReadOnly => {
                disk.as_mut().expect("it is mounted").remount("ro").expect("it works");
            }
            Trouble::Full => disk.as_ref().expect("it is mounted").fill().expect("it works"),
            Trouble::ForeignFile => {
                chown(journal().expect("a journal"), Some(NOBODY), None).expect("we are root");
            }
            Trouble::ForeignDirectory => chown(&data, Some(NOBODY), None).expect("we are root"),
            Trouble::NotMounted => chown(&base, Some(NOBODY), None).expect("we are root"),
            Trouble::FileInItsPlace => fs::write(&data, "").expect("a file"),
        }

        cluster.start_node_with(0, &flags).expect("the process starts");
        let ended = cluster.daemon(0).and_then(|node| node.wait_exit(PATIENCE));
        let log = cluster.log(0);
        let said = log.lines().next_back().unwrap_or_default();
        let (code, text) = trouble.wanted();
        assert_eq!(ended.and_then(|status| status.code()), Some(code), "{trouble:?}: {said}");
        let path = data.display().to_string();
        assert!(said.contains(&path) && said.contains(text), "{trouble:?}: {said}");

        match trouble {
            Trouble::ReadOnly => {
                disk.as_mut().expect("it is mounted").remount("rw").expect("it works");
            }
            Trouble::Full => fs::remove_file(base.join("ballast")).expect("a file"),
            // The command of the log line helps.
            Trouble::ForeignFile | Trouble::ForeignDirectory => {
                let command = said.split('`').nth(1).expect("a command");
                let ended = Command::new("sh").args(["-c", command]).status();
                assert!(ended.is_ok_and(|status| status.success()), "{command}");
            }
            Trouble::NotMounted => chown(&base, Some(0), None).expect("we are root"),
            Trouble::FileInItsPlace => fs::remove_file(&data).expect("a file"),
        }
        cluster.start_node_with(0, &flags).expect("the process starts");
        cluster.ready();
        let value = cluster.client(0).get_with_retry("k").map(|item| item.value);
        assert_eq!(value.as_deref(), (!is_new).then_some("v"), "{trouble:?}");
    }
}
