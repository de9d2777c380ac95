//! Runs both programs once. Because this test exists, `cargo test` builds them, and the
//! end-to-end tests in `tests/` find them.

use std::process::Command;

#[test]
fn both_programs_print_their_version_and_data_formats() {
    for program in [env!("CARGO_BIN_EXE_quorated"), env!("CARGO_BIN_EXE_quoratectl")] {
        let output = Command::new(program).arg("--version").output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let expected = format!(" {} (reads data formats 2 to 5)\n", env!("CARGO_PKG_VERSION"));
        assert!(output.status.success() && text.ends_with(&expected), "{output:?}");
    }
}

#[test]
fn tokens_that_protect_less_than_they_seem_to_are_reported() {
    for (token, wanted) in
        [("", "api.token is empty"), ("a-secret-of-the-test", "also allows writes")]
    {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorated"));
        command.args(["--check-config", "--data-dir", env!("CARGO_TARGET_TMPDIR")]);
        command.env("QUORATE__API__TOKEN", token).env("QUORATE__API__READ_TOKEN", token);
        let output = command.env_remove("QUORATE_LOG").output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(said.contains(wanted), "{said}");
    }
}
