//! Parses the URL of a server, and the string form of a check. The grammar of that form is ambiguous, so it is frozen:
//! new options belong to the tables that `quorate-config` reads.

mod options;
mod shell_quoting;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::str::FromStr;

use quorate_core::is_address;

use self::options::Options;
use super::Check;
use super::disk_space::Free;

/// Why a string cannot be parsed as a check.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidCheck {
    /// The text has another form.
    #[error(
        "a check has the form NAME=KIND://ADDRESS, such as db=postgres://127.0.0.1:5432, and a line of its own"
    )]
    Form,
    /// The kind of check is not known.
    #[error(
        "`{0}` is not a kind of check: use tcp, http, postgres, mariadb, redis, rabbitmq, nats, disk or \
         exec"
    )]
    Kind(String),
    /// The protocol is encrypted.
    #[error("checks speak plain text only, not `{0}`: use {instead}", instead = instead_of(.0))]
    Encrypted(String),
    /// The address is not `host:port`.
    #[error("`{0}` is not an address: write host:port, such as 10.0.0.5:5432 or [::1]:5432")]
    Address(String),
    /// The address contains a password, which the text of this error does not repeat.
    #[error(
        "a check takes no password, because the API shows its text: remove the part before `@`"
    )]
    Credentials,
    /// The URL of an `http` check contains a password, which the text of this error does not repeat.
    #[error(
        "an `http` check takes no password, because the API shows its text: use a command with a variable, as in \
         `exec:curl -fsS -u \"app:$PASSWORD\" http://HOST/ || exit 2`"
    )]
    HttpCredentials,
    /// An option is not known.
    #[error(
        "`{0}` is not an option of this check: use critical, alive, every, timeout, recover, and free for \
         a disk, remove the parameters of a program, and write an argument with `?` or `&` in quotes"
    )]
    Option(String),
    /// The value of an option cannot be read.
    #[error("`{value}` is not a valid value for `{option}`: write it as in `{option}={example}`")]
    Value {
        /// The option.
        option: &'static str,
        /// Its value.
        value: String,
        /// A value that can be read.
        example: &'static str,
    },
    /// A command or a path is empty.
    #[error("`{0}:` must be followed by a command or a path")]
    Empty(String),
    /// A disk check lacks its limit.
    #[error("a disk check needs its limit: add `?free=1GiB`")]
    FreeMissing,
    /// [`Check::url`] can't check this URL.
    #[error(
        "write the URL as SCHEME://HOST:PORT with http, tcp, postgres, mariadb, redis, rabbitmq or nats, and with \
         parameters only for http; for TLS or a password, run a command such as `curl -fsS`"
    )]
    Url,
}

/// Reads `NAME=KIND://ADDRESS?OPTION=VALUE&OPTION=VALUE`, for example:
///
/// - `db=postgres://10.0.0.5:5432?critical=true`
/// - `cache=redis://127.0.0.1?every=5s&recover=systemctl restart redis`
/// - `data=disk:/var/lib/app?free=1GiB`
/// - `load=exec:/usr/lib/nagios/plugins/check_load -w 4`
///
/// The URL of a database may name a user and a database, as in `postgres://app@10.0.0.5/shop`. The check needs
/// neither. All text after `recover=` is the command, except for options of the check at its end.
impl FromStr for Check {
    type Err = InvalidCheck;

    fn from_str(text: &str) -> Result<Self, InvalidCheck> {
        let (name, target, options) = read(text)?;
        Ok(options.apply(Self::of(name, target)))
    }
}

impl Check {
    /// Checks the server at `url`, such as `postgres://app@10.0.0.5/shop`. The schemes are `http`, `tcp`, `postgres`,
    /// `mariadb`, `redis`, `rabbitmq` and `nats`. Only `http` takes parameters, all of which go to the server.
    pub fn url(name: &str, url: &str) -> Result<Self, InvalidCheck> {
        let (scheme, host) = url.split_once("://").ok_or(InvalidCheck::Url)?;
        let scheme = scheme.trim_start_matches("jdbc:").split('+').next().unwrap_or_default();
        if scheme != "http" && host.contains('?') {
            return Err(InvalidCheck::Url);
        }
        match server(scheme, host) {
            Ok(target) => Ok(Self::of(name, target)),
            // The advice of these errors is in the string form.
            Err(
                InvalidCheck::Form
                | InvalidCheck::Kind(_)
                | InvalidCheck::Encrypted(_)
                | InvalidCheck::HttpCredentials,
            ) => Err(InvalidCheck::Url),
            Err(error) => Err(error),
        }
    }

    fn of(name: &str, target: Target) -> Self {
        match target {
            Target::Tcp(address) => Self::tcp(name, address),
            Target::Http(url) => Self::http(name, url),
            Target::Postgres(address) => Self::postgres(name, address),
            Target::MariaDb(address) => Self::mariadb(name, address),
            Target::Redis(address) => Self::redis(name, address),
            Target::RabbitMq(address) => Self::rabbitmq(name, address),
            Target::Nats(address) => Self::nats(name, address),
            Target::Disk(path, free) => Self::disk(name, path).free(free),
            Target::Exec(command) => Self::exec(name, command),
        }
    }
}

/// The check to use for a server with an encrypted protocol.
fn instead_of(kind: &str) -> &'static str {
    match kind {
        "https" => "a command, as in `exec:curl -fsS https://HOST/ || exit 2`",
        _ => "a `tcp` check of the port, as in `tcp://HOST:PORT`",
    }
}

/// The examined part of a check in text form.
#[derive(Debug, PartialEq, Eq)]
enum Target {
    Tcp(String),
    Http(String),
    Postgres(String),
    MariaDb(String),
    Redis(String),
    RabbitMq(String),
    Nats(String),
    Disk(String, Free),
    Exec(String),
}

/// The name, the target and the options.
fn read(text: &str) -> Result<(&str, Target, Options), InvalidCheck> {
    let (name, target) = text.split_once('=').ok_or(InvalidCheck::Form)?;
    // A JDBC URL begins with `jdbc:`, and SQLAlchemy names a driver, as in `mysql+pymysql:`.
    let target = target.strip_prefix("jdbc:").unwrap_or(target);
    let (kind, rest) = target.split_once(':').ok_or(InvalidCheck::Form)?;
    if name.is_empty() || name.contains("://") || kind.contains(['/', '?', '@']) {
        return Err(InvalidCheck::Form);
    }
    let kind = kind.split('+').next().unwrap_or_default();
    let split = match kind {
        "exec" => Options::split_command,
        "http" => Options::split_http,
        _ => Options::split,
    };
    let (target, options) = split(rest)?;
    // The rest of a URL or a command may contain any text. Elsewhere it is a wrong option.
    let takes_any_text = matches!(kind, "http" | "exec");
    let behind_and = || target.split_once('&').filter(|(_, behind)| behind.contains('='));
    if !takes_any_text && let Some((_, unknown)) = target.split_once('?').or_else(behind_and) {
        if unknown.contains('@') {
            return Err(InvalidCheck::Credentials);
        }
        let option = unknown.split(['=', '&']).next().unwrap_or_default();
        return Err(InvalidCheck::Option(option.to_owned()));
    }
    if options.free.is_some() && kind != "disk" {
        return Err(InvalidCheck::Option("free".to_owned()));
    }
    let target = match kind {
        "disk" | "exec" if target.trim().is_empty() => {
            return Err(InvalidCheck::Empty(kind.to_owned()));
        }
        // Two slashes, as in `disk://var/lib`, begin an absolute path, too.
        "disk" => Target::Disk(target, options.free.ok_or(InvalidCheck::FreeMissing)?),
        "exec" => Target::Exec(target),
        _ => server(kind, target.strip_prefix("//").unwrap_or(&target))?,
    };
    Ok((name, target, options))
}

/// The server of the URL `KIND://HOST`.
fn server(kind: &str, host: &str) -> Result<Target, InvalidCheck> {
    Ok(match kind {
        "tcp" => Target::Tcp(address(host, None)?),
        "http" => {
            let authority = host.split(['/', '?', '#']).next().unwrap_or_default();
            let has_password = host.contains('@');
            let hide = |error| if has_password { InvalidCheck::HttpCredentials } else { error };
            address(authority, Some(80)).map_err(hide)?;
            Target::Http(format!("http://{host}"))
        }
        "postgres" | "postgresql" => Target::Postgres(database(host, 5432)?),
        "mariadb" | "mysql" => Target::MariaDb(database(host, 3306)?),
        "redis" => Target::Redis(database(host, 6379)?),
        "rabbitmq" | "amqp" => Target::RabbitMq(database(host, 5672)?),
        "nats" => Target::Nats(database(host, 4222)?),
        "https" | "rediss" | "amqps" | "tls" => {
            return Err(InvalidCheck::Encrypted(kind.to_owned()));
        }
        _ => return Err(InvalidCheck::Kind(kind.to_owned())),
    })
}

/// The address in the URL of a database, `USER@HOST:PORT/DATABASE`.
fn database(url: &str, port: u16) -> Result<String, InvalidCheck> {
    // A password may contain any character.
    let (user, host) = url.rsplit_once('@').unwrap_or(("", url));
    if user.contains(':') {
        return Err(InvalidCheck::Credentials);
    }
    address(host.split('/').next().unwrap_or_default(), Some(port))
}

/// Adds the default port to a host without one.
fn address(host: &str, port: Option<u16>) -> Result<String, InvalidCheck> {
    if host.contains('@') {
        return Err(InvalidCheck::Credentials);
    }
    let with_port = port.map(|port| format!("{host}:{port}"));
    let candidates = [Some(host.to_owned()), with_port];
    // A list of hosts or the path of a socket would become a name that no server has.
    let is_in_name = |c: char| c.is_alphanumeric() || matches!(c, '-' | '.' | '_' | ':');
    let is_host = |address: &str| {
        if address.starts_with('[') {
            address.parse::<SocketAddr>().is_ok()
        } else {
            address.chars().all(is_in_name)
        }
    };
    let address =
        candidates.into_iter().flatten().find(|address| is_address(address) && is_host(address));
    address.ok_or_else(|| not_an_address(host))
}

fn not_an_address(host: &str) -> InvalidCheck {
    // Several checks in one line, separated by commas.
    if host.contains(',') && host.contains('=') {
        return InvalidCheck::Form;
    }
    // If the host is missing, as in `app:secret`, the password stands in place of the port.
    let is_port = |text: &str| text.chars().all(|c| c.is_ascii_digit() || c == ':');
    let shown = match host.split_once(':') {
        Some((name, port)) if !name.starts_with('[') && !is_port(port) => &host[..=name.len()],
        _ => host,
    };
    InvalidCheck::Address(shown.to_owned())
}
