//! Stops a program that hangs, and finds out which of its tests did.

use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use std::{fs, io, thread};

use super::now;

/// Waits for `child` to exit. After `deadline`, kills it with all that it started and returns `None`.
#[expect(clippy::disallowed_methods, reason = "a pause between two checks, not a fixed wait")]
pub(super) fn wait(child: &mut Child, deadline: Duration) -> io::Result<Option<ExitStatus>> {
    let end = now() + deadline;
    while now() < end {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        thread::sleep(Duration::from_millis(20));
    }
    let descendants = descendants(&child.id().to_string());
    child.kill()?;
    child.wait()?;
    if !descendants.is_empty() {
        // Some of them may have exited by now, so the exit code of `kill` means nothing.
        Command::new("kill").arg("-KILL").args(descendants).stderr(Stdio::null()).status()?;
    }
    Ok(None)
}

/// The IDs of all processes below `process`. Empty on systems without Linux's `/proc`.
fn descendants(process: &str) -> Vec<String> {
    let mut found = Vec::new();
    for thread in fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
        let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        for child in children.split_whitespace() {
            found.push(child.to_owned());
            found.extend(descendants(child));
        }
    }
    found
}

/// The tests that Rust's test runner has reported as slow in `log`, and that have not finished since.
pub(super) fn hanging_tests(log: &str) -> Vec<&str> {
    let mut running = Vec::new();
    for line in log.lines().filter_map(|line| line.strip_prefix("test ")) {
        if let Some((name, _)) = line.split_once(" has been running for over ") {
            running.push(name);
        } else if let Some((finished, _)) = line.split_once(" ... ") {
            running.retain(|name| *name != finished.trim_end_matches(" - should panic"));
        }
    }
    running
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Read as _};

    use super::*;

    #[test]
    fn a_test_hangs_if_it_is_slow_and_has_no_result() {
        let log = "running 4 tests\n\
                   test fast ... ok\n\
                   test slow has been running for over 60 seconds\n\
                   test slow::hangs has been running for over 60 seconds\n\
                   test panics has been running for over 60 seconds\n\
                   test panics - should panic ... ok\n\
                   test slow ... FAILED\n";
        assert_eq!(hanging_tests(log), ["slow::hangs"]);
    }

    #[test]
    fn a_program_is_killed_with_its_descendants_at_the_deadline() {
        let mut shell = Command::new("sh");
        shell.args(["-c", "(sleep 100000 & echo started; wait) & wait"]).stdout(Stdio::piped());
        let mut child = shell.spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        output.read_line(&mut String::new()).unwrap();
        assert_eq!(wait(&mut child, Duration::ZERO).unwrap(), None);
        // The pipe closes only when every process that inherited it has exited.
        assert_eq!(output.read(&mut [0]).unwrap(), 0);
    }
}
