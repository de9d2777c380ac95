//! A fast client of Redis. It is simple, because it shares the machine with the servers.
//!
//! It writes all commands at once, and then reads all answers. The crate `redis` takes 10 us more
//! per write, which would make Redis look slower than it is.

use std::io::{self, Write as _};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::load::{Connection, Copies};

/// The writes that a `WAIT` acknowledges.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waits {
    /// Each write has its own `WAIT`.
    Each,
    /// All writes of a pipeline share one `WAIT`.
    Together,
}

/// A connection to the master.
#[derive(Debug)]
pub(crate) struct RedisConnection {
    stream: TcpStream,
    replicas: usize,
    waits: Waits,
    request: Vec<u8>,
    answer: Vec<u8>,
}

impl RedisConnection {
    /// Connects to the master at `address`. Writes wait for `copies`, including the master.
    pub(crate) async fn open(address: &str, copies: Copies, waits: Waits) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let replicas = copies.replicas();
        let request = Vec::new();
        let answer = Vec::new();
        Ok(Self { stream, replicas, waits, request, answer })
    }

    /// Sends the number of `commands` in `request`, and reads their answers.
    async fn exchange(&mut self, commands: usize) -> Result<(), String> {
        let lost = |error: io::Error| format!("the connection to Redis was lost: {error}");
        self.stream.write_all(&self.request).await.map_err(lost)?;
        self.request.clear();
        self.answer.clear();
        // Redis answers `SET` and `WAIT` with one line each, also after an error.
        while self.answer.iter().filter(|byte| **byte == b'\n').count() < commands {
            if self.stream.read_buf(&mut self.answer).await.map_err(lost)? == 0 {
                return Err("Redis closed the connection".to_owned());
            }
        }
        check(&String::from_utf8_lossy(&self.answer), self.replicas)
    }
}

impl Connection for RedisConnection {
    async fn put(&mut self, key: &str, value: &str) -> Result<(), String> {
        add_set(&mut self.request, key, value);
        let waits = add_wait(&mut self.request, self.replicas);
        self.exchange(1 + waits).await
    }

    async fn put_all(&mut self, pairs: &[(String, String)]) -> Result<(), String> {
        let mut waits = 0;
        for (place, (key, value)) in pairs.iter().enumerate() {
            add_set(&mut self.request, key, value);
            if self.waits == Waits::Each || place + 1 == pairs.len() {
                waits += add_wait(&mut self.request, self.replicas);
            }
        }
        self.exchange(pairs.len() + waits).await
    }
}

fn add_set(request: &mut Vec<u8>, key: &str, value: &str) {
    let keys = key.len();
    let values = value.len();
    // Writing to a `Vec` cannot fail.
    let _ = write!(request, "*3\r\n$3\r\nSET\r\n${keys}\r\n{key}\r\n${values}\r\n{value}\r\n");
}

/// Adds a `WAIT`, unless no replica is required. Returns the number of added commands.
fn add_wait(request: &mut Vec<u8>, replicas: usize) -> usize {
    if replicas == 0 {
        return 0;
    }
    let _ = write!(request, "*3\r\n$4\r\nWAIT\r\n$1\r\n{replicas}\r\n$5\r\n{WAIT_MILLIS}\r\n");
    1
}

/// Checks that every `SET` succeeded and every `WAIT` reached enough replicas. After a timeout
/// `WAIT` returns a lower number instead of an error.
fn check(answers: &str, replicas: usize) -> Result<(), String> {
    let enough = |count: &str| count.parse::<usize>().is_ok_and(|count| count >= replicas);
    let good = |line: &str| line == "+OK" || line.strip_prefix(':').is_some_and(enough);
    match answers.lines().find(|line| !good(line)) {
        Some(line) => Err(format!("Redis answered `{line}`; {replicas} replicas were wanted")),
        None => Ok(()),
    }
}

/// The timeout of `WAIT`. `add_wait` relies on its five digits. It is far longer than any valid
/// result.
const WAIT_MILLIS: u32 = 10_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_encoded_in_the_redis_protocol() {
        let mut request = Vec::new();
        add_set(&mut request, "key", "four");
        add_wait(&mut request, 2);
        let text = "*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$4\r\nfour\r\n\
                    *3\r\n$4\r\nWAIT\r\n$1\r\n2\r\n$5\r\n10000\r\n";
        assert_eq!(request, text.as_bytes());
    }

    #[test]
    fn a_write_on_too_few_replicas_is_an_error() {
        assert_eq!(check("+OK\r\n:2\r\n+OK\r\n:1\r\n", 1), Ok(()));
        assert!(check("+OK\r\n:2\r\n+OK\r\n:1\r\n", 2).is_err());
        assert!(check("-OOM no memory\r\n:2\r\n", 1).is_err());
        assert!(check("+OK\r\n-ERR no\r\n", 1).is_err());
    }
}
