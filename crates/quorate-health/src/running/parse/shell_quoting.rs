//! Reads a command as a shell does, as far as is needed to find the options after it.

use std::path::Path;

/// The text before and after the last unquoted `separator`.
pub(super) fn last_unquoted(text: &str, separator: char) -> Option<(&str, &str)> {
    let (at, _) = text.rmatch_indices(separator).find(|(at, _)| !is_quoted(&text[..*at]))?;
    // `$?` is a variable of the shell.
    let is_variable = separator == '?' && text[..at].ends_with('$');
    Some((&text[..at + usize::from(is_variable)], &text[at + 1..]))
}

/// Whether the character after `text` has no meaning to a shell.
fn is_quoted(text: &str) -> bool {
    let mut open = Vec::new();
    let mut is_escaped = false;
    let mut last = ' ';
    for c in text.chars() {
        match (open.last(), c) {
            _ if is_escaped => is_escaped = false,
            (Some('\''), _) if c != '\'' => {}
            (_, '\\') => is_escaped = true,
            (Some('\''), '\'') | (Some('"'), '"') | (Some('('), ')') => drop(open.pop()),
            // In `"$(curl "URL")"` the inner quotes are a pair of their own.
            (_, '(') if last == '$' => open.push(c),
            (_, '"') | (None | Some('('), '\'') => open.push(c),
            _ => {}
        }
        last = c;
    }
    is_escaped || open.iter().any(|c| *c != '(')
}

/// A command without quotes around the whole of it: they would make it the name of one program.
pub(super) fn without_quotes(command: &str) -> &str {
    let command = command.trim();
    let inside =
        |quote| command.strip_prefix(quote)?.strip_suffix(quote).map(|inner| (quote, inner));
    match inside('\'').or_else(|| inside('"')) {
        Some((quote, inner)) if !inner.contains(quote) && !is_program(inner) => inner.trim(),
        _ => command,
    }
}

/// Whether `text` is a path such as `/opt/my app/check.sh`, and not a command with arguments.
fn is_program(text: &str) -> bool {
    let last = text.rsplit(char::is_whitespace).next().unwrap_or_default();
    let has_name_with_space = || text.contains(char::is_whitespace) && Path::new(text).exists();
    text.starts_with('/') && (last.contains('/') && !last.starts_with('/') || has_name_with_space())
}

/// Whether the last word is a URL, which may continue after `?`, even in a variable. The first word is a program.
pub(super) fn word_is_url(command: &str) -> bool {
    let Some((_, word)) = command.rsplit_once(char::is_whitespace) else { return false };
    let is_path = word.starts_with(['/', '.', '~']);
    let has_host = word.starts_with("localhost") || word.contains(['/', ':']);
    let has_variable = word.contains('$') && !word.ends_with("$?");
    word.contains("://") || has_variable || (has_host && !is_path)
}

/// A parameter at whose `&` a shell would end the command, such as `b=2` in `curl http://HOST/?a=1&b=2`.
pub(super) fn parameter_outside_quotes(command: &str) -> Option<&str> {
    command.match_indices('&').find_map(|(at, _)| {
        let before = &command[..at];
        let behind = &command[at + 1..];
        let word = before.rsplit(char::is_whitespace).next()?;
        // The `&` follows a word directly, and is no part of `&&` or `>&`.
        let is_in_word = word.ends_with(|c| !"&<>|".contains(c)) && !is_quoted(before);
        let parameter = behind.split(char::is_whitespace).next()?;
        let has_name = parameter.starts_with(|c: char| c.is_alphabetic() || c == '_')
            && parameter.contains('=');
        (is_in_word && has_name).then_some(parameter)
    })
}
