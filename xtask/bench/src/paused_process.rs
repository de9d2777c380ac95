//! Pauses a node with SIGSTOP, to simulate a hanging node.

use std::process::Command;

use quorate_bench_report::process_tree;

/// Pauses all processes of a node with SIGSTOP, until the value is dropped.
#[derive(Debug)]
pub(crate) struct PausedProcess(Vec<u32>);

impl PausedProcess {
    pub(crate) fn pause(pid: u32) -> Result<Self, String> {
        Self::pause_all(&[pid])
    }

    /// Pauses several nodes at once.
    pub(crate) fn pause_all(pids: &[u32]) -> Result<Self, String> {
        let held = Self(pids.iter().copied().flat_map(process_tree).collect());
        if held.signal("-STOP") { Ok(held) } else { Err(format!("cannot stop {pids:?}")) }
    }

    fn signal(&self, signal: &str) -> bool {
        let mut kill = Command::new("kill");
        kill.arg(signal).args(self.0.iter().map(u32::to_string));
        kill.status().is_ok_and(|status| status.success())
    }
}

impl Drop for PausedProcess {
    fn drop(&mut self) {
        self.signal("-CONT");
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use quorate_tests::wait_until;

    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn a_paused_process_resumes_after_the_drop() {
        let mut child = Command::new("sleep").arg("60").spawn().expect("the process starts");
        let stopped = |wanted: bool| {
            let status = format!("/proc/{}/status", child.id());
            let is = || fs::read_to_string(&status).is_ok_and(|text| text.contains("T (stopped)"));
            wait_until(Duration::from_secs(20), || (is() == wanted).then_some(())).is_some()
        };
        let held = PausedProcess::pause(child.id()).expect("the process is paused");
        assert!(stopped(true));
        drop(held);
        assert!(stopped(false));
        child.kill().expect("the process runs");
        child.wait().expect("the process exits");
    }
}
