//! A raw HTTP connection, to send requests that an HTTP client refuses to send.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

use crate::unavailable::Unavailable;

/// A connection to the HTTP API of a node.
#[derive(Debug)]
pub struct RawHttp {
    stream: BufReader<TcpStream>,
}

/// An HTTP response.
#[derive(Debug, Clone)]
pub struct Reply {
    /// The status.
    pub status: u16,
    /// The headers, with lower-case names.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: Vec<u8>,
}

impl Reply {
    /// The value of a header.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// The body as JSON; null if it is not JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    /// The same response, if it is final.
    ///
    /// # Errors
    ///
    /// If there is no leader, or the outcome is unknown.
    pub fn settled(self) -> Result<Self, Unavailable> {
        Unavailable::check(&self.json())?;
        Ok(self)
    }

    /// Status, code and outcome, if the response is a complete problem document (RFC 9457).
    #[must_use]
    pub fn problem(&self) -> Option<(u16, String, String)> {
        let body = self.json();
        let text = |field: &str| body[field].as_str().map(str::to_owned);
        let whole = self.header("content-type") == Some("application/problem+json")
            && body["status"] == self.status
            && body["meta"]["node"].is_string()
            && ["type", "title", "detail"].iter().all(|field| body[field].is_string());
        if !whole {
            return None;
        }
        Some((self.status, text("code")?, text("outcome")?))
    }
}

impl RawHttp {
    /// Connects to `address`.
    pub fn connect(address: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        // Longer than the longest deadline of a request.
        stream.set_read_timeout(Some(Duration::from_secs(90)))?;
        Ok(Self { stream: BufReader::new(stream) })
    }

    /// Sends `bytes` unchanged.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.get_mut().write_all(bytes)
    }

    /// Sends a request with a body. `target` is sent unchanged, and `head` holds further header
    /// lines. Without a deadline in `head` the request gets the longest one.
    pub fn ask(&mut self, method: &str, target: &str, head: &str, body: &[u8]) -> io::Result<()> {
        let length = body.len();
        let patience = "quorate-deadline-ms: 60000\r\n";
        let patience = if head.contains("quorate-deadline-ms") { "" } else { patience };
        let first = format!("{method} {target} HTTP/1.1\r\nhost: localhost\r\n");
        let head = format!("{first}content-length: {length}\r\n{patience}{head}\r\n");
        self.send(head.as_bytes())?;
        self.send(body)
    }

    /// Receives a response. Use [`receive_head`](Self::receive_head) after a `HEAD` request.
    ///
    /// # Errors
    ///
    /// Those of the operating system; `UnexpectedEof` if the connection ends within the response;
    /// `InvalidData` if the response has no length.
    pub fn receive(&mut self) -> io::Result<Reply> {
        let mut reply = self.receive_head()?;
        self.receive_body(&mut reply)?;
        Ok(reply)
    }

    /// Receives a response without its body.
    pub fn receive_head(&mut self) -> io::Result<Reply> {
        let status = self.line()?;
        let status = status.split(' ').nth(1).and_then(|text| text.parse().ok());
        let status = status.ok_or(io::ErrorKind::UnexpectedEof)?;
        let mut headers = Vec::new();
        loop {
            let line = self.line()?;
            let Some((name, value)) = line.split_once(':') else { break };
            headers.push((name.to_lowercase(), value.trim().to_owned()));
        }
        Ok(Reply { status, headers, body: Vec::new() })
    }

    /// Receives the body after [`receive_head`](Self::receive_head).
    pub fn receive_body(&mut self, reply: &mut Reply) -> io::Result<()> {
        let length = reply.header("content-length").and_then(|text| text.parse().ok());
        reply.body.resize(length.ok_or(io::ErrorKind::InvalidData)?, 0);
        self.stream.read_exact(&mut reply.body)
    }

    /// Sends a request and receives the response.
    ///
    /// # Errors
    ///
    /// As [`ask`](Self::ask) and [`receive`](Self::receive).
    pub fn call(
        &mut self,
        method: &str,
        target: &str,
        head: &str,
        body: &[u8],
    ) -> io::Result<Reply> {
        self.ask(method, target, head, body)?;
        self.receive()
    }

    /// Receives a line, without its line break.
    ///
    /// # Errors
    ///
    /// Those of the operating system; `UnexpectedEof` if the connection has ended.
    pub fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        if self.stream.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(line.trim_end().to_owned())
    }
}
