//! PostgreSQL: "Frontend/Backend Protocol", sections "Message Flow: Start-up" and "Message Formats".
//!
//! A server that is starting accepts connections and refuses sessions. So the check asks for a
//! session, and gives up when the server asks for a password.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{Stream, not_a};
use crate::status::Finding;

pub(super) async fn check(stream: &mut Stream) -> io::Result<Finding> {
    stream.write_all(&startup_message()).await?;
    loop {
        let kind = stream.read_u8().await?;
        let length = stream.read_u32().await?;
        // The length includes itself.
        let Some(length @ 0..=MESSAGE_MAX) = length.checked_sub(4) else {
            return Ok(not_a("PostgreSQL"));
        };
        let mut body = vec![0; length as usize];
        stream.read_exact(&mut body).await?;
        match kind {
            // AuthenticationOk. An error may still follow, such as that for too many sessions.
            b'R' if body == [0; 4] => {}
            // Any other authentication request: the server works and asks for a password.
            b'R' => return Ok(Finding::healthy()),
            // ReadyForQuery. The response is a Terminate message.
            b'Z' => {
                stream.write_all(b"X\0\0\0\x04").await?;
                return Ok(Finding::healthy());
            }
            b'E' => return Ok(refused(&body)),
            // NoticeResponse, ParameterStatus, BackendKeyData, NegotiateProtocolVersion.
            b'N' | b'S' | b'K' | b'v' => {}
            _ => return Ok(not_a("PostgreSQL")),
        }
    }
}

/// Longer than any message of the server before the first query, in bytes.
const MESSAGE_MAX: u32 = 64 << 10;

/// The database `postgres` and its user exist on nearly every server, which keeps the server's log
/// free of errors.
fn startup_message() -> Vec<u8> {
    let parameters = b"user\0postgres\0database\0postgres\0application_name\0quorate-health\0\0";
    let version: u32 = 3 << 16;
    let length = (8 + parameters.len()) as u32;
    [&length.to_be_bytes()[..], &version.to_be_bytes(), parameters].concat()
}

/// Judges an error message by its SQLSTATE ("Appendix A. PostgreSQL Error Codes").
fn refused(body: &[u8]) -> Finding {
    let field = |kind: u8| {
        let field = body.split(|byte| *byte == 0).find(|field| field.first() == Some(&kind));
        String::from_utf8_lossy(field.unwrap_or_default().get(1..).unwrap_or_default()).into_owned()
    };
    let code = field(b'C');
    let message = field(b'M');
    match &*code {
        // Unlike a server that is starting, one that is stopping won't come back. Only the text tells them apart. This
        // needs English `lc_messages`.
        "57P03" if message.contains("shutting down") => Finding::unhealthy(message),
        // cannot_connect_now: starting or in recovery; too_many_connections.
        "57P03" | "53300" => Finding::degraded(message),
        // PgBouncer has this code for all its errors. It names the limit that was reached: `(max_client_conn)`.
        "08P01" if message.contains("(max_") => Finding::degraded(message),
        // The server works, but refuses the user or has no such database.
        _ if code.starts_with("28") || code == "3D000" => Finding::healthy(),
        "08P01" if PGBOUNCER_REFUSALS.iter().any(|text| message.starts_with(text)) => {
            Finding::healthy()
        }
        _ => Finding::unhealthy(format!("{message} ({code})")),
    }
}

/// How a working PgBouncer refuses the check's user or database, or its unencrypted connection.
const PGBOUNCER_REFUSALS: [&str; 5] = [
    "\"trust\" authentication failed",
    "login rejected",
    "no such user",
    "no such database",
    "SSL required",
];
