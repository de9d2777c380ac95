//! Turns the URL of a server into a check.

use std::net::SocketAddr;

use quorate_core::is_address;

use super::Check;

/// Why a URL can't be checked. The text never repeats the URL, which may contain a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidCheck {
    /// The scheme is unknown, or takes no parameters.
    #[error(
        "write the URL as SCHEME://HOST:PORT with http, tcp, postgres, mariadb, redis, rabbitmq or nats, and with \
         parameters only for http; for TLS or a password, run a command such as `curl -fsS`"
    )]
    Url,
    /// The address is not `host:port`.
    #[error("the URL has no valid address: write host:port, such as 10.0.0.5:5432 or [::1]:5432")]
    Address,
    /// The URL contains a password.
    #[error(
        "a URL check takes no password: remove the part before `@`, or run a command that logs in"
    )]
    Credentials,
}

impl Check {
    /// Checks the server at `url`, such as `postgres://app@10.0.0.5/shop`. The schemes are `http`, `tcp`, `postgres`,
    /// `mariadb`, `redis`, `rabbitmq` and `nats`. Only `http` takes parameters, all of which go to the server.
    pub fn url(name: &str, url: &str) -> Result<Self, InvalidCheck> {
        let (scheme, rest) = url.split_once("://").ok_or(InvalidCheck::Url)?;
        // A JDBC URL begins with `jdbc:`, and SQLAlchemy names a driver, as in `mysql+pymysql:`.
        let scheme = scheme.trim_start_matches("jdbc:").split('+').next().unwrap_or_default();
        if scheme != "http" && rest.contains('?') {
            return Err(InvalidCheck::Url);
        }
        Ok(match scheme {
            "tcp" => Self::tcp(name, address(rest, None)?),
            "http" => {
                let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
                address(authority, Some(80))?;
                Self::http(name, format!("http://{rest}"))
            }
            "postgres" | "postgresql" => Self::postgres(name, database(rest, 5432)?),
            "mariadb" | "mysql" => Self::mariadb(name, database(rest, 3306)?),
            "redis" => Self::redis(name, database(rest, 6379)?),
            "rabbitmq" | "amqp" => Self::rabbitmq(name, database(rest, 5672)?),
            "nats" => Self::nats(name, database(rest, 4222)?),
            _ => return Err(InvalidCheck::Url),
        })
    }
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
    address.ok_or(InvalidCheck::Address)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::ComponentType::{Api, Cache, Database, Queue, Service};

    #[test]
    fn the_url_of_a_program_has_the_address_of_its_database() {
        for (url, found) in [
            ("127.0.0.1/shop", Some("127.0.0.1:5432")),
            ("127.0.0.1", Some("127.0.0.1:5432")),
            ("127.0.0.1:6000/shop", Some("127.0.0.1:6000")),
            ("app@db.example/shop", Some("db.example:5432")),
            ("app@db.example:6000", Some("db.example:6000")),
            ("app@[::1]:6000/shop", Some("[::1]:6000")),
            ("[::1]/", Some("[::1]:5432")),
            ("guest@127.0.0.1/%2F", Some("127.0.0.1:5432")),
            // A socket, several hosts, and a port that is none.
            ("/shop", None),
            ("%2Frun%2Fpostgresql/shop", None),
            ("10.0.0.1,10.0.0.2/shop", None),
            ("127.0.0.1:port/shop", None),
            ("app:secret@127.0.0.1/shop", None),
            (":secret@127.0.0.1:6000/0", None),
        ] {
            assert_eq!(database(url, 5432).ok().as_deref(), found, "{url}");
        }
    }

    #[test]
    fn the_scheme_selects_the_check_and_an_unusable_url_is_refused() {
        for (url, kind) in [
            ("tcp://[fe80::7%2]:25", Ok(Service)),
            ("http://[::1]/health?user=a@b&timeout=1", Ok(Api)),
            ("postgresql+asyncpg://app@db.example/shop", Ok(Database)),
            ("jdbc:mysql://127.0.0.1", Ok(Database)),
            ("redis://default@127.0.0.1/0", Ok(Cache)),
            ("amqp://guest@127.0.0.1/%2F", Ok(Queue)),
            ("nats://127.0.0.1", Ok(Queue)),
            ("127.0.0.1:80", Err(InvalidCheck::Url)),
            ("https://127.0.0.1", Err(InvalidCheck::Url)),
            ("postgres://127.0.0.1?critical=true", Err(InvalidCheck::Url)),
            ("tcp://127.0.0.1", Err(InvalidCheck::Address)),
            ("http:///path", Err(InvalidCheck::Address)),
            ("http://app:secret@127.0.0.1/", Err(InvalidCheck::Credentials)),
            ("nats://a:secret@b@c", Err(InvalidCheck::Credentials)),
        ] {
            assert_eq!(Check::url("it", url).map(|check| check.settings().kind), kind, "{url}");
        }
    }
}
