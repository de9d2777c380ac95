//! A web service on two machines with a witness, behind the configuration in `examples/deploy/haproxy.cfg`.
#![expect(clippy::missing_panics_doc, reason = "every step panics with the logs if it fails")]

mod clients;
mod machines;

use std::path::Path;
use std::time::Duration;

use serde_json::json;

use self::clients::Clients;
use self::machines::Machines;
use crate::clock::{PATIENCE, now};
use crate::external::server::Server;
use crate::ports::free_port;

/// The argument with which the current program must run `tests/support/web_service.rs`.
pub const SERVE_WEB: &str = "serve-web";

/// How the service uses quorate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setup {
    /// It embeds its node.
    Embedded,
    /// It polls a `quorated` beside it.
    Beside,
    /// It is Python's `http.server`, under `failover.command`.
    Command,
}

/// What happens on the machine of the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// The node and the service are killed.
    MachineDies,
    /// The machine falls silent: its packets are dropped. This needs `nft`, and a network namespace of the caller's own.
    PacketsDropped,
    /// Only the service dies.
    ServiceDies,
    /// Only the service hangs.
    ServiceHangs,
}

/// The machines and their load balancer.
#[derive(Debug)]
pub struct BalancedService {
    machines: Machines,
    proxy: Server,
}

impl BalancedService {
    /// Starts everything, with these `options` in the section `[failover]`. `None` if `haproxy` isn't installed.
    #[must_use]
    pub fn start(setup: Setup, options: &str) -> Option<Self> {
        let mut proxy = Server::of(Path::new("/usr/sbin/haproxy"))?;
        let machines = Machines::start(setup, options);
        let mut config = include_str!("../../../examples/deploy/haproxy.cfg").to_owned();
        for (example, real) in [
            ("bind :80", format!("bind 127.0.0.1:{}", proxy.port)),
            ("127.0.0.1:8099", format!("127.0.0.1:{}", free_port())),
            ("10.0.0.1:3000 port 8080", machines.backend(0)),
            ("10.0.0.2:3000 port 8080", machines.backend(1)),
        ] {
            assert!(config.contains(example), "haproxy.cfg lacks `{example}`");
            config = config.replace(example, &real);
        }
        if setup == Setup::Command {
            config = config.replace("425 503", "425");
        }
        std::fs::write(proxy.path("haproxy.cfg"), config).expect("the directory is writable");
        proxy.start("/usr/sbin/haproxy -db -f DIR/haproxy.cfg", &[]);
        let service = Self { machines, proxy };
        service.wait_served(&Clients::start(service.proxy.port, 1, PATIENCE));
        Some(service)
    }

    /// Updates both machines as the manual says. Returns the number of requests, and their errors.
    pub fn update(&mut self, clients: usize) -> (usize, Vec<String>) {
        let clients = Clients::start(self.proxy.port, clients, PATIENCE);
        for _ in 0..2 {
            let secondary = 1 - self.wait_served(&clients);
            self.machines.stop(secondary);
            self.machines.start_machine(secondary);
            self.machines.wait_ready();
            let order = json!({"to": self.machines.cluster().id(secondary)});
            let response =
                self.machines.witness().call("POST", "/v1/failover/switchover", Some(&order));
            assert!(matches!(response, Some((200, _))), "{response:?}");
        }
        self.wait_served(&clients);
        clients.finish()
    }

    /// Returns how long the clients weren't served. They give up on a request after `timeout`. The machine is repaired
    /// afterwards.
    pub fn suffer(
        &mut self,
        outage: Outage,
        clients: usize,
        timeout: Duration,
        after: Duration,
    ) -> Duration {
        let clients = Clients::start(self.proxy.port, clients, timeout);
        let primary = self.wait_served(&clients);
        crate::wait_until(after, || None::<()>);
        let began = now();
        self.machines.harm(primary, outage);
        let cluster = self.machines.cluster();
        let served = cluster.until(|| clients.first_served_by(cluster.id(1 - primary), began));
        self.machines.harm(primary, Outage::MachineDies);
        if outage == Outage::PacketsDropped {
            self.machines.restore_packets(primary);
        }
        self.machines.start_machine(primary);
        self.wait_served(&clients);
        served - began
    }

    /// Waits until the primary serves the clients and the other machine is ready. Returns the primary.
    fn wait_served(&self, clients: &Clients) -> usize {
        let cluster = self.machines.cluster();
        let since = now();
        let primary = cluster.until(|| {
            let primary = self.machines.wait_ready();
            clients.first_served_by(cluster.id(primary), since).map(|_| primary)
        });
        assert!(!self.machines.have_overlapped(), "two commands ran at once\n{}", cluster.logs());
        primary
    }
}
