//! [`Container`]: a machine with a real systemd.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use quorate_tests::{PATIENCE, binary, skip, wait_until};
use tempfile::TempDir;

/// It has the programs of this machine, and an empty `/etc` and `/var`. Dropping it ends all of its processes.
pub(super) struct Container {
    directory: TempDir,
    name: String,
    nspawn: Child,
}

/// Each systemd needs a control group of its own, or it would manage the services of the others.
const CGROUPS: &str = "/sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified";

impl Container {
    /// Boots it in the namespace `network`, with `shared` as its read-only `/mnt`, any `vault` in it as the writable `/vault`,
    /// and `mounts` at their own paths. Skips the test and returns `None` if this machine cannot.
    pub(super) fn start(network: &Path, shared: &Path, mounts: &[PathBuf]) -> Option<Self> {
        let test = std::thread::current().name().unwrap_or_default().to_owned();
        if !Path::new("/usr/bin/systemd-nspawn").is_file() {
            skip(&test, "systemd-nspawn is not installed (Debian: systemd-container)");
            return None;
        }
        let directory = tempfile::tempdir().expect("a directory");
        let name = format!("quorate-test-{:x}", quorate_core::entropy());
        let preset = directory.path().join("00.preset");
        fs::write(&preset, "disable *\n").expect("it is writable");
        let script = format!(
            "for root in {CGROUPS}; do
                [ -e $root/cgroup.procs ] && mkdir $root/{name} && echo $$ >$root/{name}/cgroup.procs
            done
            exec systemd-nspawn --machine={name} \"$@\""
        );
        let mut command = Command::new("sh");
        command.args(["-c", &script, "sh", "--directory=/", "--volatile=yes", "--register=no"]);
        command.args(["--keep-unit", "--quiet", "--boot"]);
        command.arg(format!("--network-namespace-path={}", network.display()));
        command.arg("--tmpfs=/usr/local/bin");
        command.arg(format!("--bind-ro={}:/mnt", shared.display()));
        if shared.join("vault").is_dir() {
            command.arg(format!("--bind={}/vault:/vault", shared.display()));
        }
        command.arg(format!("--bind-ro={}:/etc/systemd/system-preset/00.preset", preset.display()));
        for path in mounts.iter().chain([&binary().with_file_name("")]) {
            command.arg(format!("--bind-ro={}", path.display()));
        }
        command.args(["systemd.unit=basic.target", "systemd.firstboot=off"]);
        let log = File::create(directory.path().join("log")).expect("it is writable");
        command.stdin(Stdio::null()).stderr(log.try_clone().expect("a handle")).stdout(log);
        let mut container = Self { directory, name, nspawn: command.spawn().expect("a shell") };
        if !container.has_booted() {
            let log = fs::read_to_string(container.directory.path().join("log"));
            skip(&test, &format!("systemd does not run in a container here: {log:?}"));
            return None;
        }
        container.use_current_programs();
        Some(container)
    }

    pub(super) fn use_current_programs(&self) {
        self.use_programs(&binary().with_file_name(""));
    }

    /// Puts the programs in `directory`, which is one of its mounts, into `/usr/local/bin`.
    pub(super) fn use_programs(&self, directory: &Path) {
        self.ok(&format!(
            "cd '{}'; ln -sf \"$PWD/quorated\" \"$PWD/quoratectl\" /usr/local/bin",
            directory.display()
        ));
    }

    fn has_booted(&mut self) -> bool {
        let runs = wait_until(PATIENCE, || {
            let has_ended = self.nspawn.try_wait().is_ok_and(|status| status.is_some());
            let state = self.run("systemctl is-system-running").stdout;
            (has_ended || state == b"running\n" || state == b"degraded\n").then_some(!has_ended)
        });
        runs == Some(true)
    }

    /// The first process of the container.
    fn init(&self) -> Option<u32> {
        let id = self.nspawn.id();
        let children = fs::read_to_string(format!("/proc/{id}/task/{id}/children")).ok()?;
        children.split_whitespace().next()?.parse().ok()
    }

    /// Runs a shell script as root.
    pub(super) fn run(&self, script: &str) -> Output {
        let init = self.init().unwrap_or_default().to_string();
        let mut command = Command::new("nsenter");
        command.args(["--target", &init, "--all", "/bin/sh", "-ec", script]);
        command.env_clear().env("PATH", "/usr/local/bin:/usr/sbin:/usr/bin");
        command.output().expect("nsenter is installed")
    }

    /// The output of a script that must succeed.
    #[track_caller]
    pub(super) fn ok(&self, script: &str) -> String {
        let output = self.run(script);
        assert!(output.status.success(), "{script}\n{output:?}\n{}", self.log());
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// The errors of a script that must fail.
    #[track_caller]
    pub(super) fn fails(&self, script: &str) -> String {
        let output = self.run(script);
        assert!(!output.status.success(), "{script}\n{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Repeats a script until it succeeds.
    #[track_caller]
    pub(super) fn until(&self, script: &str) {
        if wait_until(PATIENCE, || self.run(script).status.success().then_some(())).is_none() {
            self.ok(script);
        }
    }

    pub(super) fn log(&self) -> String {
        let log = self.run("journalctl --unit='quorate*' --unit=shop --no-pager --output=cat");
        String::from_utf8_lossy(&log.stdout).into_owned()
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        if let Some(init) = self.init() {
            // The kernel ends all other processes of the container, too.
            let _ = Command::new("kill").args(["-KILL", &init.to_string()]).status();
        } else {
            let _ = self.nspawn.kill();
        }
        let _ = self.nspawn.wait();
        for root in CGROUPS.split(' ') {
            let group = Path::new(root).join(&self.name);
            let _ = Command::new("find").arg(group).args(["-type", "d", "-delete"]).output();
        }
    }
}
