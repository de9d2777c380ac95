//! Parses `sslmode` and the other TLS options of a connection string, with the defaults of libpq.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use crate::connection::connection_string::Options;

/// The options that `tokio-postgres` leaves to its TLS connector.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TlsOptions {
    pub(super) mode: SslMode,
    /// A file with CA certificates, or `system`.
    pub(super) root: Option<PathBuf>,
    pub(super) cert: Option<PathBuf>,
    pub(super) key: Option<PathBuf>,
    /// The allowed versions of TLS 1.
    pub(super) minor_versions: RangeInclusive<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SslMode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

pub(super) fn take_tls(options: &mut Options, home: Option<&Path>) -> Result<TlsOptions, String> {
    let mut take_file = |option: &str, default_name: &str| {
        if let Some(file) = options.remove(option) {
            return Some(PathBuf::from(file));
        }
        let default = home?.join(".postgresql").join(default_name);
        default.is_file().then_some(default)
    };
    let root = take_file("sslrootcert", "root.crt");
    let cert = take_file("sslcert", "postgresql.crt");
    let key = take_file("sslkey", "postgresql.key");
    let is_system = root.as_deref() == Some(Path::new("system"));
    let mut mode = match options.remove("sslmode").map(|mode| mode.to_ascii_lowercase()).as_deref()
    {
        Some("verify-full") => SslMode::VerifyFull,
        None if is_system => SslMode::VerifyFull,
        // Anybody can get a certificate from a public CA.
        Some(_) if is_system => {
            return Err("`sslrootcert=system` needs `sslmode=verify-full`".to_owned());
        }
        Some("disable") => SslMode::Disable,
        None | Some("allow" | "prefer") => SslMode::Prefer,
        Some("require") => SslMode::Require,
        Some("verify-ca") => SslMode::VerifyCa,
        Some(_) => {
            return Err(
                "`sslmode` must be disable, allow, prefer, require, verify-ca or verify-full"
                    .to_owned(),
            );
        }
    };
    let is_socket =
        options.get("host").is_some_and(|hosts| hosts.split(',').all(|host| host.starts_with('/')));
    if is_socket && !options.contains_key("hostaddr") {
        mode = SslMode::Disable;
    }
    let negotiated = match mode {
        SslMode::Disable => "disable",
        SslMode::Prefer => "prefer",
        _ => "require",
    };
    options.insert("sslmode".to_owned(), negotiated.to_owned());
    let lowest = take_minor_version(options, "ssl_min_protocol_version")?.unwrap_or(0);
    let highest = take_minor_version(options, "ssl_max_protocol_version")?.unwrap_or(3);
    let minor_versions = lowest..=highest;
    if mode == SslMode::Disable {
        // The files need not exist.
        return Ok(TlsOptions { mode, root: None, cert: None, key: None, minor_versions });
    }
    Ok(TlsOptions { mode, root, cert, key, minor_versions })
}

fn take_minor_version(options: &mut Options, option: &str) -> Result<Option<usize>, String> {
    let Some(value) = options.remove(option) else { return Ok(None) };
    let versions = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];
    let minor = versions.iter().position(|version| version.eq_ignore_ascii_case(&value));
    minor.map(Some).ok_or_else(|| format!("`{option}` must be TLSv1.2 or TLSv1.3"))
}
