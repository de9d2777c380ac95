//! The suite that every [`Disk`] must pass.

mod journal;

use std::io::{self, ErrorKind};

use quorate_core::Disk;

/// Checks an implementation of [`Disk`]: first its calls, and then the real [`Journal`](crate::Journal) through segment
/// switches, snapshots and restarts. It needs about 6 MiB, and leaves files behind.
///
/// `reopen` must return an empty disk at its first call, and the same disk again later. The suite drops the previous
/// handle first. If you can, make `reopen` simulate a power loss, because only that exposes a sync that does nothing.
///
/// # Errors
///
/// The first rule that the disk breaks, or an operation that failed.
pub fn check_disk(mut reopen: impl FnMut() -> io::Result<Box<dyn Disk>>) -> Result<(), String> {
    check_calls(&mut reopen).map_err(|error| error.to_string())?;
    journal::check(&mut reopen)
        .map_err(|error| format!("the journal must work on the disk: {error}"))
}

type Reopen<'a> = dyn FnMut() -> io::Result<Box<dyn Disk>> + 'a;

/// More than the buffers and request limits that a disk is likely to have.
const LONG_BYTES: usize = 5 << 20;

/// Each step begins by checking that the changes of the previous one are durable.
fn check_calls(reopen: &mut Reopen<'_>) -> io::Result<()> {
    write(&mut *reopen()?)?;
    replace(&mut *reopen()?)?;
    overwrite(&mut *reopen()?)?;
    let mut disk = reopen()?;
    expect(
        read(&mut *disk, "a")? == b"s\0\0ond",
        "overwritten bytes must be durable after `sync`",
    )?;
    reuse_names(&mut *disk)?;
    rename_an_open_file(&mut *disk)?;
    write_beyond_the_end(&mut *disk)?;
    write_much(&mut *disk)?;
    use_a_long_name(&mut *disk)?;
    disk.sync_names()
}

fn write(disk: &mut dyn Disk) -> io::Result<()> {
    expect(own_names(disk)?.is_empty(), "the disk must be empty at first")?;
    for (name, bytes) in [("c", &b""[..]), ("b", b"second"), ("a", b"0123")] {
        let mut file = disk.open(name)?;
        expect(file.size()? == 0, "a new file must be empty")?;
        file.write_at(0, bytes)?;
        file.sync()?;
    }
    expect(own_names(disk)? == ["a", "b", "c"], "`names` must list all files, sorted")?;
    let mut file = disk.open("a")?;
    expect(file.size()? == 4, "`open` must keep the bytes of an existing file")?;
    file.write_at(1, b"x")?;
    file.write_at(3, b"yz")?;
    expect(
        read(disk, "a")? == b"0x2yz",
        "a write must replace exactly its bytes, and be visible at once",
    )?;
    let mut part = [0; 2];
    file.read_at(2, &mut part)?;
    expect(part == *b"2y", "a read must begin at its offset")?;
    let is_short = fails(file.read_at(4, &mut part), ErrorKind::UnexpectedEof);
    expect(is_short, "a read past the end must fail with `UnexpectedEof`")?;
    file.sync()?;
    disk.sync_names()
}

fn replace(disk: &mut dyn Disk) -> io::Result<()> {
    expect(own_names(disk)? == ["a", "b", "c"], "new files must be durable after `sync_names`")?;
    expect(read(disk, "a")? == b"0x2yz", "bytes and length must be durable after `sync`")?;
    expect(read(disk, "c")?.is_empty(), "an empty file must stay empty")?;
    disk.rename("b", "a")?;
    expect(read(disk, "a")? == b"second", "a rename must replace an existing file")?;
    disk.remove("c")?;
    let is_missing = fails(disk.remove("c"), ErrorKind::NotFound)
        && fails(disk.rename("b", "d"), ErrorKind::NotFound);
    expect(is_missing, "removing or renaming a missing file must fail with `NotFound`")?;
    disk.sync_names()
}

fn overwrite(disk: &mut dyn Disk) -> io::Result<()> {
    expect(own_names(disk)? == ["a"], "renames and removals must be durable after `sync_names`")?;
    expect(read(disk, "a")? == b"second", "a rename must keep the bytes of a file")?;
    let mut file = disk.open("a")?;
    file.write_at(1, &[0, 0])?;
    expect(read(disk, "a")? == b"s\0\0ond", "zeros must be written like any other bytes")?;
    file.sync()
}

fn reuse_names(disk: &mut dyn Disk) -> io::Result<()> {
    let still_open = disk.open("a")?;
    disk.remove("a")?;
    drop(still_open);
    // An earlier step has renamed `b`.
    for name in ["a", "b"] {
        expect(
            disk.open(name)?.size()? == 0,
            "the bytes of a removed file must not return with its name",
        )?;
        disk.remove(name)?;
    }
    Ok(())
}

fn rename_an_open_file(disk: &mut dyn Disk) -> io::Result<()> {
    let mut file = disk.open("a")?;
    file.write_at(0, b"old")?;
    file.sync()?;
    disk.rename("a", "b")?;
    if file.write_at(0, b"new").and_then(|()| file.sync()).is_ok() {
        expect(
            read(disk, "b")? == b"new",
            "after a rename, a handle must follow its file or fail",
        )?;
    }
    drop(file);
    disk.remove("b")
}

fn write_beyond_the_end(disk: &mut dyn Disk) -> io::Result<()> {
    let rule = "a write beyond the end of a file must land at its offset";
    let bytes = pattern(2_000);
    let (head, body) = bytes.split_at(1_000);
    let mut file = disk.open("a")?;
    file.write_at(head.len() as u64, body)
        .map_err(|error| io::Error::other(format!("{rule}: {error}")))?;
    expect(file.size()? == bytes.len() as u64, rule)?;
    file.write_at(0, head)?;
    expect(read(disk, "a")? == bytes, rule)?;
    disk.remove("a")
}

fn write_much(disk: &mut dyn Disk) -> io::Result<()> {
    let rule = "a long write must store all its bytes";
    let bytes = pattern(LONG_BYTES);
    let mut file = disk.open("a")?;
    file.write_at(0, &bytes)?;
    expect(file.size()? == LONG_BYTES as u64, rule)?;
    let mut end = [0; 8];
    file.read_at((LONG_BYTES - end.len()) as u64, &mut end)?;
    expect(bytes.ends_with(&end), rule)?;
    expect(read(disk, "a")? == bytes, "a long read must fill its buffer with the written bytes")?;
    disk.remove("a")
}

fn use_a_long_name(disk: &mut dyn Disk) -> io::Result<()> {
    let name = "name-0.tmp".repeat(10);
    disk.open(&name)?.sync()?;
    expect(disk.names()?.contains(&name), "a name may have 100 characters")?;
    disk.remove(&name)
}

/// Bytes that are not zero, and whose period is no power of two, so that a misplaced block shows.
fn pattern(length: usize) -> Vec<u8> {
    (1..=251).cycle().take(length).collect()
}

/// The names of the suite's files. A disk may have others, such as a lock file.
fn own_names(disk: &dyn Disk) -> io::Result<Vec<String>> {
    Ok(disk.names()?.into_iter().filter(|name| name.len() == 1).collect())
}

fn read(disk: &mut dyn Disk, name: &str) -> io::Result<Vec<u8>> {
    let file = disk.open(name)?;
    let mut bytes = vec![0; file.size()?.min(LONG_BYTES as u64) as usize];
    file.read_at(0, &mut bytes)?;
    Ok(bytes)
}

fn fails(result: io::Result<()>, kind: ErrorKind) -> bool {
    result.is_err_and(|error| error.kind() == kind)
}

fn expect(is_met: bool, rule: &str) -> io::Result<()> {
    if is_met { Ok(()) } else { Err(io::Error::other(rule)) }
}
