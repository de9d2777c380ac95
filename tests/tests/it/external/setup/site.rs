//! [`Site`]: an operator's desk, and the machines of a cluster.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions, Permissions};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use quorate_tests::{PATIENCE, binary, wait_until};
use tempfile::TempDir;

use crate::cli::setup::setup_ok;
use crate::external::container::Container;
use crate::external::machines::Machines;

pub(super) const SUBNET: &str = "10.77.2";
pub(super) const THREE: &str = "shop n1=10.77.2.1 n2=10.77.2.2 n3=10.77.2.3";

/// Runs `curl` on a machine, for the path that follows.
pub(super) const GET: &str = r#". /etc/quorate/operator.env
    curl -sS --cacert $QUORATE_CA -H "Quorate-Token: $QUORATE_TOKEN" https://$QUORATE_API"#;

/// The machine at which the operator works.
const DESK: usize = 5;

pub(super) struct Site {
    machines: BTreeMap<usize, Container>,
    /// What the machines see besides the programs.
    mounts: Vec<PathBuf>,
    /// The operator's directory, which each machine sees as `/mnt`.
    directory: TempDir,
    network: Machines,
}

impl Site {
    /// Boots `count` machines. Skips the test and returns `None` if this system can't.
    pub(super) fn new(count: usize, mounts: Vec<PathBuf>) -> Option<Self> {
        let directory = tempfile::tempdir().expect("a directory");
        let vault = directory.path().join("vault");
        fs::create_dir(&vault).expect("it is writable");
        fs::set_permissions(vault, Permissions::from_mode(0o777)).expect("it is ours");
        let network = Machines::new(SUBNET)?;
        let mut site = Self { machines: BTreeMap::new(), mounts, directory, network };
        for n in 1..=count {
            let machine = site.start(n)?;
            site.machines.insert(n, machine);
        }
        Some(site)
    }

    fn start(&self, n: usize) -> Option<Container> {
        Container::start(&self.network.network(n), self.directory.path(), &self.mounts)
    }

    /// Boots machine `n` with an empty disk.
    pub(super) fn boot(&mut self, n: usize) -> &Container {
        self.crash(n);
        let machine = self.start(n).expect("it boots like the first ones");
        self.machines.entry(n).or_insert(machine)
    }

    /// Ends machine `n` at once, and loses its disk.
    pub(super) fn crash(&mut self, n: usize) {
        self.machines.remove(&n);
    }

    pub(super) fn machine(&self, n: usize) -> &Container {
        &self.machines[&n]
    }

    pub(super) fn machines(&self) -> impl Iterator<Item = (usize, &Container)> {
        self.machines.iter().map(|(n, machine)| (*n, machine))
    }

    pub(super) fn desk(&self) -> Desk {
        Desk { directory: self.directory.path().to_owned(), network: self.network.network(DESK) }
    }

    /// Appends to a file below `quorate-shop`.
    pub(super) fn append(&self, file: &str, text: &str) {
        let path = self.directory.path().join("quorate-shop").join(file);
        let mut file = OpenOptions::new().append(true).open(path).expect("it exists");
        writeln!(file, "{text}").expect("it is writable");
    }

    /// Runs `quoratectl setup`, and returns the commands that it prints for machines and for the cluster.
    pub(super) fn setup(&self, arguments: &str) -> Vec<String> {
        let printed = setup_ok(self.directory.path(), arguments);
        let commands = printed.lines().filter_map(|line| line.strip_prefix("  "));
        let is_step =
            |command: &&str| !command.starts_with(['.', '#']) && *command != "quoratectl status";
        commands.filter(is_step).map(str::to_owned).collect()
    }

    /// Runs `quoratectl setup`, and then the commands that it prints. Returns their output.
    pub(super) fn apply(&self, arguments: &str) -> Vec<String> {
        self.setup(arguments).iter().map(|command| self.follow(command)).collect()
    }

    /// Runs one of those commands. A machine has its folder in `/mnt`, in place of a copy from `scp`.
    pub(super) fn follow(&self, command: &str) -> String {
        let Some((local, remote)) = command.split_once(&format!("ssh -t {SUBNET}.")) else {
            return self.desk().ok(command);
        };
        if !local.starts_with("scp") {
            self.desk().until(&format!("{local} true"));
        }
        let (n, script) = remote.split_once(" sudo ").expect("it runs as root");
        match self.machines.get(&n.parse().expect("a number")) {
            Some(machine) => machine.ok(&format!("cd /mnt/quorate-shop; {script}")),
            None if script.ends_with("is dead") => String::new(),
            None => panic!("no such machine: {command}"),
        }
    }

    pub(super) fn install(&self, n: usize) -> String {
        self.machine(n).ok(&format!("sh /mnt/quorate-shop/n{n}/install.sh"))
    }

    pub(super) fn until_well(&self, voters: usize) {
        let desk = self.desk();
        desk.until(&format!("quoratectl status | grep '{voters} of {voters} voters'"));
        desk.until("quoratectl status");
    }
}

/// The operator's machine, which has no node.
#[derive(Clone)]
pub(super) struct Desk {
    directory: PathBuf,
    network: PathBuf,
}

impl Desk {
    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Runs a shell script, with the variables of `operator.env`.
    pub(super) fn run(&self, script: &str) -> Output {
        let programs = binary().with_file_name("");
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", self.network.display()));
        command.args(["/bin/sh", "-ec", &format!(". quorate-shop/operator.env; {script}")]);
        command.env_clear().env("PATH", format!("{}:/usr/bin", programs.display()));
        command.current_dir(&self.directory).output().expect("nsenter is installed")
    }

    /// The output of a script that must succeed.
    #[track_caller]
    pub(super) fn ok(&self, script: &str) -> String {
        let output = self.run(script);
        assert!(
            output.status.success(),
            "{script}\n{output:?}\n{:?}",
            self.run("quoratectl status")
        );
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Repeats a script until it succeeds.
    #[track_caller]
    pub(super) fn until(&self, script: &str) {
        if wait_until(PATIENCE, || self.run(script).status.success().then_some(())).is_none() {
            self.ok(script);
        }
    }
}
