//! HTTP clients that know only the load balancer, and never retry.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::clock::{now, wait_until};

pub(super) struct Clients {
    threads: Vec<JoinHandle<()>>,
    log: Arc<Log>,
}

#[derive(Default)]
struct Log {
    is_over: AtomicBool,
    /// When each request ended, and the machine that served it.
    responses: Mutex<Vec<(Instant, io::Result<String>)>>,
}

impl Clients {
    pub(super) fn start(port: u16, count: usize, timeout: Duration) -> Self {
        let log = Arc::<Log>::default();
        let client = |_| {
            let log = Arc::clone(&log);
            thread::spawn(move || {
                while wait_until(PAUSE, || log.is_over.load(Relaxed).then_some(())).is_none() {
                    let response = get(port, timeout);
                    log.responses.lock().expect("no panic").push((now(), response));
                }
            })
        };
        Self { threads: (0..count).map(client).collect(), log }
    }

    pub(super) fn first_served_by(&self, machine: &str, since: Instant) -> Option<Instant> {
        let responses = self.log.responses.lock().expect("no panic");
        let served = responses.iter().filter(|(_, by)| by.as_ref().is_ok_and(|by| by == machine));
        served.map(|(at, _)| *at).find(|at| *at > since)
    }

    /// Returns the number of requests, and their errors.
    pub(super) fn finish(self) -> (usize, Vec<String>) {
        let log = Arc::clone(&self.log);
        drop(self);
        let responses = log.responses.lock().expect("no panic");
        let errors = responses.iter().filter_map(|(_, response)| response.as_ref().err());
        (responses.len(), errors.map(ToString::to_string).collect())
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.log.is_over.store(true, Relaxed);
        for thread in self.threads.drain(..) {
            thread.join().expect("no panic");
        }
    }
}

fn get(port: u16, timeout: Duration) -> io::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(b"GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
    if head.split(' ').nth(1) == Some("200") && !body.is_empty() {
        return Ok(body.to_owned());
    }
    Err(io::Error::other(response))
}

/// The time between two requests of a client.
const PAUSE: Duration = Duration::from_millis(20);
