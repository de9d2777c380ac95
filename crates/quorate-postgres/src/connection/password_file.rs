//! Reads the password from a password file (`.pgpass`), as libpq does.

use crate::connection::connection_string::{Options, SOCKETS};

/// Looks up the first server in a password file, whose lines are `HOST:PORT:DATABASE:USER:PASSWORD`.
pub(super) fn password_in(file: &str, options: &Options) -> Option<String> {
    let first = |name: &str| {
        options.get(name).and_then(|all| all.split(',').next()).filter(|it| !it.is_empty())
    };
    let host = first("host")
        .filter(|host| *host != SOCKETS)
        .or_else(|| first("hostaddr"))
        .or(Some("localhost"));
    let wanted = [
        host,
        first("port").or(Some("5432")),
        first("dbname").or_else(|| first("user")),
        first("user"),
    ];
    file.lines().find_map(|line| {
        let mut fields = vec![String::new()];
        let mut chars = line.chars();
        while let Some(next) = chars.next() {
            match next {
                ':' => fields.push(String::new()),
                '\\' => fields.last_mut()?.push(chars.next()?),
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
