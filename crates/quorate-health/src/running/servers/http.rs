//! HTTP/1.1, as in RFC 9112, sections 3 (request line) and 4 (status line), and RFC 9110, section 15.2 (interim
//! responses).

use std::io;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use tokio::io::AsyncWriteExt as _;

use super::{Server, ServerCheck, Stream, not_a, read_line};
use crate::status::Finding;

/// The checker for a URL that begins with `http://`.
pub(in crate::running) fn http(url: &str) -> ServerCheck {
    // The check of an invalid URL fails with the address in its text.
    let rest = url.strip_prefix("http://").unwrap_or(url);
    let rest = rest.split('#').next().unwrap_or_default();
    let path_at = rest.find(['/', '?']).unwrap_or(rest.len());
    let (host, path) = rest.split_at(path_at);
    let slash = if path.starts_with('/') { "" } else { "/" };
    let path = utf8_percent_encode(path, FORBIDDEN);
    let request = format!(
        "GET {slash}{path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: quorate-health\r\nAccept: */*\r\n\
         Connection: close\r\n\r\n"
    );
    let has_port = host.rsplit(']').next().is_some_and(|end| end.contains(':'));
    let address = if has_port { host.to_owned() } else { format!("{host}:80") };
    ServerCheck::new(Server::Http(request), address)
}

/// The characters that a request line cannot contain.
const FORBIDDEN: &AsciiSet = &CONTROLS.add(b' ');

pub(super) async fn check(stream: &mut Stream, request: &str) -> io::Result<Finding> {
    stream.write_all(request.as_bytes()).await?;
    loop {
        let line = read_line(stream).await?;
        let status = line.strip_prefix("HTTP/1.").and_then(|rest| rest.split(' ').nth(1));
        return Ok(match status.and_then(|status| status.parse().ok()) {
            // The final response follows the header of an interim one.
            Some(100..=199) => {
                while !read_line(stream).await?.is_empty() {}
                continue;
            }
            Some(200..=399) => Finding::healthy(),
            Some(0..=u16::MAX) => Finding::unhealthy(line),
            None => not_a("HTTP"),
        });
    }
}
