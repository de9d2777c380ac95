//! Connection strings as libpq and sqlx accept them. `tokio-postgres` knows only some of their options.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;

use crate::connection::password_file::{password_in, read_password_file};
use crate::connection::sslmode::{TlsOptions, take_tls};

pub(super) type Options = BTreeMap<String, String>;

/// `environment` supplies what `text` leaves out. No error repeats `text`, which may contain a password.
pub(super) fn parse(
    text: &str,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<(Config, TlsOptions), String> {
    let text = text.trim();
    let url = text.split_once("://").filter(|(scheme, _)| !scheme.contains('='));
    let pairs = match url {
        Some(("postgres" | "postgresql", rest)) => url_pairs(rest)?,
        Some(_) => return Err(format!("a URL of PostgreSQL begins with postgresql://. {EXAMPLE}")),
        None => keyword_pairs(text)
            .ok_or_else(|| format!("the connection string is malformed. {EXAMPLE}"))?,
    };
    let mut options = Options::new();
    for (name, value) in pairs.into_iter().filter(|(_, value)| !value.is_empty()) {
        if !name.chars().all(|it| it.is_ascii_alphanumeric() || "_-.[]".contains(it)) {
            return Err(format!("the connection string is malformed. {EXAMPLE}"));
        }
        insert(&mut options, &name, value);
    }
    for (variable, name) in VARIABLES {
        if let Some(value) = environment(variable).filter(|value| !value.is_empty()) {
            options.entry(name.to_owned()).or_insert(value);
        }
    }
    if options.contains_key("require_auth") {
        return Err(REQUIRE_AUTH.to_owned());
    }
    // TLS needs a host, even if `hostaddr` says where to connect.
    let local = if Path::new(SOCKETS).is_dir() { SOCKETS } else { "localhost" };
    let default_host = options.get("hostaddr").map_or(local, String::as_str).to_owned();
    options.entry("host".to_owned()).or_insert(default_host);
    let home = environment("HOME").map(PathBuf::from);
    let passwords = options
        .remove("passfile")
        .map(PathBuf::from)
        .or_else(|| Some(home.as_ref()?.join(".pgpass")));
    if !options.contains_key("password")
        && let Some(file) = passwords
        && let Some(text) = read_password_file(&file)
        && let Some(password) = password_in(&text, &options, environment("USER").as_deref())
    {
        options.insert("password".to_owned(), password);
    }
    let tls = take_tls(&mut options, home.as_deref())?;
    let quoted = options.iter().map(|(name, value)| {
        format!("{name}='{}' ", value.replace('\\', r"\\").replace('\'', r"\'"))
    });
    let config = quoted.collect::<String>().parse().map_err(|error| malformed(&error))?;
    Ok((config, tls))
}

pub(crate) fn malformed(error: &tokio_postgres::Error) -> String {
    let cause = error.source().map_or_else(String::new, |cause| format!(": {cause}"));
    format!("{error}{cause}. {EXAMPLE}")
}

/// Adds an option under the name that `tokio-postgres` or [`take_tls`] knows.
fn insert(options: &mut Options, name: &str, mut value: String) {
    let setting = name.strip_prefix("options[").and_then(|rest| rest.strip_suffix(']'));
    let name = match name {
        "ssl-mode" => "sslmode",
        "ssl" if value == "true" => {
            "require".clone_into(&mut value);
            "sslmode"
        }
        "ssl-root-cert" | "ssl-ca" => "sslrootcert",
        "ssl-cert" => "sslcert",
        "ssl-key" => "sslkey",
        "keepalives_count" => "keepalives_retries",
        "fallback_application_name" if options.contains_key("application_name") => return,
        "fallback_application_name" => "application_name",
        // libpq counts milliseconds, and `tokio-postgres` seconds.
        "tcp_user_timeout" => {
            value = value.parse().map_or(value, |ms: u64| ms.div_ceil(1_000).to_string());
            name
        }
        _ if setting.is_some() || name == "options" => {
            let value = setting.map_or_else(
                || value.clone(),
                |name| format!("-c {name}={}", value.replace(' ', r"\ ")),
            );
            let all = options.entry("options".to_owned()).or_default();
            *all = format!("{all} {value}").trim_start().to_owned();
            return;
        }
        // We always use the primary, UTF-8 and unnamed statements.
        "target_session_attrs"
        | "client_encoding"
        | "statement-cache-capacity"
        | "pgbouncer"
        | "sslcompression"
        | "sslsni" => return,
        "gssencmode" if value != "require" => return,
        name => name,
    };
    options.insert(name.to_owned(), value);
}

/// `USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE?NAME=VALUE&..`, where each part is optional.
fn url_pairs(url: &str) -> Result<Vec<(String, String)>, String> {
    let (authority, rest) = url.split_at(url.find(['/', '?']).unwrap_or(url.len()));
    let (database, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (credentials, servers) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) = servers.split(',').map(host_and_port).unzip();
    let hosts = hosts.join(",");
    let ports = ports.join(",");
    let database = database.strip_prefix('/').unwrap_or(database);
    let mut pairs = vec![
        ("user", user),
        ("password", password),
        ("host", &hosts),
        ("port", &ports),
        ("dbname", database),
    ];
    let advice = || {
        format!(
            "the URL is malformed: write `/`, `?` and `%` in a password as `%2F`, `%3F` and `%25`. {EXAMPLE}"
        )
    };
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        pairs.push(pair.split_once('=').ok_or_else(advice)?);
    }
    // Otherwise a part of the password would appear in errors.
    if database.contains('@') {
        return Err(advice());
    }
    let decode =
        |text| percent_decode_str(text).decode_utf8().map(String::from).map_err(|_| advice());
    pairs.into_iter().map(|(name, value)| Ok((decode(name)?, decode(value)?))).collect()
}

/// Splits `HOST:PORT`, where the port is optional and an IPv6 address stands in brackets.
fn host_and_port(server: &str) -> (&str, &str) {
    let (host, port) = match server.rsplit_once(':') {
        Some(parts) if !server.ends_with(']') => parts,
        _ => (server, ""),
    };
    (host.trim_matches(['[', ']']), port)
}

/// `NAME=VALUE NAME = 'A VALUE'`, where a backslash escapes the next character.
fn keyword_pairs(mut text: &str) -> Option<Vec<(String, String)>> {
    let mut pairs = Vec::new();
    while !text.is_empty() {
        let (name, rest) =
            text.split_once('=').filter(|(name, _)| !name.trim().contains(char::is_whitespace))?;
        let quoted = rest.trim_start().strip_prefix('\'');
        let mut chars = quoted.unwrap_or_else(|| rest.trim_start()).chars();
        let mut value = String::new();
        loop {
            match (chars.next(), quoted) {
                (Some('\\'), _) => value.push(chars.next()?),
                (Some('\''), Some(_)) | (None, None) => break,
                (Some(next), None) if next.is_whitespace() => break,
                (next, _) => value.push(next?),
            }
        }
        pairs.push((name.trim().to_owned(), value));
        text = chars.as_str().trim_start();
    }
    Some(pairs)
}

const VARIABLES: [(&str, &str); 19] = [
    ("PGHOST", "host"),
    ("PGHOSTADDR", "hostaddr"),
    ("PGPORT", "port"),
    ("PGDATABASE", "dbname"),
    ("PGUSER", "user"),
    ("PGPASSWORD", "password"),
    ("PGPASSFILE", "passfile"),
    ("PGOPTIONS", "options"),
    ("PGAPPNAME", "application_name"),
    ("PGCONNECT_TIMEOUT", "connect_timeout"),
    ("PGREQUIREAUTH", "require_auth"),
    ("PGCHANNELBINDING", "channel_binding"),
    ("PGSSLMODE", "sslmode"),
    ("PGSSLROOTCERT", "sslrootcert"),
    ("PGSSLCERT", "sslcert"),
    ("PGSSLKEY", "sslkey"),
    ("PGSSLCRL", "sslcrl"),
    ("PGSSLMINPROTOCOLVERSION", "ssl_min_protocol_version"),
    ("PGSSLMAXPROTOCOLVERSION", "ssl_max_protocol_version"),
];

/// Where Linux distributions keep the server's socket.
pub(super) const SOCKETS: &str = "/var/run/postgresql";

const REQUIRE_AUTH: &str =
    "`require_auth` is not supported: use `channel_binding=require`, which demands SCRAM over TLS";

const EXAMPLE: &str = "Examples: `host=db user=shop dbname=shop`, `postgresql://shop@db/shop`";

#[cfg(test)]
mod tests {
    use tokio_postgres::config::Host;

    use super::*;
    use crate::connection::sslmode::SslMode;

    #[test]
    fn urls_and_keywords_of_libpq_and_sqlx_mean_the_same() {
        for text in [
            "postgres://shop:p%20'w@rd@[::1]:5433,db/my%20shop?sslmode=verify-full&sslrootcert=ca.pem&options=-c%20search_path%3Da",
            "postgresql://?host=::1,db&port=5433,5432&user=shop&password=p%20'w@rd&dbname=my%20shop&ssl-mode=VERIFY-FULL\
             &ssl-ca=ca.pem&options[search_path]=a&statement-cache-capacity=0",
            r" host=::1,db port = 5433, user=shop password='p \'w@rd' dbname=my\ shop sslmode=verify-full sslrootcert=ca.pem
               options='-c search_path=a' target_session_attrs=primary gssencmode=disable ",
        ] {
            let (config, tls) = parse(text, |_| None).unwrap();
            assert_eq!(
                config.get_hosts(),
                ["::1", "db"].map(|host| Host::Tcp(host.to_owned())),
                "{text}"
            );
            assert_eq!(
                (config.get_ports(), config.get_password()),
                (&[5433, 5432][..], Some(&b"p 'w@rd"[..]))
            );
            assert_eq!((config.get_user(), config.get_dbname()), (Some("shop"), Some("my shop")));
            assert_eq!(config.get_options(), Some("-c search_path=a"));
            assert_eq!((tls.mode, tls.root), (SslMode::VerifyFull, Some("ca.pem".into())));
        }
    }

    #[test]
    fn the_environment_and_the_password_file_fill_the_gaps() {
        let home = tempfile::tempdir().unwrap();
        std::fs::write(home.path().join(".pgpass"), "db:5432:*:other:wrong\ndb:*:*:shop:a\\:b\n")
            .unwrap();
        let variables = [
            ("PGHOST", "db"),
            ("PGUSER", "other"),
            ("PGSSLMODE", "require"),
            ("HOME", home.path().to_str().unwrap()),
        ];
        let (config, tls) =
            parse("user=shop", |name| Some(variables.iter().find(|it| it.0 == name)?.1.to_owned()))
                .unwrap();
        assert_eq!(
            (config.get_user(), config.get_password(), tls.mode),
            (Some("shop"), Some(&b"a:b"[..]), SslMode::Require)
        );
    }

    #[test]
    fn the_password_file_is_searched_for_the_default_user() {
        let home = tempfile::tempdir().unwrap();
        std::fs::write(home.path().join(".pgpass"), "*:*:me:me:secret").unwrap();
        let environment = |name: &str| match name {
            "HOME" => home.path().to_str().map(str::to_owned),
            "USER" => Some("me".to_owned()),
            _ => None,
        };
        let (config, _) = parse("host=db", environment).unwrap();
        assert_eq!(config.get_password(), Some(&b"secret"[..]));
    }

    #[test]
    fn a_backslash_at_the_end_of_a_line_is_part_of_the_password() {
        let password = password_in("*:*:*:*:secret\\\n", &Options::new(), None);
        assert_eq!(password.as_deref(), Some(r"secret\"));
    }

    #[test]
    fn an_error_names_the_mistake_and_never_the_password() {
        for (text, mistake) in [
            ("mysql://shop:secret@db", "postgresql://"),
            ("postgres://shop:12/secret@db/shop", "%2F"),
            ("postgres://shop:p@secret/word@db/shop", "%2F"),
            ("shop:secret@db/shop?sslmode=require", "malformed"),
            ("host=db password='secret", "malformed"),
            ("host=db password=my secret user=shop", "malformed"),
            ("postgres://shop:secret@db?sslmode=on", "verify-full"),
            ("postgres://shop:secret@db?sslmode=require&sslrootcert=system", "verify-full"),
            ("postgres://shop:secret@db?require_auth=scram-sha-256", "channel_binding"),
            ("postgres://shop:secret@db?ssl_min_protocol_version=1.2", "TLSv1.2"),
            ("postgres://shop:secret@db?sslcrl=revoked.pem", "sslcrl"),
        ] {
            let error = parse(text, |_| None).unwrap_err();
            assert!(error.contains(mistake) && !error.contains("secret"), "{error}");
        }
        for variable in ["PGREQUIREAUTH", "PGSSLCRL"] {
            assert!(parse("host=db", |name| (name == variable).then(|| "x".to_owned())).is_err());
        }
    }
}
