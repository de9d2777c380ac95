//! Restarts a child process that has crashed: `cargo run -p quorate-examples --example restart_a_child`
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! quorate-health = { git = "REPOSITORY", features = ["tokio"] }
//! quorate-tokio = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
use std::process::{Child, Command};
use std::{sync::Mutex, time::Duration};

use quorate_health::{Check, ComponentType, Health, Recovery};
use quorate_tokio::StopSignals;

static CHILD: Mutex<Option<Child>> = Mutex::new(None);

async fn check() -> Result<(), &'static str> {
    let child = &mut *CHILD.lock().unwrap();
    let runs = child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)));
    if runs { Ok(()) } else { Err("the child does not run") }
}

async fn restart() {
    *CHILD.lock().unwrap() = Command::new("sleep").arg("1000").spawn().ok();
    println!("started {CHILD:?}: kill it, and it is started again");
}

#[tokio::main]
async fn main() -> std::io::Result<()> {
    let mut signals = StopSignals::new()?;
    restart().await;
    let health = Health::start();
    let check =
        Check::from_fn("child", ComponentType::Service, check).every(Duration::from_secs(1));
    health.add(check.recover(Recovery::call(restart)));
    signals.next().await; // SIGTERM or Ctrl-C
    drop(health);
    CHILD.lock().unwrap().take().map_or(Ok(()), |mut child| child.kill())
}
