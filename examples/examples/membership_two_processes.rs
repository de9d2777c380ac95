//! A member joins a cluster by gossip and prints the events of the other members, until SIGTERM or Ctrl-C.
//! Run it in two terminals: `cargo run -p quorate-examples --example membership_two_processes -- 7946`, then `.. -- 7947 127.0.0.1:7946`
//!
//! Press Ctrl-C in one terminal, and the other one prints `Left`. Kill a process instead, and the other one
//! prints `Unreachable`, then `Dead`. With `-- --spawn` the first process starts the second one itself.
//!
//! In a project of your own, beside a checkout of quorate:
//!
//! ```toml
//! [dependencies]
//! anyhow = "1"
//! quorate-membership = { git = "REPOSITORY", features = ["tokio"] }
//! quorate-tokio = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```

use std::process::{Command, Stdio};

use anyhow::Context as _;
use quorate_membership::{Event, Events, Membership, Notification, Options, Running};
use quorate_tokio::StopSignals;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.first().is_some_and(|first| first == "--spawn") {
        return spawn().await;
    }
    let port = arguments.first().context("name a port, or --spawn")?;
    let port: u16 = port.parse().context("the first argument is a port")?;
    let options = Options::new("example").bind(([127, 0, 0, 1], port).into());
    let node = Membership::start(options.seeds(arguments.get(1))).await?;
    // A process that `--spawn` has started leaves when its parent closes the pipe.
    let has_parent = arguments.get(2).is_some_and(|third| third == "--until-stdin-ends");
    println!("{} listens on {}", node.id(), node.local_addr());
    let mut events = node.events();
    let mut signals = StopSignals::new()?;
    tokio::select! {
        () = watch(&node, &mut events, |_| false) => {}
        () = signals.next() => {}
        () = stdin_ended(), if has_parent => {}
    }
    node.leave().await?;
    println!("{} has left", node.id());
    Ok(())
}

/// Prints events up to the first for which `is_last` is true, or until the membership ends.
async fn watch(node: &Running, events: &mut Events, is_last: impl Fn(&Event) -> bool) {
    while let Some(notification) = events.next().await {
        match notification {
            Notification::Event(event) => {
                println!("{}: {event:?}", node.id());
                if is_last(&event) {
                    return;
                }
            }
            Notification::Missed(events) => println!("{}: missed {events} events", node.id()),
        }
    }
}

/// Returns when the parent closes the pipe to this process, or has ended.
async fn stdin_ended() {
    let wait = || std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
    // After an error nothing more comes from the pipe, either.
    let _ = tokio::task::spawn_blocking(wait).await;
}

/// Starts a second process, waits until it has joined, and then lets it leave.
async fn spawn() -> anyhow::Result<()> {
    let node = Membership::start(Options::new("example")).await?;
    // Subscribed before the second process starts, so that no event is missed.
    let mut events = node.events();
    let mut child = Command::new(std::env::current_exe()?)
        .args(["0", node.advertised(), "--until-stdin-ends"])
        .stdin(Stdio::piped())
        .spawn()?;
    watch(&node, &mut events, |event| matches!(event, Event::Joined { .. })).await;
    drop(child.stdin.take());
    watch(&node, &mut events, |event| matches!(event, Event::Left { .. })).await;
    tokio::task::spawn_blocking(move || child.wait()).await??;
    node.leave().await?;
    Ok(())
}
