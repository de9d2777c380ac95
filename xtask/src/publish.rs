//! `cargo xtask publish`: uploads the crates that the registry lacks.

use std::process::ExitCode;
use std::time::Duration;

use xtask::{root, say};

use crate::cargo::{cargo, cargo_command, libraries};

const HELP: &str = "\
Verifies all crates, and publishes those whose current version the registry lacks. Run `cargo login` first.

The registry accepts five new crates at once, and then one every ten minutes, so the first release takes over four
hours. You can interrupt this command at any time, and run it again.

Usage: cargo xtask publish";

const REPOSITORY: &str = env!("CARGO_PKG_REPOSITORY");

/// The registry's interval between new crates, and a margin.
const PAUSE: Duration = Duration::from_secs(610);

pub(crate) fn run(options: &[String]) -> ExitCode {
    if !options.is_empty() {
        return crate::print_help(options, HELP);
    }
    if !REPOSITORY.starts_with("https://") {
        say("set `repository` in Cargo.toml to the URL of this repository, and commit that");
        return ExitCode::FAILURE;
    }
    let publish = |flag, packages: &[String]| {
        let packages = packages.iter().map(String::as_str);
        cargo(&["publish", "--locked", flag].into_iter().chain(packages).collect::<Vec<_>>())
    };
    let upload = |packages: &[String]| {
        // What the registry has afterwards decides, because an upload may succeed without a response.
        publish("--no-verify", packages);
    };
    let all = [libraries(root()), vec!["--package=quorate-node".to_owned()]].concat();
    let is_done = publish("--dry-run", &all) && upload_all(all, is_published, upload, pause);
    ExitCode::from(u8::from(!is_done))
}

/// Uploads in rounds, and gives up if one after a pause makes no progress.
fn upload_all(
    mut missing: Vec<String>,
    is_published: impl Fn(&str) -> bool,
    upload: impl Fn(&[String]),
    pause: impl Fn(),
) -> bool {
    missing.retain(|package| !is_published(package));
    let mut has_paused = false;
    while !missing.is_empty() {
        let before = missing.len();
        upload(&missing);
        missing.retain(|package| !is_published(package));
        if has_paused && missing.len() == before {
            say(
                "The rate limit is not the cause. Fix the error above, and run this command again.",
            );
            return false;
        }
        if !missing.is_empty() {
            say(&format!(
                "{} crates are left. Waiting {PAUSE:?} for the rate limit.",
                missing.len()
            ));
            pause();
            has_paused = true;
        }
    }
    say("All crates are published.");
    true
}

/// A crate with the same name and version but another repository isn't ours, so its upload must fail.
fn is_published(option: &str) -> bool {
    let name = option.trim_start_matches("--package=");
    let mut info = cargo_command();
    info.args(["info", "--registry=crates-io", &format!("{name}@{}", env!("CARGO_PKG_VERSION"))]);
    info.output().is_ok_and(|output| {
        String::from_utf8_lossy(&output.stdout).split_whitespace().any(|word| word == REPOSITORY)
    })
}

#[expect(clippy::disallowed_methods, reason = "only time lifts a rate limit")]
fn pause() {
    std::thread::sleep(PAUSE);
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use super::*;

    /// Publishes eight crates, of which the registry has the first `known`. It accepts `burst` more at once, and `refill` after
    /// each pause. Returns the result and the number of pauses.
    fn publish(known: usize, burst: usize, refill: usize) -> (bool, usize) {
        let all: Vec<String> = (0..8).map(|n| n.to_string()).collect();
        let registry = RefCell::new(all[..known].to_vec());
        let allowed = Cell::new(burst);
        let pauses = Cell::new(0);
        let is_published = |name: &str| registry.borrow().iter().any(|it| it == name);
        let upload = |names: &[String]| {
            assert!(
                !names.iter().any(|name| is_published(name)),
                "cargo refuses a published version"
            );
            registry.borrow_mut().extend(names.iter().take(allowed.replace(0)).cloned());
        };
        let pause = || {
            allowed.set(refill);
            pauses.set(pauses.get() + 1);
        };
        (upload_all(all, is_published, upload, pause), pauses.get())
    }

    #[test]
    fn it_waits_for_the_rate_limit_resumes_and_stops_at_another_error() {
        assert_eq!(publish(0, 30, 1), (true, 0));
        assert_eq!(publish(0, 5, 1), (true, 3));
        assert_eq!(publish(6, 0, 1), (true, 2));
        assert_eq!(publish(8, 0, 0), (true, 0));
        assert_eq!(publish(0, 5, 0), (false, 1));
    }
}
