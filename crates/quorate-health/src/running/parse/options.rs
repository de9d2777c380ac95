//! The options of a check in text form.

use std::time::Duration;

use super::InvalidCheck;
use super::shell_quoting::{last_unquoted, parameter_outside_quotes, without_quotes, word_is_url};
use crate::running::disk_space::Free;
use crate::running::{Check, Recovery};

/// The options of a check.
#[derive(Default)]
pub(super) struct Options {
    pub(super) critical: bool,
    pub(super) alive: bool,
    pub(super) every: Option<Duration>,
    pub(super) timeout: Option<Duration>,
    pub(super) free: Option<Free>,
    pub(super) recover: Option<String>,
}

impl Options {
    /// Separates the known options from a URL or a path. Its own parameters stay with it.
    pub(super) fn split(text: &str) -> Result<(String, Self), InvalidCheck> {
        Self::split_keeping(text, |_| false)
    }

    /// Like [`split`](Self::split). Among other parameters of the URL, `timeout` is probably meant for the server, so it
    /// stays. It still limits the check too.
    pub(super) fn split_http(text: &str) -> Result<(String, Self), InvalidCheck> {
        Self::split_keeping(text, |part| part.starts_with("timeout="))
    }

    fn split_keeping(text: &str, stays: fn(&str) -> bool) -> Result<(String, Self), InvalidCheck> {
        // After a second `?` there are no options, so those before it belong to the URL.
        if let Some(url) = text.strip_suffix('?').filter(|url| !url.contains(char::is_whitespace)) {
            return Ok((url.to_owned(), Self::default()));
        }
        let (text, mut options) = Self::split_recovery(text)?;
        let Some(at) = text.rfind('?').or_else(|| text.find('&')) else {
            return Ok((text.to_owned(), options));
        };
        let target = &text[..at];
        let query = &text[at + 1..];
        // A password may contain `?`, and an error must not repeat it.
        let hide = |error| if query.contains('@') { InvalidCheck::Credentials } else { error };
        let mut rest = options.set_all(query).map_err(hide)?;
        if !rest.is_empty() && !target.contains('?') {
            rest = query.split('&').filter(|part| rest.contains(part) || stays(part)).collect();
        }
        let separator = if rest.is_empty() { "" } else { &text[at..=at] };
        Ok((format!("{target}{separator}{}", rest.join("&")), options))
    }

    /// Separates the options from the command before them.
    pub(super) fn split_command(text: &str) -> Result<(String, Self), InvalidCheck> {
        let (text, mut options) = Self::split_recovery(without_quotes(text))?;
        let mut command = options.take_last(text)?;
        // Earlier releases took a known option from a URL without quotes, too.
        if let Some((before, last)) = last_unquoted(command, '?')
            && is_last_option(last)
            && options.set(last)?
        {
            command = before;
        }
        Ok((command.to_owned(), options))
    }

    /// Separates the recovery from the text before it.
    fn split_recovery(text: &str) -> Result<(&str, Self), InvalidCheck> {
        let mut options = Self::default();
        let Some((target, command)) = recovery_at(text) else { return Ok((text, options)) };
        let command = options.take_last(command)?;
        // People write the kind of a check before a command, too.
        let command = without_quotes(command.strip_prefix("exec:").unwrap_or(command));
        if command.is_empty() || switch(command).is_some() {
            let option = "recover";
            let value = command.to_owned();
            return Err(InvalidCheck::Value { option, value, example: "systemctl restart app" });
        }
        options.recover = Some(command.to_owned());
        Ok((target, options))
    }

    /// Takes the options of the check from the end of a command, which may itself contain `?`, `&` and `=`.
    fn take_last<'a>(&mut self, command: &'a str) -> Result<&'a str, InvalidCheck> {
        let command = self.take_trailing(without_quotes(command))?;
        // The shell would end the command there, and the rest would be a success.
        match parameter_outside_quotes(command) {
            Some(part) => Err(unknown_option(part)),
            None => Ok(command),
        }
    }

    /// Takes the options after the last `?`, or else those that each follow an `&`.
    fn take_trailing<'a>(&mut self, mut command: &'a str) -> Result<&'a str, InvalidCheck> {
        if let Some((before, query)) = last_unquoted(command, '?')
            && !word_is_url(before)
            && begins_with_option(query)
        {
            let rest = self.set_all(query)?;
            return match rest.into_iter().find(|part| !part.trim().is_empty()) {
                Some(part) => Err(unknown_option(part)),
                None => Ok(without_quotes(before)),
            };
        }
        while let Some((before, last)) = last_unquoted(command, '&')
            && !before.ends_with('&')
            && is_last_option(last)
        {
            if !self.set(last)? {
                return Err(unknown_option(last));
            }
            command = before;
        }
        Ok(without_quotes(command))
    }

    /// Sets all known options of `query`. Returns the other parts.
    fn set_all<'a>(&mut self, query: &'a str) -> Result<Vec<&'a str>, InvalidCheck> {
        let mut rest = Vec::new();
        for part in query.split('&') {
            if !self.set(part)? {
                rest.push(part);
            }
        }
        Ok(rest)
    }

    /// Sets an option, written as `NAME=VALUE`; `false` if it is not known.
    fn set(&mut self, text: &str) -> Result<bool, InvalidCheck> {
        let (option, value) = text.split_once('=').unwrap_or((text, ""));
        let option = option.trim();
        let value = value.trim();
        let invalid = |option, example| {
            let value = value.to_owned();
            move || InvalidCheck::Value { option, value, example }
        };
        match option {
            "critical" => self.critical = switch(value).ok_or_else(invalid("critical", "true"))?,
            "alive" => self.alive = switch(value).ok_or_else(invalid("alive", "true"))?,
            "every" => self.every = Some(duration(value).ok_or_else(invalid("every", "5s"))?),
            "timeout" => {
                self.timeout = Some(duration(value).ok_or_else(invalid("timeout", "500ms"))?);
            }
            "free" => self.free = Some(free(value).ok_or_else(invalid("free", "1GiB"))?),
            _ => return Ok(false),
        }
        Ok(true)
    }

    pub(super) fn apply(self, mut check: Check) -> Check {
        if self.critical {
            check = check.critical();
        }
        if self.alive {
            check = check.alive();
        }
        if let Some(interval) = self.every {
            check = check.every(interval);
        }
        if let Some(timeout) = self.timeout {
            check = check.timeout(timeout);
        }
        if let Some(command) = self.recover {
            check = check.recover(Recovery::exec(command));
        }
        check
    }
}

/// Separates the target and its options from the command after `recover=`, which may contain any text.
fn recovery_at(text: &str) -> Option<(&str, &str)> {
    text.match_indices("recover=").find_map(|(at, option)| {
        let before = text[..at].trim_end();
        let at_end =
            |separator| last_unquoted(before, separator).filter(|(_, behind)| behind.is_empty());
        let (target, _) = at_end('?').or_else(|| at_end('&'))?;
        Some((target, &text[at + option.len()..]))
    })
}

/// The name of an option that people write after a command, known or not.
fn option_name(text: &str) -> Option<&str> {
    let name = text.split('=').next().unwrap_or_default().trim();
    let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'));
    let has_value = text.contains('=') || matches!(name, "critical" | "alive");
    (is_name && has_value).then_some(name)
}

/// Whether options follow a `?`. In `dd if=a? of=b` the `?` stands for any character.
fn begins_with_option(query: &str) -> bool {
    let first = query.split('&').next().unwrap_or_default();
    !first.starts_with(char::is_whitespace) && option_name(first).is_some()
}

/// Whether the last part of a command is an option: to a shell, it would be an assignment without any use.
fn is_last_option(text: &str) -> bool {
    let value = text.split_once('=').map_or("", |(_, value)| value).trim();
    let is_word = |c: char| c.is_alphanumeric() || "._%:+-/'\"".contains(c);
    option_name(text).is_some() && value.chars().all(is_word)
}

fn unknown_option(text: &str) -> InvalidCheck {
    InvalidCheck::Option(text.split('=').next().unwrap_or_default().trim().to_owned())
}

/// A boolean, in the same forms that a node's environment variables accept.
fn switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// A positive duration such as `500ms`, `5s` or `1m`. A number alone is in seconds.
fn duration(text: &str) -> Option<Duration> {
    let units = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("", 1_000)];
    let millis = units.iter().find_map(|(unit, millis)| {
        text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(*millis)
    });
    millis.filter(|millis| *millis > 0).map(Duration::from_millis)
}

/// A percentage such as `10%`, or a size such as `1048576`, `100MiB` or `1GB`. `1G` and `1Gi` are `1GiB`.
fn free(text: &str) -> Option<Free> {
    if let Some(percent) = text.strip_suffix('%') {
        return percent.parse().ok().filter(|percent| *percent <= 100).map(Free::Percent);
    }
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let unit = unit.to_ascii_lowercase();
    let (prefix, rest) = unit.split_at_checked(1).unwrap_or_default();
    let power = ["", "k", "m", "g", "t"].iter().position(|known| *known == prefix)?;
    let base = match rest {
        "" | "i" | "ib" => 1_024_u64,
        "b" => 1_000,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(base.pow(power as u32)).map(Free::Bytes)
}
