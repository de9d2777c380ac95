//! Five machines behind one switch, as the network namespaces `n1` to `n5` with the cables `cable1` to `cable5`.

use std::path::{Path, PathBuf};

use quorate_tests::{Namespace, skip};

/// Each machine asks its rules before it accepts a packet for itself.
const SWITCH: &str = "
    mount -t tmpfs tmpfs /run
    ip link add switch type bridge
    ip link set switch up
    for n in 1 2 3 4 5; do
        ip netns add n$n
        ip link add cable$n type veth peer name eth0 netns n$n
        ip link set cable$n master switch up
        ip -n n$n address add $subnet.$n/24 dev eth0
        ip -n n$n link set eth0 up
        ip -n n$n link set lo up
        ip -n n$n rule add pref 5 lookup local
        ip -n n$n rule del pref 0
    done";

pub(super) struct Machines(Namespace);

impl Machines {
    /// The machines at `subnet.1` to `subnet.5`. Skips the test and returns `None` if the system forbids namespaces.
    pub(super) fn new(subnet: &str) -> Option<Self> {
        let namespace = Namespace::new(&format!("subnet={subnet}{SWITCH}")).inspect_err(|error| {
            let why = format!("cannot make a network with `unshare` and `ip`: {error}");
            skip(std::thread::current().name().unwrap_or_default(), &why);
        });
        namespace.ok().map(Self)
    }

    /// Runs commands on the switch.
    pub(super) fn configure(&mut self, script: &str) {
        self.0.run(script).expect("the kernel supports this");
    }

    /// The file of the network namespace of machine `n`.
    pub(super) fn network(&self, n: usize) -> PathBuf {
        format!("/proc/{}/root/run/netns/n{n}", self.0.pid()).into()
    }

    /// The arguments of `nsenter` that run a program on machine `n`.
    pub(super) fn on(&self, n: usize, program: &Path, arguments: &str) -> Vec<String> {
        let enter = format!("-t {} -U -m --preserve-credentials ip netns exec n{n}", self.0.pid());
        let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        [words(&enter), vec![program.display().to_string()], words(arguments)].concat()
    }
}
