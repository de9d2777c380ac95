//! Follows each page of `docs/walkthroughs` in one shell, as its reader does. Only the ports differ.

use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use quorate_tests::{PATIENCE, binary, free_port, skip, wait_until};

/// Repeats the command `$1` until its output matches the pattern `$2`, in which all whitespace is single spaces.
const EXPECT: &str = r#"
expect() {
  local deadline=$((SECONDS + PATIENCE)) seen
  until seen=$(eval "$1" 2>&1 | tr -s ' \n' ' '); [[ ${seen% } == $2 ]]; do
    if ((SECONDS > deadline)); then
      printf '%s\nexpected: %s\nprinted: %s\n' "$1" "$2" "$seen"
      exit 1
    fi
    sleep 0.2
  done
}
trap 'echo "last command: $BASH_COMMAND"; tail -n 30 n?.log' EXIT
"#;

#[test]
fn an_update_fails_no_request() {
    follow(include_str!("../../../../docs/walkthroughs/zero-downtime.md"));
}

#[test]
fn an_isolated_region_stays_writable_and_converges() {
    follow(include_str!("../../../../docs/walkthroughs/regions.md"));
}

#[test]
fn a_cluster_recovers_from_the_loss_of_one_two_and_three_machines() {
    follow(include_str!("../../../../docs/walkthroughs/disaster-recovery.md"));
}

fn follow(page: &str) {
    for tool in ["bash", "curl", "python3"] {
        if Command::new(tool).arg("--version").output().is_err() {
            return skip("a walk-through", &format!("{tool} is not installed"));
        }
    }
    let directory = tempfile::tempdir().expect("a directory");
    let transcript = directory.path().join("transcript");
    let output = File::create(&transcript).expect("the directory is writable");
    let inherited = std::env::var("PATH").expect("the tools were found");

    let mut bash = Command::new("bash");
    bash.args(["-ec", &with_free_ports(&script(page))]).current_dir(&directory).process_group(0);
    bash.env("PATH", format!("{}:{inherited}", binary().with_file_name("").display()));
    bash.env("PATIENCE", PATIENCE.as_secs().to_string()).env("no_proxy", "127.0.0.1");
    bash.stdin(Stdio::null()).stdout(output.try_clone().expect("an open file")).stderr(output);
    let mut bash = bash.spawn().expect("bash starts");

    let status = wait_until(PATIENCE * 5, || bash.try_wait().expect("it is our child"));
    let group = format!("-{}", bash.id());
    let kill = Command::new("kill").args(["-KILL", "--", &group]).output().expect("kill runs");
    bash.wait().expect("it is our child");
    let transcript = fs::read_to_string(transcript).expect("text");
    assert!(status.is_some_and(|it| it.success()), "{status:?}, {kill:?}\n{transcript}");
}

/// The `sh` blocks of `page` as they are, and a call of `expect` for each command of its `console` blocks.
fn script(page: &str) -> String {
    let mut script = EXPECT.to_owned();
    for block in page.split("\n```").skip(1).step_by(2) {
        if let Some(commands) = block.strip_prefix("sh\n") {
            script += &format!("{commands}\n");
            continue;
        }
        let steps = block.strip_prefix("console\n$ ").expect("commands with their output");
        for step in steps.split("\n$ ") {
            let (command, output) = step.split_once('\n').unwrap_or((step, ""));
            let parts: Vec<String> = output.split("...").map(with_single_spaces).collect();
            script += &format!("expect '{command}' '{}'\n", parts.join("*"));
        }
    }
    script
}

fn with_single_spaces(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The pages append the number of a node to `:700` and `:800`, and their web server listens on 3000.
fn with_free_ports(script: &str) -> String {
    script
        .replace("3000", &free_port().to_string())
        .replace(":700", &format!(":{}", free_prefix()))
        .replace(":800", &format!(":{}", free_prefix()))
}

/// The leading digits of three free ports that end in 1, 2 and 3.
fn free_prefix() -> u16 {
    loop {
        let first = free_port();
        if first % 10 == 1 && free_port() == first + 1 && free_port() == first + 2 {
            return first / 10;
        }
    }
}
