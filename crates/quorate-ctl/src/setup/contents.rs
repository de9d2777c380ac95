//! The generated files, except for private keys and certificates.

use std::path;

use quorate::Config;

use super::checksum::{is_unedited, with_checksum};
use super::configuration::{self, INSTALLED_CA};
use super::directory::{CA_CERTIFICATE, Directory, Kind, METRICS_TOKEN, OPTIONS, PREVIOUS};
use super::haproxy;
use super::options::Options;
use super::record::{API_PORT, CLUSTER_PORT, Machine, Record};
use crate::exit::CommandError;

pub(super) fn prepare(
    record: &Record,
    options: &Options,
    directory: &mut Directory,
) -> Result<(), CommandError> {
    let ca = path::absolute(directory.path().join(CA_CERTIFICATE));
    let ca = ca.map_err(|error| CommandError::Failed(format!("the current directory: {error}")))?;
    let apis = addresses(record, API_PORT).join(",");
    directory.put(".gitignore", Kind::Public, "*\n".to_owned());
    directory.put("operator.env", Kind::Secret, operator_env(record, &apis, &ca.to_string_lossy()));
    directory.put("application.env", Kind::Secret, application_env(record));
    if let Some(token) = record.tokens().metrics {
        directory.put(METRICS_TOKEN, Kind::Secret, format!("{token}\n"));
    }
    let folders = record.machines.iter().map(|it| prepare_folder(record, options, it, directory));
    let configs: Vec<Config> = folders.collect::<Result<_, _>>()?;
    check_leases(&configs)?;
    if let Some(port) = record.service_port {
        directory.put("haproxy.cfg", Kind::Public, haproxy::text(record, port, &configs));
    }
    Ok(())
}

fn check_leases(configs: &[Config]) -> Result<(), CommandError> {
    let lease = |config: &Config| config.replication_config().lease_terms();
    if configs.array_windows().any(|[one, next]| lease(one) != lease(next)) {
        return Err(CommandError::Usage(format!(
            "nodes with different leases refuse each other: in {OPTIONS}, set the lease, drift and timing of [election] \
             for all machines"
        )));
    }
    Ok(())
}

/// Returns the options of the machine.
fn prepare_folder(
    record: &Record,
    options: &Options,
    machine: &Machine,
    directory: &mut Directory,
) -> Result<Config, CommandError> {
    let configuration = configuration::text(record, machine, options.of(machine));
    let (configuration, config) = configuration.map_err(|why| {
        let file = directory.path().join(OPTIONS);
        CommandError::Usage(format!(
            "the options of {}, with {}: {why}",
            machine.name,
            file.display()
        ))
    })?;
    for warning in config.notes() {
        directory.note(format!("Warning: {warning}."));
    }
    directory.put(&machine.file("install.sh"), Kind::Script, install_script(record, machine));
    directory.put(&machine.file("keys"), Kind::Secret, format!("{}\n", record.gossip_key));

    let mut folder = Folder { directory, machine };
    let api = machine.endpoint(API_PORT);
    folder.put("quorate.toml", Kind::Secret, &configuration, "options.toml")?;
    folder.put(
        "operator.env",
        Kind::Secret,
        &operator_env(record, &api, INSTALLED_CA),
        "cluster.toml",
    )?;
    if record.unit_of(machine).is_none() {
        folder.put_unit("quorated.service", include_str!("files/quorated.service"))?;
    }
    if !machine.witness {
        folder.put("backup.env", Kind::Secret, &backup_env(record, &api), "cluster.toml")?;
        folder.put_unit("quorate-backup.service", include_str!("files/quorate-backup.service"))?;
        folder.put_unit("quorate-backup.timer", include_str!("files/quorate-backup.timer"))?;
    }
    Ok(config)
}

/// Writes the files of a machine that people are tempted to edit.
struct Folder<'a> {
    directory: &'a mut Directory,
    machine: &'a Machine,
}

impl Folder<'_> {
    fn put_unit(&mut self, name: &str, text: &str) -> Result<(), CommandError> {
        self.put(name, Kind::Public, text, &format!("a drop-in, with `systemctl edit {name}`"))
    }

    /// `source` says where changes to the file belong. A file that was edited is kept under another name.
    fn put(
        &mut self,
        name: &str,
        kind: Kind,
        text: &str,
        source: &str,
    ) -> Result<(), CommandError> {
        let file = self.machine.file(name);
        let previous = self.directory.read(&self.machine.file(&format!("{PREVIOUS}/{name}")))?;
        if let Some(old) = self.directory.read(&file)?
            && !is_unedited(&old)
            && previous.as_ref() != Some(&old)
        {
            let copy = self.free_name(&file)?;
            self.directory.put(&copy, Kind::Secret, old);
            self.directory.note(format!(
                "{file} was edited, and is now {copy}, which has no effect. Put your changes into {source}."
            ));
        }
        let text = with_checksum(&format!(
            "# Don't edit this file. Put your changes into {source}.\n\n{text}"
        ));
        self.directory.put(&file, kind, text);
        Ok(())
    }

    fn free_name(&self, file: &str) -> Result<String, CommandError> {
        let mut name = format!("{file}.edited");
        while self.directory.read(&name)?.is_some() {
            name += ".again";
        }
        Ok(name)
    }
}

fn install_script(record: &Record, machine: &Machine) -> String {
    let others = record.data_machines().filter(|other| *other != machine);
    let apis: Vec<_> =
        [machine].into_iter().chain(others).map(|it| it.endpoint(API_PORT)).collect();
    include_str!("files/install.sh")
        .replace("{{cluster}}", &record.name.to_string())
        .replace("{{node}}", &machine.name.to_string())
        .replace("{{address}}", &machine.address.ip().map_or_default(|ip| ip.to_string()))
        .replace("{{unit}}", &record.unit_name(machine))
        .replace("{{apis}}", &apis.join(","))
        .replace("{{is_alone}}", &(apis.len() == 1).to_string())
        .replace("{{has_backups}}", &(!machine.witness).to_string())
}

fn operator_env(record: &Record, apis: &str, ca: &str) -> String {
    let ca = ca.replace('\'', r"'\''");
    format!(
        "# For quoratectl, with the token that may do everything. Load it into a shell with `.`\n\
         export QUORATE_API='{apis}'\nexport QUORATE_CA='{ca}'\nexport QUORATE_TOKEN={}\n",
        record.established_tokens().operator
    )
}

fn backup_env(record: &Record, api: &str) -> String {
    let token = record.established_tokens().read;
    let mut text = format!("QUORATE_API={api}\nQUORATE_CA={INSTALLED_CA}\nQUORATE_TOKEN={token}\n");
    if let Some(command) = &record.backup_then {
        text += &format!("QUORATE_BACKUP_THEN={}\n", quoted(command.text()));
    }
    text
}

/// A value for `EnvironmentFile=`, which escapes between double quotes as a shell does.
fn quoted(text: &str) -> String {
    let escape = |text: String, special: char| text.replace(special, &format!("\\{special}"));
    format!("\"{}\"", ['\\', '"', '$', '`'].into_iter().fold(text.to_owned(), escape))
}

/// Without `export` or quotes, which systemd or Docker would misread.
fn application_env(record: &Record) -> String {
    let name = &record.name;
    let client_token = record.tokens().client;
    let nodes = addresses(record, CLUSTER_PORT).join(",");
    let apis = addresses(record, API_PORT).join(",");
    format!(
        "# `quoratectl setup` rewrites this file, so add your own variables to another one.\n\
         # This token opens only the data. On a machine without a node, copy ca.pem to {INSTALLED_CA}.\n\
         # For `connect` in Rust and Python:\n\
         STATE_URL=quorate://{client_token}@{nodes}/{name}?tls_ca={INSTALLED_CA}\n\
         # For HTTPS and quoratectl:\n\
         QUORATE_API={apis}\nQUORATE_CA={INSTALLED_CA}\nQUORATE_TOKEN={client_token}\n"
    )
}

fn addresses(record: &Record, port: u16) -> Vec<String> {
    record.data_machines().map(|machine| machine.endpoint(port)).collect()
}
