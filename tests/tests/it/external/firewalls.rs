//! `quoratectl status` beside the truth, while the kernel drops packets between three machines. The machines are
//! network namespaces at 10.0.0.1 to 10.0.0.3, behind one switch.

use std::path::Path;
use std::process::Command;
use std::thread;

use quorate_tests::{Daemon, PATIENCE, binary, wait_until};

use super::machines::Machines;

const REPAIR: &str = "
    for n in 1 2 3; do
        ip link set cable$n up
        while ip -n n$n rule del pref 1 2>/dev/null; do :; done
    done";

/// The status at one node: its first word, and a part of its text.
type Says = (&'static str, &'static str);

const CUT_OFF: Says = ("DOWN", "fix the network of");
const UDP: Says = ("WARNING", "allow UDP to the cluster port");
const WELL: Says = ("OK", "All is well");

/// A fault, and the status of `n1`, `n2` and `n3` during it. `n1` leads when it begins.
const FAULTS: [(&str, [Says; 3]); 9] = [
    (
        "ip link set cable1 down",
        [CUT_OFF, ("WARNING", "n1 is not responding"), ("WARNING", "n1 is not responding")],
    ),
    (
        "ip link set cable2 down",
        [("WARNING", "n2 is not responding"), CUT_OFF, ("WARNING", "n2 is not responding")],
    ),
    // The leader sends, and hears nothing.
    (
        "ip -n n1 rule add pref 1 iif eth0 blackhole",
        [CUT_OFF, ("WARNING", "n1"), ("WARNING", "n1")],
    ),
    // The firewall of the leader refuses its outgoing packets.
    (
        "ip -n n1 rule add pref 1 iif lo to 10.0.0.2/31 prohibit",
        [("DOWN", "n1"), ("WARNING", "n1"), ("WARNING", "n1")],
    ),
    ("ip -n n2 rule add pref 1 iif eth0 ipproto udp blackhole", [WELL, UDP, WELL]),
    (
        "ip -n n2 rule add pref 1 iif eth0 ipproto tcp blackhole",
        [
            ("WARNING", "cannot connect to it at 10.0.0.2:7946"),
            ("DOWN", "allow TCP and UDP between"),
            ("WARNING", "cannot connect to it at 10.0.0.2:7946"),
        ],
    ),
    // A follower cannot open a connection to other nodes.
    (
        "ip -n n2 rule add pref 1 iif lo ipproto tcp dport 7946 blackhole",
        [("WARNING", "n2"), ("DOWN", "cannot connect to it at 10.0.0.1:7946"), ("WARNING", "n2")],
    ),
    // Other nodes cannot open a connection to a follower.
    (
        "ip -n n2 rule add pref 1 iif eth0 ipproto tcp dport 7946 blackhole",
        [
            ("WARNING", "cannot connect to it at 10.0.0.2:7946"),
            ("DOWN", "n2"),
            ("WARNING", "cannot connect to it at 10.0.0.2:7946"),
        ],
    ),
    (
        "ip -n n2 rule add pref 1 iif eth0 from 10.0.0.3 blackhole",
        [
            ("WARNING", "`n2` and `n3` are running, but cannot connect"),
            ("WARNING", "`n3` is running, but"),
            ("WARNING", "`n2` is running, but"),
        ],
    ),
];

impl Machines {
    fn start(&self, n: usize, directory: &Path) -> Daemon {
        let flags = format!(
            "--node-id n{n} --bind 10.0.0.{n}:7946 --insecure-cluster --cluster-name shop --preset wan \
             --seeds 10.0.0.1,10.0.0.2,10.0.0.3 --data-dir"
        );
        let mut arguments = self.on(n, &binary(), &flags);
        arguments.push(directory.join(format!("n{n}")).display().to_string());
        let priority = format!("QUORATE__ELECTION__PRIORITY={}", if n == 1 { 200 } else { 100 });
        let arguments = [vec![priority, "nsenter".to_owned()], arguments].concat();
        let log = directory.join(format!("n{n}.log"));
        Daemon::start(Path::new("env"), &arguments, &log, None).expect("env runs")
    }

    /// Whether `quoratectl` succeeds on the machine of node `n`, and its output in one line.
    fn ask(&self, n: usize, command: &str) -> (bool, String) {
        let arguments = self.on(n, &binary().with_file_name("quoratectl"), command);
        let output = Command::new("nsenter").args(arguments).output().expect("nsenter runs");
        let text = String::from_utf8_lossy(&output.stdout);
        (output.status.success(), text.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    /// Waits until the nodes say this. Writes must fail exactly where it is `DOWN`.
    fn expect(&self, all: [Says; 3], when: &str) {
        for (n, (level, part)) in (1..).zip(all) {
            let is_true = || {
                let (is_ok, text) = self.ask(n, "status");
                let says = text.starts_with(&format!("{level}: ")) && text.contains(part);
                let is_true = says && is_ok == (level == "OK");
                (is_true && self.ask(n, "kv put key value").0 == (level != "DOWN")).then_some(())
            };
            let told = wait_until(PATIENCE, is_true);
            assert!(told.is_some(), "{when}, at n{n}: {}", self.ask(n, "status").1);
        }
    }
}

#[test]
fn status_tells_the_truth_behind_each_firewall() {
    let machines = FAULTS.map(|_| Machines::new("10.0.0"));
    // The faults run at the same time, because each one mostly waits.
    thread::scope(|threads| {
        for (mut machines, (fault, says)) in machines.into_iter().flatten().zip(FAULTS) {
            threads.spawn(move || {
                let directory = tempfile::tempdir().expect("a directory");
                let _nodes = [1, 2, 3].map(|n| machines.start(n, directory.path()));
                machines
                    .expect([("OK", "n1 is the leader. 3 of 3"); 3], &format!("before `{fault}`"));
                machines.configure(fault);
                machines.expect(says, &format!("during `{fault}`"));
                machines.configure(REPAIR);
                machines.expect([WELL; 3], &format!("after `{fault}`"));
            });
        }
    });
}
