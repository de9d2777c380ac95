//! How the demo asks a node to stop on each operating system.

#[cfg(unix)]
pub(crate) use unix::{ask_to_stop, node_input, stop_command, stop_when_asked};
#[cfg(windows)]
pub(crate) use windows::{ask_to_stop, node_input, stop_command, stop_when_asked};

/// With SIGTERM, which the node handles by itself.
#[cfg(unix)]
mod unix {
    use std::io;
    use std::process::{Child, Command, Stdio};

    pub(crate) fn node_input() -> Stdio {
        Stdio::null()
    }

    pub(crate) fn ask_to_stop(node: &mut Child) -> io::Result<()> {
        Command::new("kill").arg(node.id().to_string()).status().map(drop)
    }

    pub(crate) const fn stop_when_asked(_: &quorate::Node) {}

    pub(crate) fn stop_command(processes: &[String]) -> String {
        format!("kill {}", processes.join(" "))
    }
}

/// With a line on its standard input, because a console event would reach all nodes.
#[cfg(windows)]
mod windows {
    use std::io::{self, Write as _};
    use std::process::{Child, Stdio};

    pub(crate) fn node_input() -> Stdio {
        Stdio::piped()
    }

    pub(crate) fn ask_to_stop(node: &mut Child) -> io::Result<()> {
        node.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?.write_all(b"stop\n")
    }

    pub(crate) fn stop_when_asked(node: &quorate::Node) {
        let node = node.clone();
        let runtime = tokio::runtime::Handle::current();
        std::thread::spawn(move || {
            // The input ends without a line when the demo exits and keeps its nodes.
            if let Some(Ok(_)) = io::stdin().lines().next() {
                let _entered = runtime.enter();
                node.stop();
            }
        });
    }

    pub(crate) fn stop_command(processes: &[String]) -> String {
        format!("taskkill /F /PID {}", processes.join(" /PID "))
    }
}
