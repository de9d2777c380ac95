//! Reads the password from a password file (`.pgpass`), as libpq does.

use std::path::Path;
use std::{fs, io};

use crate::connection::connection_string::{Options, SOCKETS};

/// The server may not ask for a password, so a file that can't be read is no error.
pub(super) fn read_password_file(file: &Path) -> Option<String> {
    match fs::read(file) {
        Ok(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => {
            tracing::warn!(%error, "cannot read the password file {}", file.display());
            None
        }
    }
}

/// Looks up the first server in a password file, whose lines are `HOST:PORT:DATABASE:USER:PASSWORD`. The default
/// user is `login`.
pub(super) fn password_in(file: &str, options: &Options, login: Option<&str>) -> Option<String> {
    let first = |name: &str| {
        options.get(name).and_then(|all| all.split(',').next()).filter(|it| !it.is_empty())
    };
    let host = first("host")
        .filter(|host| *host != SOCKETS)
        .or_else(|| first("hostaddr"))
        .or(Some("localhost"));
    let user = first("user").or(login);
    let wanted = [host, first("port").or(Some("5432")), first("dbname").or(user), user];
    file.lines().find_map(|line| {
        let mut fields = vec![String::new()];
        let mut chars = line.chars();
        while let Some(next) = chars.next() {
            match next {
                ':' => fields.push(String::new()),
                '\\' => fields.last_mut()?.push(chars.next().unwrap_or('\\')),
                next => fields.last_mut()?.push(next),
            }
        }
        let matches = fields
            .iter()
            .zip(wanted)
            .all(|(field, wanted)| field == "*" || Some(field.as_str()) == wanted);
        if matches { fields.into_iter().nth(4) } else { None }
    })
}
