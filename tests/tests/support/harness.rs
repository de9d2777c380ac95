//! The test harness of the programs that need their own `main`, because they also start themselves as a service.

use libtest_mimic::{Arguments, Trial};

/// Runs the named tests that the command line selects, as Rust's own harness would.
pub(crate) fn run(tests: &[(&str, fn())]) -> ! {
    let trials = tests.iter().map(|&(name, test)| {
        Trial::test(name, move || {
            test();
            Ok(())
        })
    });
    libtest_mimic::run(&Arguments::from_args(), trials.collect()).exit()
}

/// Calls [`run`] with these functions, named by their paths.
macro_rules! run_tests {
    ($($test:path),+ $(,)?) => {
        $crate::harness::run(&[$((stringify!($test), $test)),+])
    };
}
pub(crate) use run_tests;
