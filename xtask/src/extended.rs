//! `cargo xtask extended`: the checks that `cargo test` leaves out, because they need more than Rust or take long.

use xtask::root;

use crate::cargo::{has_nextest, succeeds, target};
use crate::parts::{Part, all_pass};
use crate::releases::PREVIOUS;
use crate::workspaces::build_as_shipped;
use crate::{api, external, python, searches};

pub(crate) const PARTS: &[Part] = &[
    Part {
        name: "external",
        about: "Tests with PostgreSQL, etcd, Kubernetes and other servers, DNS SRV, a browser, and the demo",
        run: with_servers,
    },
    Part { name: "python", about: "Tests the Python package", run: python::in_place },
    Part {
        name: "shipped",
        about: "Runs end-to-end tests against a `quorated` without the simulator's features",
        run: shipped,
    },
    Part {
        name: "upgrade",
        about: "Upgrades a cluster, and a service on PostgreSQL, from the previous release under load",
        run: || PREVIOUS.test_upgrade(),
    },
    Part {
        name: "api",
        about: "Compares the public API with that of the previous release",
        run: api::compare,
    },
    Part {
        name: "slow",
        about: "Runs the slow tests of the packages that have no searches",
        run: searches::other_slow_tests,
    },
    Part {
        name: "searches",
        about: "Tests the protocols and the simulators with all seeds, and finds the seeded bugs",
        run: searches::all,
    },
];

fn with_servers() -> bool {
    has_nextest()
        && all_pass([
            succeeds(external::nextest("external").arg("--run-ignored=all")),
            succeeds(&mut external::cargo(&["test", "--doc", "--no-fail-fast"])),
        ])
}

/// Cargo enables the features of dev-dependencies in the programs that it builds for tests, and the simulator's
/// features change the code for clocks and storage. This part tests that code as it ships.
fn shipped() -> bool {
    let output = target().join("shipped");
    has_nextest()
        && build_as_shipped(root(), &["--package=quorate-node"], &output)
        && succeeds(external::nextest("shipped").env("QUORATED", output.join("debug/quorated")))
}
