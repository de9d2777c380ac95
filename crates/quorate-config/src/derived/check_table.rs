//! [`CheckTable`]: a health check as a TOML table.

use std::time::Duration;

use quorate_health::{Check, Recovery};
use serde::Deserialize;
use toml::Value;

use crate::sources::lenient_parsing::{parse_duration, parse_size, plain_error};
use crate::sources::values::text_of;

/// [`health.md`](REPOSITORY/blob/HEAD/docs/guides/health.md) describes the keys. Durations and sizes are written as in
/// any other option.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct CheckTable {
    url: Option<String>,
    exec: Option<String>,
    disk: Option<String>,
    critical: bool,
    alive: bool,
    primary_only: bool,
    start_period: Option<Value>,
    every: Option<Value>,
    timeout: Option<Value>,
    recover: Option<String>,
    nagios: bool,
    free: Option<Value>,
}

impl CheckTable {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        // The whole error would quote the text, which may hold a password.
        let table: Value = text.parse().map_err(|error: toml::de::Error| {
            format!("{}: write a table such as {EXAMPLE} on one line", error.message())
        })?;
        Self::deserialize(table).map_err(|error| plain_error(&error.to_string()))
    }

    pub(super) fn to_check(&self, name: &str) -> Result<Check, String> {
        self.validate()?;
        let mut check = self.target(name)?;
        if self.critical {
            check = check.critical();
        }
        if self.alive {
            check = check.alive();
        }
        if self.primary_only {
            check = check.primary_only();
        }
        if let Some(period) = &self.start_period {
            check = check.start_period(positive_duration("start_period", period)?);
        }
        if let Some(every) = &self.every {
            check = check.every(positive_duration("every", every)?);
        }
        if let Some(timeout) = &self.timeout {
            check = check.timeout(positive_duration("timeout", timeout)?);
        }
        if let Some(command) = &self.recover {
            check = check.recover(Recovery::exec(command));
        }
        Ok(check)
    }

    fn validate(&self) -> Result<(), String> {
        for (key, text) in [("exec", &self.exec), ("disk", &self.disk), ("recover", &self.recover)]
        {
            if text.as_ref().is_some_and(|text| text.trim().is_empty()) {
                return Err(format!("`{key}` is empty"));
            }
        }
        if self.start_period.is_some() && !self.primary_only && !self.alive {
            return Err("`start_period` applies only with `primary_only` or `alive`".to_owned());
        }
        if self.nagios && self.exec.is_none() {
            return Err("`nagios` applies only to `exec`".to_owned());
        }
        if self.free.is_some() && self.disk.is_none() {
            return Err("`free` applies only to `disk`".to_owned());
        }
        Ok(())
    }

    fn target(&self, name: &str) -> Result<Check, String> {
        match (&self.url, &self.exec, &self.disk) {
            (Some(url), None, None) => Check::url(name, url.trim()).map_err(|why| why.to_string()),
            (None, Some(command), None) if self.nagios => Ok(Check::nagios(name, command)),
            (None, Some(command), None) => Ok(Check::command(name, command)),
            (None, None, Some(path)) => self.disk_check(name, path).ok_or_else(|| {
                r#"`disk` needs a limit, such as free = "1GiB" or free = "10%""#.to_owned()
            }),
            _ => Err(format!("set exactly one of `url`, `exec` and `disk`, as in {EXAMPLE}")),
        }
    }

    fn disk_check(&self, name: &str, path: &str) -> Option<Check> {
        let disk = Check::disk(name, path);
        let free = text_of(self.free.as_ref()?);
        Some(match free.strip_suffix('%') {
            Some(percent) => {
                disk.free_percent(percent.trim().parse().ok().filter(|it| *it <= 100)?)
            }
            None => disk.free_at_least(parse_size(&free)?),
        })
    }
}

fn positive_duration(key: &str, value: &Value) -> Result<Duration, String> {
    match parse_duration(&text_of(value)) {
        Ok(Duration::ZERO) => Err(format!("`{key}` is {value}: write a duration above zero")),
        time => time.map_err(|wanted| format!("`{key}` is {value}: write {wanted}")),
    }
}

const EXAMPLE: &str = r#"{ url = "http://127.0.0.1:3000/health", critical = true }"#;
