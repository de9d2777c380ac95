//! MariaDB and MySQL: "Connection Phase" of the MariaDB protocol documentation.
//!
//! After 100 connections that end before their login, the server blocks the whole host
//! (`max_connect_errors`). So the check answers the greeting with a login as user `quorate` without
//! a password. A refused login does not count towards that limit, but a response of the wrong length does.
//!
//! For an unknown user the server asks as for any other of its accounts, so every plugin can occur.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{Stream, not_a};
use crate::status::Finding;

pub(super) async fn check(stream: &mut Stream) -> io::Result<Finding> {
    let (_, greeting) = read_packet(stream).await?;
    match greeting.first() {
        Some(&PROTOCOL_VERSION) => write_packet(stream, 1, &login()).await?,
        Some(&ERROR) => return Ok(refused(&greeting)),
        _ => return Ok(not_a("MariaDB")),
    }
    let mut has_switched = false;
    loop {
        let (number, answer) = read_packet(stream).await?;
        match answer.first() {
            Some(&OK) => {
                write_packet(stream, 0, &[COMMAND_QUIT]).await?;
                return Ok(Finding::healthy());
            }
            Some(&ERROR) => return Ok(refused(&answer)),
            Some(&SWITCH_AUTHENTICATION) => {
                has_switched = true;
                write_packet(stream, number.wrapping_add(1), no_password(&answer[1..])).await?;
            }
            // The plugin goes on to ask for a password, as `parsec` does.
            Some(_) if has_switched => return Ok(Finding::healthy()),
            _ => return Ok(not_a("MariaDB")),
        }
    }
}

const PROTOCOL_VERSION: u8 = 10;
const OK: u8 = 0x00;
const ERROR: u8 = 0xff;
const SWITCH_AUTHENTICATION: u8 = 0xfe;
const COMMAND_QUIT: u8 = 0x01;

/// The "Handshake Response Packet".
fn login() -> Vec<u8> {
    // CLIENT_PROTOCOL_41, SECURE_CONNECTION and PLUGIN_AUTH.
    let capabilities: u32 = 1 << 9 | 1 << 15 | 1 << 19;
    let packet_max: u32 = 1 << 20;
    let utf8: u8 = 33;
    let mut login = [&capabilities.to_le_bytes()[..], &packet_max.to_le_bytes(), &[utf8]].concat();
    login.extend([0; 23]);
    login.extend(b"quorate\0\0mysql_native_password\0");
    login
}

/// The response without a password to a request that begins with the name of a plugin.
fn no_password(request: &[u8]) -> &'static [u8] {
    // A signature.
    if request.starts_with(b"client_ed25519\0") { &[0; 64] } else { &[] }
}

/// Judges an "ERR Packet" by its code ("MariaDB Error Codes").
fn refused(packet: &[u8]) -> Finding {
    let [_, low, high, message @ ..] = packet else { return not_a("MariaDB") };
    // `#` and five characters of an SQLSTATE may precede the message.
    let state_length = if message.first() == Some(&b'#') { 6 } else { 0 };
    let message = String::from_utf8_lossy(message.get(state_length..).unwrap_or_default());
    match u16::from_le_bytes([*low, *high]) {
        // Access denied in several forms, or only with encryption: the server works.
        1044 | 1045 | 1251 | 1698 | 3159 | 4151 => Finding::healthy(),
        // Too many connections.
        1040 | 1203 => Finding::degraded(message),
        code => Finding::unhealthy(format!("{message} ({code})")),
    }
}

/// Reads a packet and its sequence number.
async fn read_packet(stream: &mut Stream) -> io::Result<(u8, Vec<u8>)> {
    let header = stream.read_u32_le().await?;
    let length = header & 0x00ff_ffff;
    let number = (header >> 24) as u8;
    if length > PACKET_MAX {
        // No packet before the first query is that long. `check` refuses an empty one.
        return Ok((number, Vec::new()));
    }
    let mut packet = vec![0; length as usize];
    stream.read_exact(&mut packet).await?;
    Ok((number, packet))
}

const PACKET_MAX: u32 = 64 << 10;

async fn write_packet(stream: &mut Stream, number: u8, body: &[u8]) -> io::Result<()> {
    let header = body.len() as u32 | u32::from(number) << 24;
    stream.write_all(&[&header.to_le_bytes(), body].concat()).await
}
