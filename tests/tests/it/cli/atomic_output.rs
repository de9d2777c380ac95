//! Commands that write files leave the whole result or none, and the next try works.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use quorate_core::Rng;
use quorate_tests::{Client, Cluster, SmallDisk, binary, free_port, run_to_end, skip};
use serde_json::Value;

use crate::common::single_node;

/// The size of the only value, in bytes: more than a pipe holds, and less than the journal needs.
const SIZE: usize = 1_000_000;

/// How a command ends early.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    /// The kernel kills it, at a write beyond this position of a file, in units of 512 or 1024 bytes.
    Killed(u32),
    /// The disk has no more space.
    FullDisk,
    /// The folder of the file does not exist.
    NoDirectory,
    /// The folder of the file is a file.
    NotADirectory,
}

/// The outcome of `quoratectl`: its exit code, which is `None` if it was killed, and its output.
type Ended = (Option<i32>, String);

fn ctl(arguments: &[&str], stdout: Stdio, limit: Option<u32>) -> Ended {
    let limit = limit.map_or_else(|| "unlimited".to_owned(), |limit| limit.to_string());
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -c 0; ulimit -f $0 && exec \"$@\"", &limit]);
    command.arg(binary().with_file_name("quoratectl")).args(arguments);
    command.stdin(Stdio::null()).stdout(stdout).stderr(Stdio::piped());
    let output = command.spawn().and_then(|child| child.wait_with_output()).expect("it ends");
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&text).into_owned())
}

/// A directory in which a command has failed, and the next one works.
struct Place {
    path: PathBuf,
    _directory: tempfile::TempDir,
    disk: Option<SmallDisk>,
    end: End,
}

impl Place {
    /// `None` if the system permits no small disk.
    fn new(end: End) -> Option<Self> {
        let directory = tempfile::tempdir().expect("a directory");
        let mut path = directory.path().join("place");
        let mut disk = None;
        match end {
            End::Killed(_) => fs::create_dir(&path).expect("a directory"),
            End::NoDirectory => {}
            End::NotADirectory => fs::write(&path, "").expect("a file"),
            End::FullDisk => {
                let small = SmallDisk::mount(u32::try_from(SIZE / 2048).expect("it is small"));
                let small = small.inspect_err(|error| {
                    skip("atomic_output", &format!("cannot mount a file system: {error}"));
                });
                path = small.as_ref().ok()?.path().clone();
                disk = small.ok();
            }
        }
        Some(Self { path, _directory: directory, disk, end })
    }

    const fn limit(&self) -> Option<u32> {
        if let End::Killed(limit) = self.end { Some(limit) } else { None }
    }

    /// Removes the cause of the failure.
    fn repair(&mut self) {
        match self.end {
            End::Killed(_) => {}
            End::NoDirectory => fs::create_dir(&self.path).expect("a directory"),
            End::NotADirectory => {
                fs::remove_file(&self.path).expect("a file");
                fs::create_dir(&self.path).expect("a directory");
            }
            End::FullDisk => {
                self.disk.as_mut().expect("it is mounted").grow(100_000).expect("it grows");
            }
        }
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

/// A cluster of one node with a large value.
fn start() -> (Cluster, Client) {
    let cluster = single_node();
    let client = cluster.client(0);
    let mut rng = Rng::seeded(1);
    // It cannot be compressed to less than half of its size.
    let value: String = (0..SIZE).map(|_| char::from(b'0' + rng.index(64) as u8)).collect();
    client.put_with_retry("k", &value);
    (cluster, client)
}

#[test]
fn a_backup_is_whole_or_missing() {
    let (cluster, _) = start();
    let api = cluster.api_address(0);
    for end in
        [End::Killed(0), End::Killed(300), End::FullDisk, End::NoDirectory, End::NotADirectory]
    {
        let Some(mut place) = Place::new(end) else { continue };
        let file = place.path.join("b");
        let backup = ["backup", text(&file), "--api", api];
        let (code, said) = ctl(&backup, Stdio::piped(), place.limit());
        let killed = place.limit().is_some();
        let failure = if end == End::FullDisk { 3 } else { 1 };
        assert_eq!(code, if killed { None } else { Some(failure) }, "{end:?}: {said}");
        assert!(killed || said.contains(text(&place.path)), "{end:?}: {said}");
        assert!(!file.exists(), "{end:?}");
        if end == End::FullDisk {
            assert_eq!(place.path.read_dir().expect("a directory").count(), 0, "it stays full");
        }
        place.repair();
        let (code, said) = ctl(&backup, Stdio::piped(), None);
        assert_eq!(code, Some(0), "{end:?}: {said}");
        let whole = fs::read(&file).expect("the backup");
        assert!(whole.len() > SIZE, "{end:?}");

        let (code, said) = ctl(&backup, Stdio::piped(), None);
        assert!(code == Some(3) && said.contains("exists"), "{end:?}: {said}");
        assert!(fs::read(&file).expect("the backup") == whole, "{end:?}: it was replaced");
    }
}

#[test]
fn a_backup_to_standard_output_is_whole_or_fails() {
    let (cluster, _) = start();
    let backup = ["backup", "-", "--api", cluster.api_address(0)];
    // The reader of the pipe has ended.
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let full = File::options().write(true).open("/dev/full").expect("a device of Linux");
    for (stdout, why) in [(Stdio::from(writer), "Broken pipe"), (full.into(), "No space left")] {
        let (code, said) = ctl(&backup, stdout, None);
        assert!(code == Some(1) && said.contains(why), "{said}");
    }
}

/// Starts a node on `data`, which must refuse it.
fn refused(data: &str) -> Ended {
    let bind = format!("127.0.0.1:{}", free_port());
    let api = format!("127.0.0.1:{}", free_port());
    let flags = ["--data-dir", data, "--bind", &bind, "--api-bind", &api, "--enable", "state"];
    let output = run_to_end(&flags, &[]).expect("it exits");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

fn inspect(data: &str) -> Value {
    let (code, said) = ctl(&["inspect", "--data-dir", data, "-o", "json"], Stdio::piped(), None);
    assert_eq!(code, Some(0), "{said}");
    serde_json::from_str(&said).expect("it is JSON")
}

#[test]
fn a_data_directory_is_restored_or_refused() {
    let (mut cluster, _) = start();
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("b");
    let backup = ["backup", text(&file), "--api", cluster.api_address(0)];
    assert_eq!(ctl(&backup, Stdio::piped(), None).0, Some(0));
    cluster.kill(0);

    for end in [End::Killed(0), End::Killed(300), End::FullDisk, End::NotADirectory] {
        let Some(mut place) = Place::new(end) else { continue };
        let data = place.path.join("data").display().to_string();
        let restore = ["restore", text(&file), "--node-id", "n1", "--data-dir", &data];
        let (code, said) = ctl(&restore, Stdio::piped(), place.limit());
        assert_ne!(code, Some(0), "{end:?}: {said}");
        if end != End::NotADirectory {
            let (code, said) = refused(&data);
            assert!(code == Some(65) && said.contains("restore it again"), "{end:?}: {said}");
        }
        place.repair();
        let (code, said) = ctl(&restore, Stdio::piped(), None);
        assert_eq!(code, Some(0), "{end:?}: {said}");
        let bytes = inspect(&data)["log"]["snapshot"]["bytes"].as_u64();
        assert!(bytes.is_some_and(|bytes| bytes > SIZE as u64), "{end:?}: {bytes:?}");
    }

    let data = cluster.data_dir(0).display().to_string();
    let zipped = directory.path().join("b.gz");
    fs::write(&zipped, [0x1f, 0x8b, 8, 0]).expect("a file");
    for (file, wanted, text_of_error) in
        [(&file, 3, "restore the backup to a new directory"), (&zipped, 64, "gunzip")]
    {
        let restore = ["restore", text(file), "--node-id", "n1", "--data-dir", &data];
        let (code, said) = ctl(&restore, Stdio::piped(), None);
        assert!(code == Some(wanted) && said.contains(text_of_error), "{code:?}: {said}");
    }

    // The recovery of the old directory, too, changes all or nothing.
    let recover = ["recover", "--from-this-node", "--data-dir", &data, "--confirm", "n1"];
    let before = inspect(&data);
    for limit in [0, 1, 300, 5_000] {
        let (code, said) = ctl(&recover, Stdio::piped(), Some(limit));
        assert_eq!(code, None, "{limit}: {said}");
        let mut after = inspect(&data);
        after["recoveries"] = before["recoveries"].clone();
        assert_eq!(after, before, "{limit}");
    }
    let (code, said) = ctl(&recover, Stdio::piped(), None);
    assert_eq!(code, Some(0), "{said}");
    assert_ne!(inspect(&data)["cluster_id"], before["cluster_id"]);
}

#[test]
fn lost_output_fails_a_command_unless_its_reader_has_seen_enough() {
    let completions = ["completions", "bash"];
    let full = File::options().write(true).open("/dev/full").expect("a device of Linux");
    let (code, said) = ctl(&completions, full.into(), None);
    assert!(code == Some(1) && said.contains("No space left"), "{said}");

    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    assert_eq!(ctl(&completions, writer.into(), None), (Some(0), String::new()));
}
