//! [`Options`]: the user's options for the nodes, as `options.toml` stores them.

use std::collections::BTreeMap;

use quorate_config::internal::settings_of_file;
use toml::{Table, Value};

use super::record::{Machine, parse_secret_toml};

/// Values by the full name of their option. Each health check has an entry of its own, such as `health.checks.web`, so
/// that a machine can add one to the shared ones.
pub(super) type Settings = BTreeMap<String, Value>;

/// It has no `Debug`, because a command may hold a password.
#[derive(Default)]
pub(super) struct Options {
    shared: Settings,
    machines: BTreeMap<String, Settings>,
}

const MACHINES: &str = "machines";
const CHECKS: &str = "health.checks";

impl Options {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut shared: Table = parse_secret_toml(text)?;
        let wrong = "write the options of one machine in sections such as [machines.n1.failover]";
        let sections = shared.remove(MACHINES).unwrap_or_else(|| Table::new().into());
        let sections: BTreeMap<String, Table> = sections.try_into().map_err(|_| wrong)?;
        let mut machines = BTreeMap::new();
        for (name, table) in sections {
            let settings = parse_settings(&table.to_string());
            let settings = settings.map_err(|why| format!("[{MACHINES}.{name}]: {why}"))?;
            machines.insert(name, settings);
        }
        Ok(Self { shared: parse_settings(&shared.to_string())?, machines })
    }

    /// The options that give each machine exactly these settings. What all have in common is shared, so that a machine that
    /// is added later gets it too.
    pub(super) fn of_machines(all: &[(&Machine, Settings)]) -> Self {
        let is_common = |name: &String, value: &mut Value| {
            let mut concerned = all.iter().filter(|(machine, _)| is_shared_with(machine, name));
            concerned.all(|(_, settings)| settings.get(name) == Some(value))
        };
        let first = all.iter().find(|(machine, _)| !machine.witness);
        let mut shared = first.map_or_default(|(_, settings)| settings.clone());
        shared.retain(is_common);
        let mut machines = BTreeMap::new();
        for (machine, settings) in all {
            let mut own = settings.clone();
            own.retain(|name, _| !shared.contains_key(name) || !is_shared_with(machine, name));
            if !own.is_empty() {
                machines.insert(machine.name.to_string(), own);
            }
        }
        Self { shared, machines }
    }

    /// The names that have a section of their own.
    pub(super) fn machines(&self) -> impl Iterator<Item = &String> {
        self.machines.keys()
    }

    pub(super) fn of(&self, machine: &Machine) -> Settings {
        let mut settings = self.shared.clone();
        settings.retain(|name, _| is_shared_with(machine, name));
        settings.extend(self.machines.get(&machine.name.to_string()).cloned().unwrap_or_default());
        settings
    }

    pub(super) fn to_text(&self) -> String {
        let mut text = include_str!("files/options.toml").to_owned();
        if !self.shared.is_empty() {
            text += &format!("\n{}", to_table(&self.shared));
        }
        for (name, settings) in &self.machines {
            let section = Table::from_iter([(name.clone(), to_table(settings).into())]);
            text += &format!("\n{}", Table::from_iter([(MACHINES.to_owned(), section.into())]));
        }
        text
    }
}

/// A witness doesn't have the service, so it must neither stop nor check it.
fn is_shared_with(machine: &Machine, option: &str) -> bool {
    let of_service = ["failover.command", "failover.stop", "failover.role", CHECKS];
    !machine.witness || !of_service.iter().any(|prefix| option.starts_with(prefix))
}

/// Reads a configuration file in any spelling that a node accepts.
pub(super) fn parse_settings(text: &str) -> Result<Settings, String> {
    let mut settings = Settings::new();
    for (section, options) in settings_of_file(text).map_err(|error| error.to_string())? {
        for (option, value) in options.as_table().into_iter().flatten() {
            settings.insert(format!("{section}.{option}"), value.clone());
        }
    }
    let checks = settings.remove(CHECKS);
    for check in checks.iter().filter_map(Value::as_array).flatten() {
        let parts = check.as_str().and_then(|check| check.split_once('='));
        let parsed = parts.and_then(|(name, table)| Some((name, table.trim().parse().ok()?)));
        let (name, table) =
            parsed.ok_or("write each check as a section such as [health.checks.web]")?;
        settings.insert(format!("{CHECKS}.{}", name.trim()), table);
    }
    Ok(settings)
}

/// The sections of a configuration file.
pub(super) fn to_table(settings: &Settings) -> Table {
    let mut root = Table::new();
    for (name, value) in settings {
        // The name of a check may contain a dot.
        let mut path: Vec<&str> = name.splitn(3, '.').collect();
        let last = path.pop().unwrap_or_default();
        let section = path.into_iter().fold(&mut root, |table, part| {
            let entry = table.entry(part).or_insert_with(|| Table::new().into());
            entry.as_table_mut().expect("no option is named like a section")
        });
        section.insert(last.to_owned(), value.clone());
    }
    root
}
