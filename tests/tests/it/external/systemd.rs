//! The unit of docs/operations/deploy.md in a real systemd, which runs in a container of its own.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use quorate_tests::{PATIENCE, binary, skip, wait_until};
use tempfile::TempDir;

/// A running systemd with the programs of this machine, its own `/etc`, `/var` and network. Dropping it ends all of
/// its processes.
struct Systemd {
    directory: TempDir,
    container: Child,
}

impl Systemd {
    /// Starts systemd with the unit `quorated.service` and this configuration. Skips the test and returns `None` if
    /// this machine cannot.
    fn start(unit: &str, configuration: &str) -> Option<Self> {
        let name = std::thread::current().name().unwrap_or_default().to_owned();
        if !Path::new("/usr/bin/systemd-nspawn").is_file() {
            skip(&name, "systemd-nspawn is not installed (Debian: systemd-container)");
            return None;
        }
        let directory = tempfile::tempdir().expect("a directory");
        let at = directory.path();
        let write = |file: &str, text: &str| {
            let path = at.join(file);
            fs::create_dir_all(path.parent().expect("a directory")).expect("it is writable");
            fs::write(&path, text).expect("it is writable");
        };
        write("quorated.service", unit);
        write("quorate.toml", configuration);
        // The test does not wait as long as an operator.
        write("override/fast.conf", "[Service]\nWatchdogSec=10\n");
        write("users/quorate.conf", "u quorate - \"quorate\"\n");
        write("preset/00.preset", "disable *\n");
        let programs = binary().parent().expect("a directory").to_owned();
        let mut command = Command::new("systemd-nspawn");
        command.args(["--directory=/", "--volatile=yes", "--private-network", "--register=no"]);
        command.args(["--keep-unit", "--quiet", "--boot", "--machine=quorate-test"]);
        let file = |name: &str| at.join(name);
        for (from, to) in [
            (programs, "/usr/local/bin"),
            (file("quorated.service"), "/etc/systemd/system/quorated.service"),
            (file("override"), "/etc/systemd/system/quorated.service.d"),
            (file("quorate.toml"), "/etc/quorate.toml"),
            (file("users"), "/etc/sysusers.d"),
            (file("preset"), "/etc/systemd/system-preset"),
        ] {
            command.arg(format!("--bind-ro={}:{to}", from.display()));
        }
        command.args(["systemd.unit=basic.target", "systemd.firstboot=off"]);
        let log = File::create(at.join("log")).expect("it is writable");
        command.stdin(Stdio::null()).stderr(log.try_clone().expect("a handle")).stdout(log);
        let container = command.spawn().expect("it is installed");
        let mut systemd = Self { directory, container };
        let runs = wait_until(PATIENCE, || {
            let has_ended = systemd.container.try_wait().is_ok_and(|status| status.is_some());
            let state = systemd.run("systemctl", &["is-system-running"]);
            let state = String::from_utf8_lossy(&state.stdout).trim().to_owned();
            (has_ended || state == "running" || state == "degraded").then_some(!has_ended)
        });
        if runs != Some(true) {
            let log = fs::read_to_string(systemd.directory.path().join("log")).unwrap_or_default();
            skip(&name, &format!("systemd does not run in a container here: {log:?}"));
            return None;
        }
        Some(systemd)
    }

    /// The first process of the container.
    fn init(&self) -> Option<u32> {
        let id = self.container.id();
        let children = fs::read_to_string(format!("/proc/{id}/task/{id}/children")).ok()?;
        children.split_whitespace().next()?.parse().ok()
    }

    /// Runs a program in the container.
    fn run(&self, program: &str, arguments: &[&str]) -> Output {
        let init = self.init().unwrap_or_default().to_string();
        let mut command = Command::new("nsenter");
        command.args(["--target", &init, "--all", program]).args(arguments);
        command.output().expect("nsenter is installed")
    }

    /// Whether `systemctl COMMAND quorated` succeeds.
    fn order(&self, command: &str) -> bool {
        self.run("systemctl", &[command, "quorated"]).status.success()
    }

    /// A property of the unit.
    fn property(&self, name: &str) -> String {
        let output = self.run("systemctl", &["show", "--value", "--property", name, "quorated"]);
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    fn log(&self) -> String {
        let log = self.run("journalctl", &["--unit=quorated", "--no-pager", "--output=cat"]);
        String::from_utf8_lossy(&log.stdout).into_owned()
    }

    fn configuration(&self) -> PathBuf {
        self.directory.path().join("quorate.toml")
    }
}

impl Drop for Systemd {
    fn drop(&mut self) {
        if let Some(init) = self.init() {
            // The kernel ends all other processes of the container, too.
            let _ = Command::new("kill").args(["-KILL", &init.to_string()]).status();
        } else {
            let _ = self.container.kill();
        }
        let _ = self.container.wait();
    }
}

#[test]
fn systemd_starts_watches_and_stops_the_unit_of_the_documentation() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/operations/deploy.md");
    let page = fs::read_to_string(page).expect("the page");
    let (_, unit) = page.split_once("```ini\n").expect("a unit");
    let (unit, _) = unit.split_once("```").expect("its end");
    let configuration =
        "[node]\nid = \"n1\"\ndata_dir = \"/var/lib/quorate/data\"\n[state]\nenabled = true\n";
    let Some(systemd) = Systemd::start(unit, configuration) else { return };

    assert!(systemd.order("start"), "{}", systemd.log());
    let ready = systemd.run("quoratectl", &["probe", "readyz"]);
    assert!(ready.status.success(), "the start ends when the node is ready: {ready:?}");
    assert_eq!(systemd.property("StatusText"), "ready");

    let hangs = systemd.property("MainPID");
    assert!(systemd.run("kill", &["-STOP", &hangs]).status.success());
    let restarted = wait_until(PATIENCE, || {
        let is_new = systemd.property("NRestarts") == "1" && systemd.property("MainPID") != hangs;
        (is_new && systemd.property("ActiveState") == "active").then_some(())
    });
    assert!(restarted.is_some(), "{}", systemd.log());

    fs::write(systemd.configuration(), format!("{configuration}nonsense = 1\n")).expect("ours");
    assert!(!systemd.order("restart"), "{}", systemd.log());
    assert_eq!(systemd.property("ActiveState"), "failed", "a wrong option needs a person");
    assert_eq!(systemd.property("ExecMainStatus"), "64");
    assert!(systemd.log().contains("nonsense"), "{}", systemd.log());

    fs::write(systemd.configuration(), configuration).expect("ours");
    assert!(systemd.order("start"), "{}", systemd.log());
    assert!(systemd.order("stop"));
    assert_eq!(systemd.property("Result"), "success", "{}", systemd.log());
    assert_eq!(systemd.property("ExecMainStatus"), "0");
}
