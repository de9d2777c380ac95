//! Runs both programs once. Because this test exists, `cargo test --workspace` builds them, and the
//! end-to-end tests in `tests/` find them.

use std::io::{Write as _, stderr};
use std::process::Command;

#[test]
fn both_programs_print_their_version_and_data_formats() {
    for program in [env!("CARGO_BIN_EXE_quorated"), env!("CARGO_BIN_EXE_quoratectl")] {
        let output = Command::new(program).arg("--version").output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let expected = format!(" {} (reads data formats 2 to 5)\n", env!("CARGO_PKG_VERSION"));
        assert!(output.status.success() && text.ends_with(&expected), "{output:?}");
    }
    recommend_xtask();
}

#[test]
fn tokens_that_protect_less_than_they_seem_to_cause_a_warning() {
    for (token, wanted) in [("", "WARN"), ("a-secret-of-the-test", "also allows writes")] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorated"));
        command.args(["--check-config", "--data-dir", env!("CARGO_TARGET_TMPDIR")]);
        command.env("QUORATE__API__TOKEN", token).env("QUORATE__API__READ_TOKEN", token);
        let output = command.env_remove("QUORATE_LOG").output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(said.contains(wanted), "{said}");
    }
}

/// Plain `cargo test` covers only the workspace's default members, and would not say so.
fn recommend_xtask() {
    let note = "\nNOTE: Without `--workspace`, `cargo test` leaves out the simulator and the end-to-end tests.\n      \
                Run `cargo xtask test` instead.\n\n";
    let is_run_by_xtask = std::env::var_os("QUORATE_SKIPPED").is_some();
    if !is_run_by_xtask {
        // Written directly, because the test runner hides the `eprintln!` output of successful tests.
        let _ = stderr().write_all(note.as_bytes());
    }
}
