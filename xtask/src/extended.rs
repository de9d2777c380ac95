//! `cargo xtask extended`: the checks that `cargo test` leaves out, because they need more than Rust or take long.

use std::process::ExitCode;

use crate::cargo::{has_nextest, succeeds};
use crate::parts::{self, Part, all_pass};
use crate::releases::PREVIOUS;
use crate::skips::Allowed;
use crate::{external, python, released_programs, searches};

const TASK: &str = "extended";

const PARTS: &[Part] = &[
    Part {
        name: "external",
        about: "Tests with PostgreSQL, etcd, Kubernetes and other servers, DNS SRV, a browser, and the demo",
        run: with_servers,
    },
    Part { name: "python", about: "Tests the Python package", run: python::in_place },
    Part {
        name: "upgrade",
        about: "Upgrades a cluster from the previous release under load",
        run: || PREVIOUS.without_stores().test_upgrade("not test(/a_state_above_1_gib|a_year/)"),
    },
    Part {
        name: "programs",
        about: "Checks that the programs in the previous release's manual and examples still build",
        run: released_programs::check,
    },
    Part {
        name: "slow",
        about: "Runs the slow tests of the packages that have no searches",
        run: searches::other_slow_tests,
    },
];

const SIMULATIONS: &[Part] = &[Part {
    name: "simulate",
    about: "Simulates 1,000 clusters, 50 runs of the product, the services and the regression plans",
    run: searches::simulations,
}];

pub(crate) fn run(options: &[String]) -> ExitCode {
    match crate::split_options(options)[..] {
        // `.ci/run` makes these builds in the background. They have build directories of their own.
        ["--prebuild"] => {
            let has_built =
                [PREVIOUS.without_stores().programs().is_some(), searches::build_simulations()];
            ExitCode::from(u8::from(!all_pass(has_built)))
        }
        ["--only", "searches" | "rest"] => searches::run(&[]),
        [] => parts::run_with_background(TASK, PARTS, SIMULATIONS, options, Allowed::All),
        _ => parts::run(TASK, &[PARTS, SIMULATIONS].concat(), options, Allowed::All),
    }
}

fn with_servers() -> bool {
    has_nextest()
        && all_pass([
            succeeds(external::nextest("external").arg("--run-ignored=all")),
            succeeds(&mut external::cargo(&["test", "--doc", "--no-fail-fast"])),
        ])
}
