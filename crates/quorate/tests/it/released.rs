//! Opens data directories that earlier releases wrote; `tests/released` describes how they were
//! made.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate::errors::StopReason;
use quorate::internal::rolled_back_writes;
use quorate::offline::inspect;
use quorate::parts::{Command, LockService};
use quorate::state::{Op, Reply, Revision};
use quorate::{ConfigBuilder, FencingToken, Node, State};
use quorate_core::{Instant, LogId, LogIndex, Outbox};
use quorate_kv::{LockOp, LockReply, SessionId, Tag};
use quorate_machine::NodeMachine;
use quorate_storage::{FileDisk, Journal, Options};
use tempfile::TempDir;

use crate::common::{local, started};
use crate::released_job_status::HOUR;
use crate::test_node::{TestNode, id};

/// A generous limit, which is reached only if a test fails.
const PATIENCE: Duration = Duration::from_secs(60);

/// A copy of the directory that `release` wrote.
pub(crate) fn directory(release: &str) -> TempDir {
    let copy = tempfile::tempdir().expect("a directory");
    let kept = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(release);
    for file in kept.read_dir().expect("it is there") {
        let file = file.expect("it can be read");
        std::fs::copy(file.path(), copy.path().join(file.file_name())).expect("it is copied");
    }
    copy
}

/// The format of the newest segment.
pub(crate) fn format(directory: &Path) -> u32 {
    let files = directory.read_dir().expect("it is there").flatten().map(|file| file.path());
    let is_segment = |path: &PathBuf| path.to_string_lossy().contains("/journal-");
    let newest = files.filter(is_segment).max().expect("there is a journal");
    let bytes = std::fs::read(newest).expect("it can be read");
    u32::from_le_bytes(bytes[8..12].try_into().expect("four bytes"))
}

/// The configuration of the node that wrote the directories.
pub(crate) fn config(directory: &Path) -> ConfigBuilder {
    local("n2")
        .cluster_name("kept")
        .data_dir(directory)
        .flag("storage.segment_bytes", "65536")
        .enable_state()
}

pub(crate) async fn start(directory: &Path) -> Node {
    started(config(directory)).await
}

/// Repeats the write `seq` of the session in the directory.
async fn count(state: &State, seq: u64) -> Reply {
    let op = Op::Set { key: "counted".into(), value: format!("write {seq}").into() };
    let tag = Some(Tag { session: SessionId(44), seq, acked: 2 });
    state.write(Command { tag, op }).await.expect("a cluster of one takes a write").reply
}

pub(crate) async fn value(state: &State, key: &str) -> Option<String> {
    let item = state.get(key.to_owned()).await.expect("a cluster of one answers")?;
    Some(String::from_utf8(item.value.to_vec()).expect("it is text"))
}

/// A retry returns the first response, and closing the session deletes its key.
pub(crate) async fn check_session(state: &State, session: SessionId, mod_revision: Revision) {
    let op = Op::Keep { session, key: "service/shop".into(), value: "here".into() };
    let tag = Some(Tag { session, seq: 1, acked: 0 });
    let reply = state.write(Command { tag, op }).await.expect("the session is open").reply;
    assert_eq!(reply, Reply::Set { mod_revision, version: 1 });
    assert_eq!(value(state, "service/shop").await.as_deref(), Some("here"));
    state
        .write(Command { tag: None, op: Op::CloseSession { session } })
        .await
        .expect("the session is open");
    assert_eq!(value(state, "service/shop").await, None);
}

/// Owner `job-7` holds its lock with `token`, and the next holder gets a higher one.
pub(crate) async fn check_lock(state: &State, token: FencingToken) {
    assert_eq!(state.holder("held").await, Ok(Some(("job-7".to_owned(), token))));
    LockService::release(state, "held", token).await.expect("it is released");
    let next = state.lock("held", HOUR).await.expect("it is free");
    assert!(next.token() > token, "{:?}", next.token());
}

/// A node with the state in `directory` up to the entry `commit`.
pub(crate) fn node(directory: &Path, commit: u64) -> NodeMachine {
    let disk = FileDisk::open(directory).expect("it is free");
    let opened = Journal::open(Box::new(disk), Options::default());
    let (_, mut recovered) = opened.expect("it is whole");
    // The commit index on the disk is behind the real one.
    recovered.commit = LogIndex(commit);
    let setup =
        quorate_machine::NodeSetup { me: id("n2"), ..TestNode::setup_without_cluster(1, &[]) };
    let now = Instant::from_millis(1);
    NodeMachine::new(setup, &recovered, 1, now, &mut Outbox::new()).expect("it starts")
}

#[test]
fn the_state_of_format_4_keeps_its_digest() {
    let copy = directory("format-4");
    let node = node(copy.path(), 61);
    let store = node.store();
    assert_eq!((store.format(), node.applied()), (4, LogId::new(1, 61)));
    let session = |key: &[u8]| store.session_of(key);
    assert_eq!([session(b"service/a"), session(b"service/b")], [None, Some(SessionId(3))]);
    let calls =
        |ticket| store.lock_calls(&"shared".into(), FencingToken(ticket)).collect::<Vec<u64>>();
    assert_eq!([calls(10), calls(12)], [vec![7, 8], vec![9]]);
    assert_eq!(
        store.lock_holder(&"plain".into()).map(|(ticket, _)| ticket),
        Some(FencingToken(13))
    );
    assert_eq!(store.digest(), 0xff3b_b9a1_624a_e29e);
}

/// The older build showed this digest itself.
#[test]
fn the_state_of_format_3_keeps_its_digest() {
    let copy = directory("29345a6");
    let node = node(copy.path(), 56);
    assert_eq!((node.store().format(), node.applied()), (3, LogId::new(1, 56)));
    assert_eq!(node.store().digest(), 0xedef_f7b0_f0d3_6304);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_and_sessions_of_format_3_go_on_in_format_4() {
    let copy = directory("29345a6");
    let node = start(copy.path()).await;
    let state = node.state().within(PATIENCE);
    let name = || "plain".into();
    let lock = async |op| {
        let ran = state.write(Command { tag: None, op: Op::Lock(op) }).await;
        let Reply::Lock(reply) = ran.expect("a cluster of one answers").reply else { panic!() };
        reply
    };
    // The new command waits until format 4 has begun.
    let joins = LockOp::AcquireCall {
        name: name(),
        owner: "a".into(),
        call: 7,
        ttl_ms: 60_000,
        wait_ms: 0,
    };
    assert_eq!(lock(joins).await, LockReply::Acquired { ticket: FencingToken(8), holds: true });
    let extend = LockOp::Extend { name: name(), ticket: FencingToken(8) };
    assert_eq!(lock(extend).await, LockReply::Extended { extended: true });
    let keep = Op::Keep { session: SessionId(3), key: "kept".into(), value: "here".into() };
    state.write(Command { tag: None, op: keep }).await.expect("the session is open");
    node.stop();
    assert_eq!(node.stopped().await, StopReason::Asked);
    assert_eq!(format(copy.path()), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_keys_and_locks_of_fda78c76_go_on() {
    let copy = directory("fda78c76");
    let node = start(copy.path()).await;
    let state = node.state().within(PATIENCE);
    let values = async || {
        [
            value(&state, "service/a").await,
            value(&state, "service/b").await,
            value(&state, "last").await,
        ]
    };
    assert_eq!(values().await, ["early", "late", "write"].map(|text| Some(text.to_owned())));
    let lock = state.owner("job-7").lock("held", PATIENCE).await.expect("its owner has it");
    assert_eq!(lock.token(), FencingToken(7));
    let op = Op::CloseSession { session: SessionId(3) };
    state.write(Command { tag: None, op }).await.expect("the session is open");
    assert_eq!(values().await, [None, None, Some("write".to_owned())]);
}

#[cfg(feature = "cron")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_that_fda78c76_began_continues_after_its_finished_step() {
    let copy = directory("fda78c76");
    let node = start(copy.path()).await;
    let (sender, mut runs) = tokio::sync::mpsc::channel(1);
    tokio::spawn(node.state().job("payroll").cron("* * * * *", "UTC").try_run(move |run| {
        let sender = sender.clone();
        async move {
            let file = run.step("export", || async { Ok::<u32, std::io::Error>(0) }).await?;
            Ok(sender.send((file, run.key("pay"))).await?)
        }
    }));
    let first = tokio::time::timeout(PATIENCE, runs.recv()).await.expect("the job runs");
    assert_eq!(first, Some((42, "payroll/1798255800000/pay".to_owned())));
    let last_sync = LockService::get(&node.state(), "\0quorate/job/sync/last").await;
    assert_eq!(last_sync, Ok(Some((b"1798255769910".to_vec(), 3))));
}

#[test]
fn the_state_of_an_earlier_release_keeps_its_digest() {
    let copy = directory("5ac82e6");
    let node = node(copy.path(), 64);
    assert_eq!(node.applied(), LogId::new(3, 64));
    assert_eq!(node.store().revision(), Revision(54));
    assert_eq!(node.store().digest(), 0x11fb_6dd6_2019_eb42);
    assert_eq!(format(copy.path()), 2, "until format 3 begins that release can go on with it");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_directory_of_an_earlier_release_opens_completely_and_can_be_written() {
    let copy = directory("5ac82e6");
    let found = inspect(copy.path()).expect("it can be read");
    assert!(found.damage.is_none() && found.torn.is_none(), "{found:?}");
    assert_eq!(
        (found.tip, found.snapshot.map(|it| it.0)),
        (LogId::new(3, 64), Some(LogId::new(1, 42)))
    );

    let node = start(copy.path()).await;
    let state = node.state().within(PATIENCE);
    for number in (0..40).filter(|number| *number != 7) {
        let written = format!("value {number} {}", "x".repeat(number));
        assert_eq!(value(&state, &format!("key-{number:02}")).await, Some(written));
    }
    for number in 0..6 {
        let written = format!("behind the snapshot {number}");
        assert_eq!(value(&state, &format!("tail-{number}")).await, Some(written));
    }
    assert_eq!(value(&state, "after").await.as_deref(), Some("the others went on"));
    assert_eq!(value(&state, "key-07").await, None, "it was deleted");
    // Each retry returns the first answer, without a further effect.
    for seq in 3..=6 {
        let first = Revision(if seq == 6 { 54 } else { 41 + seq });
        assert_eq!(count(&state, seq).await, Reply::Set { mod_revision: first, version: seq });
    }
    assert_eq!(value(&state, "counted").await.as_deref(), Some("write 6"));

    let rolled_back = rolled_back_writes(&node.replication()).list().await.expect("it says so");
    let writes: Vec<&Op> = rolled_back[0].writes.iter().map(|write| &write.command.op).collect();
    let lost = |n| Op::Set { key: format!("lost-{n}").into(), value: "only n2 had it".into() };
    assert_eq!((rolled_back.len(), writes), (1, vec![&lost(0), &lost(1), &lost(2)]));

    state.set("new", "of this release").await.expect("a cluster of one takes a write");
    assert!(matches!(count(&state, 7).await, Reply::Set { version: 7, .. }));
    node.stop();
    assert_eq!(node.stopped().await, StopReason::Asked);
    assert_eq!(format(copy.path()), 4);

    let node = start(copy.path()).await;
    let state = node.state().within(PATIENCE);
    assert!(matches!(count(&state, 7).await, Reply::Set { version: 7, .. }));
    assert_eq!(value(&state, "new").await.as_deref(), Some("of this release"));
    assert_eq!(value(&state, "key-39").await, Some(format!("value 39 {}", "x".repeat(39))));
    node.shutdown().await;
}
