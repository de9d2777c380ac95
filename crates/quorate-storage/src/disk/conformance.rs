//! The suite that every [`Disk`] must pass.

use std::io::{self, ErrorKind};

use quorate_core::Disk;

/// Checks an implementation of [`Disk`].
///
/// `reopen` must return an empty disk at its first call, and the same disk again later. The suite drops the previous
/// handle first. If you can, make `reopen` simulate a power loss, because only that exposes a sync that does nothing.
///
/// # Errors
///
/// The first rule that the disk breaks, or an operation that failed.
pub fn check_disk(mut reopen: impl FnMut() -> io::Result<Box<dyn Disk>>) -> Result<(), String> {
    let mut suite = || {
        write(&mut *reopen()?)?;
        replace(&mut *reopen()?)?;
        let mut disk = reopen()?;
        expect(
            own_names(&*disk)? == ["a"],
            "renames and removals must be durable after `sync_names`",
        )?;
        expect(read(&mut *disk, "a")? == b"second", "a rename must keep the bytes of a file")
    };
    suite().map_err(|error| error.to_string())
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
    disk.rename("b", "a")?;
    expect(read(disk, "a")? == b"second", "a rename must replace an existing file")?;
    disk.remove("c")?;
    let is_missing = fails(disk.remove("c"), ErrorKind::NotFound)
        && fails(disk.rename("b", "d"), ErrorKind::NotFound);
    expect(is_missing, "removing or renaming a missing file must fail with `NotFound`")?;
    disk.sync_names()
}

/// The names of the suite's files. A disk may have others, such as a lock file.
fn own_names(disk: &dyn Disk) -> io::Result<Vec<String>> {
    Ok(disk.names()?.into_iter().filter(|name| name.len() == 1).collect())
}

fn read(disk: &mut dyn Disk, name: &str) -> io::Result<Vec<u8>> {
    let file = disk.open(name)?;
    let mut bytes = vec![0; file.size()?.min(64) as usize];
    file.read_at(0, &mut bytes)?;
    Ok(bytes)
}

fn fails(result: io::Result<()>, kind: ErrorKind) -> bool {
    result.is_err_and(|error| error.kind() == kind)
}

fn expect(is_met: bool, rule: &str) -> io::Result<()> {
    if is_met { Ok(()) } else { Err(io::Error::other(rule)) }
}
