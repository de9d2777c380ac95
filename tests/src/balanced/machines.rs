//! Starts, stops and harms the two machines of a web service.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::json;

use super::{Outage, SERVE_WEB, Setup};
use crate::client::Client;
use crate::clock::PATIENCE;
use crate::cluster::{Cluster, ClusterOptions};
use crate::ports::free_port;
use crate::process::Daemon;
use crate::programs::binary;

#[derive(Debug)]
pub(super) struct Machines {
    setup: Setup,
    ports: [u16; 2],
    /// On each machine, the process with the node and then any other.
    processes: [Vec<Daemon>; 2],
    /// Runs only the witness, but has the addresses and logs of all nodes.
    cluster: Cluster,
}

impl Machines {
    pub(super) fn start(setup: Setup, options: &str) -> Self {
        let file = Some(format!("cluster.min_nodes = 2\n[failover]\nenabled = true\n{options}\n"));
        let options = ClusterOptions { file, preset: None, ..ClusterOptions::default() };
        let mut cluster = Cluster::prepare(options).expect("a directory");
        cluster.start_node_with(WITNESS, &["--witness".to_owned()]).expect("the witness starts");
        let ports = [free_port(), free_port()];
        let mut machines = Self { setup, ports, processes: Default::default(), cluster };
        machines.start_machine(0);
        machines.start_machine(1);
        machines
    }

    pub(super) const fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub(super) fn witness(&self) -> Client {
        self.cluster.client(WITNESS)
    }

    /// The address of a service and the port of its probe, as in `haproxy.cfg`.
    pub(super) fn backend(&self, machine: usize) -> String {
        let (_, probe) = self.cluster.api_address(machine).split_once(':').expect("a port");
        format!("127.0.0.1:{} port {probe}", self.ports[machine])
    }

    pub(super) fn start_machine(&mut self, machine: usize) {
        let address = format!("127.0.0.1:{}", self.ports[machine]);
        let primary_only = self.setup == Setup::Command;
        let check = format!(
            "web={{ url = 'http://{address}/health', critical = true, primary_only = {primary_only} }}"
        );
        let flags = [self.cluster.flags(machine), vec!["--check".to_owned(), check]].concat();
        let quorated = [vec![binary().display().to_string()], flags.clone()].concat();
        let program = std::env::current_exe().expect("this program has a path");
        let name = self.cluster.id(machine).to_owned();
        let service = vec![program.display().to_string(), SERVE_WEB.to_owned(), name, address];
        let commands = match self.setup {
            Setup::Embedded => vec![[service, flags].concat()],
            Setup::Beside => {
                let api = self.cluster.api_address(machine).to_owned();
                vec![quorated, [service, vec![api]].concat()]
            }
            Setup::Command => {
                let variable = format!("QUORATE__FAILOVER__COMMAND={}", self.command(machine));
                vec![[vec![variable], quorated].concat()]
            }
        };
        let log = self.file(machine, "log");
        let start = |line: &Vec<String>| {
            Daemon::start("env".as_ref(), line, &log, None).expect("it starts")
        };
        self.processes[machine] = commands.iter().map(start).collect();
    }

    /// Both servers hold the same file lock for as long as they run, which reveals any overlap.
    fn command(&self, machine: usize) -> String {
        let site = self.file(machine, "site");
        fs::create_dir_all(&site).expect("the directory is writable");
        for page in ["index.html", "health"] {
            fs::write(site.join(page), self.cluster.id(machine))
                .expect("the directory is writable");
        }
        format!(
            "cd {}; exec 9>../lock; flock -n 9 || touch ../overlap; echo $$ >pid; \
             exec python3 -m http.server -b 127.0.0.1 {} 2>log",
            site.display(),
            self.ports[machine]
        )
    }

    pub(super) fn have_overlapped(&self) -> bool {
        self.cluster.data_dir(0).with_file_name("overlap").exists()
    }

    fn file(&self, machine: usize, extension: &str) -> PathBuf {
        self.cluster.data_dir(machine).with_extension(extension)
    }

    pub(super) fn stop(&mut self, machine: usize) {
        for mut process in self.processes[machine].drain(..) {
            process.signal("TERM").expect("it runs");
            process.wait_exit(PATIENCE).expect("it exits");
        }
    }

    pub(super) fn harm(&mut self, machine: usize, outage: Outage) {
        let signal = match (outage, self.setup) {
            (Outage::MachineDies, _) => return self.processes[machine].clear(),
            (Outage::PacketsDropped, _) => return self.drop_packets(machine),
            (Outage::ServiceDies, Setup::Embedded) => "-USR1",
            (Outage::ServiceHangs, Setup::Embedded) => "-USR2",
            (Outage::ServiceDies, _) => "-KILL",
            (Outage::ServiceHangs, _) => "-STOP",
        };
        let pid = match self.setup {
            Setup::Command => fs::read_to_string(self.file(machine, "site").join("pid")).ok(),
            _ => self.processes[machine].last().map(|service| service.pid().to_string()),
        };
        let sent = Command::new("kill").args([signal, pid.expect("it runs").trim()]).status();
        assert!(sent.is_ok_and(|status| status.success()));
    }

    fn drop_packets(&self, machine: usize) {
        let port = |address: &str| address.rsplit(':').next().expect("a port").to_owned();
        let service = self.ports[machine];
        let api = port(self.cluster.api_address(machine));
        let cluster = port(self.cluster.cluster_address(machine));
        let ports = format!("{{ {service}, {api}, {cluster} }}");
        nft(&format!(
            "table inet t{service} {{ chain c {{ type filter hook input priority 0; \
             th dport {ports} drop; th sport {ports} drop; }}; }}"
        ));
        // The connections that the node has opened use other ports.
        self.processes[machine][0].signal("STOP").expect("it runs");
    }

    pub(super) fn restore_packets(&self, machine: usize) {
        nft(&format!("delete table inet t{}", self.ports[machine]));
    }

    /// Waits until one machine is the primary, and the other one can take over with the witness's vote. Returns the primary.
    pub(super) fn wait_ready(&self) -> usize {
        let passes = |machine, probe| self.cluster.client(machine).probe(probe);
        self.cluster.until(|| {
            let primary = [0, 1].into_iter().find(|machine| passes(*machine, "/primary"))?;
            let (_, status) = self.witness().call("GET", "/v1/failover", None)?;
            let is_listed = status["secondary_nodes"] == json!([self.cluster.id(1 - primary)]);
            // The lock of a killed process lists its node for another lease.
            let is_ready = is_listed && passes(1 - primary, "/readyz");
            // A supervised program that has never been healthy is still in its grace period.
            let has_started = passes(primary, "/readyz");
            (is_ready && has_started && self.has_witness()?).then_some(primary)
        })
    }

    fn has_witness(&self) -> Option<bool> {
        let (_, page) = self.witness().call("GET", "/v1/members", None)?;
        Some(page["members"].as_array()?.iter().any(|member| member["kind"] == "witness"))
    }
}

fn nft(command: &str) {
    let status = Command::new("/usr/sbin/nft").arg(command).status();
    assert!(status.is_ok_and(|status| status.success()), "install nftables");
}

const WITNESS: usize = 2;
