//! Reads the schema that a connection asks for, as the server does.

/// The value of `search_path` among the command-line `options` of a connection.
pub(super) fn requested_search_path(options: &str) -> Option<String> {
    words(options).into_iter().rev().find_map(|word| {
        let (name, value) = word.split_once('=')?;
        let name = name.trim_start_matches("-c").trim_start_matches("--");
        name.replace('-', "_").eq_ignore_ascii_case("search_path").then(|| value.to_owned())
    })
}

/// Splits at spaces. A backslash escapes the next character.
fn words(options: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut chars = options.chars();
    while let Some(next) = chars.next() {
        match next {
            '\\' => word.extend(chars.next()),
            next if next.is_ascii_whitespace() => words.push(std::mem::take(&mut word)),
            next => word.push(next),
        }
    }
    words.push(word);
    words
}

/// The first schema of a search path that may have tables; `None` for `$user`, which need not exist.
pub(super) fn first_schema(search_path: &str) -> Option<String> {
    let mut names = vec![String::new()];
    let mut is_quoted = false;
    let mut chars = search_path.chars().peekable();
    while let Some(next) = chars.next() {
        match next {
            '"' if is_quoted && chars.next_if_eq(&'"').is_some() => names.last_mut()?.push('"'),
            '"' => is_quoted = !is_quoted,
            next if is_quoted => names.last_mut()?.push(next),
            ',' => names.push(String::new()),
            next if next.is_ascii_whitespace() => {}
            next => names.last_mut()?.push(next.to_ascii_lowercase()),
        }
    }
    names.into_iter().find(|name| !name.starts_with("pg_")).filter(|name| name != "$user")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_the_option_names_its_first_schema() {
        for (options, schema) in [
            ("-csearch_path=a", Some("a")),
            ("-c jit=off -c search_path=Shop,public", Some("shop")),
            ("--search-path=a --SEARCH_PATH=pg_catalog,\\ b", Some("b")),
            (r#"-c search_path="My,\ ""Shop""",public"#, Some(r#"My, "Shop""#)),
            (r#"-csearch_path="$user",public"#, None),
            ("-c application_name=search_path=a", None),
            ("", None),
        ] {
            let first = requested_search_path(options).and_then(|path| first_schema(&path));
            assert_eq!(first.as_deref(), schema, "{options}");
        }
    }
}
