//! Lets the program take the place of its shell. Some shells, such as Debian's, would otherwise stay as its parent, and get
//! the signals that a stop command sends to `QUORATE_COMMAND_PID`.

/// `command` with `exec` before its program, if it starts nothing but that one program. A script stays as it is.
pub(super) fn with_exec(command: &str) -> String {
    let command = command.trim_start().trim_end_matches('\n');
    let words = word_starts(command).unwrap_or_default();
    let program = words.into_iter().find(|start| !is_assignment(&command[*start..]));
    match program.map(|start| command.split_at(start)) {
        Some((variables, program)) if is_program(program) => format!("{variables}exec {program}"),
        _ => command.to_owned(),
    }
}

/// Where the words of a simple command begin; `None` for a list, a pipeline, a substitution or a comment.
fn word_starts(command: &str) -> Option<Vec<usize>> {
    let mut starts = Vec::new();
    let mut is_in_word = false;
    let mut quote = None;
    let mut characters = command.char_indices().peekable();
    while let Some((at, character)) = characters.next() {
        let mut skip = |wanted| characters.next_if(|(_, next)| *next == wanted).is_some();
        let is_blank = matches!(character, ' ' | '\t') || (character == '\\' && skip('\n'));
        if is_blank {
            is_in_word &= quote.is_some();
            continue;
        }
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (Some('\''), _) => {}
            (_, '`') | (None, ';' | '&' | '|' | '(' | ')' | '\n') => return None,
            (_, '$') if skip('(') => return None,
            (_, '\\') => drop(characters.next()),
            (None, '\'' | '"') => quote = Some(character),
            // As in `2>&1`.
            (None, '<' | '>') => drop(skip('&')),
            (None, '#') if !is_in_word => return None,
            _ => {}
        }
        if !is_in_word {
            starts.push(at);
            is_in_word = true;
        }
    }
    quote.is_none().then_some(starts)
}

/// Whether `text` begins with `NAME=`.
fn is_assignment(text: &str) -> bool {
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    text.split_once('=').is_some_and(|(name, _)| is_name(name))
}

/// Whether the first word of `text` is something that `exec` can run.
fn is_program(text: &str) -> bool {
    let word = text.split_whitespace().next().unwrap_or_default();
    !SHELL_WORDS.contains(&word) && !word.contains(['<', '>'])
}

/// The keywords and built-in commands that make sense as a whole command.
const SHELL_WORDS: [&str; 8] = ["!", ".", "command", "eval", "exec", "exit", "source", "time"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_program_replaces_its_shell() {
        for (command, expected) in [
            ("serve --port=80\n", "exec serve --port=80"),
            ("nginx -g 'daemon off;'", "exec nginx -g 'daemon off;'"),
            (
                r#""$HOME/my app" "a\"|b" \; >log 2>&1"#,
                r#"exec "$HOME/my app" "a\"|b" \; >log 2>&1"#,
            ),
            ("A='1 2' \\\n B=3 serve a#b", "A='1 2' \\\n B=3 exec serve a#b"),
        ] {
            assert_eq!(with_exec(command), expected);
        }
    }

    #[test]
    fn a_script_stays_as_it_is() {
        for script in [
            "prepare; serve",
            "prepare && serve",
            "prepare\nserve",
            "prepare 'a\\' ; serve",
            "prepare # don't\nserve # don't",
            "serve | log",
            "serve & wait",
            "(serve)",
            "serve \"$(cat port)\"",
            "serve `cat port`",
            "serve 'unfinished",
            "exec serve",
            "A=1 exec serve",
            ">log exec serve",
            ". ./serve.sh",
            "A=1",
        ] {
            assert_eq!(with_exec(script), script);
        }
    }
}
