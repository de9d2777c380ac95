//! A fast client of quorate's HTTP API. It is simple, because it shares the machine with the
//! servers.
//!
//! It has one persistent connection and sends one request at a time, mostly with one system call to
//! write and one to read. It sends values without JSON where the API allows it, as etcd's protocol
//! does.

use std::io;
use std::io::Write as _;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::load::{Connection, LOCK_TTL};

/// A connection to a node's API.
#[derive(Debug)]
pub(crate) struct HttpConnection {
    stream: TcpStream,
    request: Vec<u8>,
    answer: Vec<u8>,
}

impl HttpConnection {
    pub(crate) async fn open(address: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, request: Vec::new(), answer: Vec::new() })
    }

    /// Transfers leadership to another node, and returns after the transfer.
    pub(crate) async fn transfer_leadership(&mut self) -> Result<(), String> {
        let json = "content-type: application/json\r\n";
        self.begin(format_args!("POST /v1/leader/transfer"), json, b"{}");
        self.exchange().await.map(|_| ())
    }

    /// Sets all `keys` to `value` in one transaction.
    pub(crate) async fn put_together(
        &mut self,
        keys: &[String],
        value: &str,
    ) -> Result<(), String> {
        let set = |key| format!("{{\"set\":{{\"key\":\"{key}\",\"value\":\"{value}\"}}}}");
        let body = format!("{{\"then\":[{}]}}", keys.iter().map(set).collect::<Vec<_>>().join(","));
        let json = "content-type: application/json\r\n";
        self.begin(format_args!("POST /v1/txn"), json, body.as_bytes());
        self.exchange().await.map(drop)
    }

    /// The revision of this node's own state.
    pub(crate) async fn applied_revision(&mut self) -> Result<u64, String> {
        self.begin(format_args!("GET /v1/status"), "", b"");
        let status: serde_json::Value =
            serde_json::from_slice(self.exchange().await?).map_err(|error| error.to_string())?;
        status["meta"]["revision"].as_u64().ok_or_else(|| "a status without a revision".to_owned())
    }

    /// Sends `request`, and returns the body of an answer with status 200.
    async fn exchange(&mut self) -> Result<&[u8], String> {
        self.stream.write_all(&self.request).await.map_err(lost)?;
        self.answer.clear();
        let (status, body, end) = loop {
            if self.stream.read_buf(&mut self.answer).await.map_err(lost)? == 0 {
                return Err("quorate closed the connection".to_owned());
            }
            if let Some(head) = head(&self.answer)? {
                break head;
            }
        };
        while self.answer.len() < end {
            if self.stream.read_buf(&mut self.answer).await.map_err(lost)? == 0 {
                return Err("quorate closed the connection".to_owned());
            }
        }
        let body = &self.answer[body..end];
        if status == 200 {
            return Ok(body);
        }
        Err(format!("quorate answered {status}: {}", String::from_utf8_lossy(body)))
    }

    fn begin(&mut self, line: std::fmt::Arguments<'_>, headers: &str, body: &[u8]) {
        self.request.clear();
        // Writing to a `Vec` cannot fail.
        let _ = write!(
            self.request,
            "{line} HTTP/1.1\r\nhost: localhost\r\n{headers}content-length: {}\r\n\r\n",
            body.len()
        );
        self.request.extend_from_slice(body);
    }
}

fn lost(error: io::Error) -> String {
    format!("the connection to quorate was lost: {error}")
}

/// The status, and the start and end of the body; `None` until the head is complete.
fn head(answer: &[u8]) -> Result<Option<(u16, usize, usize)>, String> {
    let mut headers = [httparse::EMPTY_HEADER; 16];
    let mut response = httparse::Response::new(&mut headers);
    let parsed = response.parse(answer).map_err(|error| format!("invalid HTTP answer: {error}"))?;
    let httparse::Status::Complete(body) = parsed else { return Ok(None) };
    let length = response
        .headers
        .iter()
        .find(|header| header.name.eq_ignore_ascii_case("content-length"))
        .and_then(|header| std::str::from_utf8(header.value).ok()?.parse::<usize>().ok())
        .ok_or("an answer without a length")?;
    Ok(Some((response.code.unwrap_or(0), body, body + length)))
}

/// Whether `body` contains `text`.
fn contains_text(body: &[u8], text: &str) -> bool {
    body.windows(text.len()).any(|window| window == text.as_bytes())
}

impl Connection for HttpConnection {
    async fn put(&mut self, key: &str, value: &str) -> Result<(), String> {
        let raw = "content-type: application/octet-stream\r\n";
        self.begin(format_args!("PUT /v1/kv/{key}"), raw, value.as_bytes());
        let body = self.exchange().await?;
        // Checks the number of copies, because the benchmark compares writes with equal guarantees.
        if contains_text(body, "\"copies\":2") || contains_text(body, "\"copies\":3") {
            return Ok(());
        }
        Err(format!("acknowledged without a majority: {}", String::from_utf8_lossy(body)))
    }

    async fn get(&mut self, key: &str) -> Result<(), String> {
        let raw = "accept: application/octet-stream\r\n";
        self.begin(format_args!("GET /v1/kv/{key}"), raw, b"");
        let value = self.exchange().await?;
        if value.len() == crate::load::VALUE_BYTES {
            return Ok(());
        }
        Err(format!("a value of {} bytes", value.len()))
    }

    async fn lock_as(&mut self, name: &str, owner: &str) -> Result<(), String> {
        let json = "content-type: application/json\r\n";
        let ttl_ms = LOCK_TTL.as_millis();
        let body = format!("{{\"owner\":\"{owner}\",\"ttl_ms\":{ttl_ms},\"timeout_ms\":30000}}");
        self.begin(format_args!("POST /v1/locks/{name}/acquire"), json, body.as_bytes());
        let acquired: serde_json::Value =
            serde_json::from_slice(self.exchange().await?).map_err(|error| error.to_string())?;
        let body = format!("{{\"fencing_token\":{}}}", acquired["fencing_token"]);
        self.begin(format_args!("POST /v1/locks/{name}/release"), json, body.as_bytes());
        self.exchange().await.map(drop)
    }

    async fn swap(&mut self, key: &str, old: &str, new: &str) -> Result<(), String> {
        let body = format!("{{\"expected\":\"{old}\",\"value\":\"{new}\"}}");
        let json = "content-type: application/json\r\n";
        self.begin(format_args!("POST /v1/kv/{key}/cas"), json, body.as_bytes());
        let body = self.exchange().await?;
        if contains_text(body, "\"swapped\":true") {
            return Ok(());
        }
        Err(format!("not swapped: {}", String::from_utf8_lossy(body)))
    }
}
