//! The generated files, except for private keys and certificates.

use std::path;

use quorate::Config;

use super::directory::{CA_CERTIFICATE, Directory, Kind};
use super::record::{API_PORT, CLUSTER_PORT, Machine, Record};
use crate::exit::CommandError;

/// Where `install.sh` puts the CA's certificate.
const INSTALLED_CA: &str = "/etc/quorate/ca.pem";

pub(super) fn prepare(record: &Record, directory: &mut Directory) -> Result<(), CommandError> {
    let ca = path::absolute(directory.path().join(CA_CERTIFICATE));
    let ca = ca.map_err(|error| CommandError::Failed(format!("the current directory: {error}")))?;
    let apis = addresses(record, API_PORT).join(",");
    directory.put(".gitignore", Kind::Public, "*\n".to_owned());
    directory.put("operator.env", Kind::Secret, operator_env(record, &apis, &ca.to_string_lossy()));
    directory.put("application.env", Kind::Secret, application_env(record));
    if let Some(port) = record.service_port {
        directory.put("haproxy.cfg", Kind::Public, haproxy(record, port));
    }
    record.machines.iter().try_for_each(|machine| prepare_folder(record, machine, directory))
}

fn prepare_folder(
    record: &Record,
    machine: &Machine,
    directory: &mut Directory,
) -> Result<(), CommandError> {
    let file = |name: &str| format!("{}/{name}", machine.name);
    // Users add their own options to this file.
    if directory.read(&file("quorate.toml"))?.is_none() {
        let text = configuration(record, machine);
        let invalid = |error| CommandError::Usage(format!("{}: {error}", machine.name));
        Config::builder().file(&text).build().map_err(invalid)?;
        directory.put(&file("quorate.toml"), Kind::Secret, text);
    }
    let mut put = |name, kind, text: &str| directory.put(&file(name), kind, text.to_owned());
    let api = address(machine, API_PORT);
    put("install.sh", Kind::Script, &install_script(record, machine));
    put("keys", Kind::Secret, &format!("{}\n", record.gossip_key));
    put("operator.env", Kind::Secret, &operator_env(record, &api, INSTALLED_CA));
    put("seeds.env", Kind::Public, &seeds_env(record));
    put("quorated.service", Kind::Public, include_str!("files/quorated.service"));
    if !machine.witness {
        let token = &record.read_token;
        let variables =
            format!("QUORATE_API={api}\nQUORATE_CA={INSTALLED_CA}\nQUORATE_TOKEN={token}\n");
        put("backup.env", Kind::Secret, &variables);
        put("quorate-backup.service", Kind::Public, include_str!("files/quorate-backup.service"));
        put("quorate-backup.timer", Kind::Public, include_str!("files/quorate-backup.timer"));
    }
    Ok(())
}

fn configuration(record: &Record, machine: &Machine) -> String {
    let Record { name: cluster, api_token, read_token, client_token, .. } = record;
    let name = &machine.name;
    let cluster_port = listen(machine, CLUSTER_PORT);
    let api_port = listen(machine, API_PORT);
    let seeds = toml::Value::from(addresses(record, CLUSTER_PORT));
    let mut membership = String::new();
    if machine.witness {
        membership += "witness = true\n";
    }
    if let Some(zone) = &machine.zone {
        membership += &format!("zone = {}\n", toml::Value::from(zone.as_str()));
    }
    let failover =
        if record.service_port.is_some() { "\n[failover]\nenabled = true\n" } else { "" };
    format!(
        r#"# Add your own options here. Neither `quoratectl setup` nor install.sh replaces this file.

[node]
id = "{name}"
data_dir = "/var/lib/quorate/data"

[state]
enabled = true

[cluster]
name = "{cluster}"
{cluster_port}
# Under systemd, seeds.env overrides these two.
seeds = {seeds}
join = true
{membership}tls_ca = "{INSTALLED_CA}"
tls_cert = "/etc/quorate/node.pem"
tls_key = "/etc/quorate/node.key"
keyring_file = "/var/lib/quorate/keys"
client_token = "{client_token}"

[api]
{api_port}
tls_cert = "/etc/quorate/node.pem"
tls_key = "/etc/quorate/node.key"
token = "{api_token}"
read_token = "{read_token}"
{failover}"#
    )
}

/// The options that say where a port listens.
fn listen(machine: &Machine, port: u16) -> String {
    let bind = format!("address = \"{}\"", machine.address.to_bind());
    match machine.address.ip() {
        Some(_) => bind,
        None => format!("{bind}\nadvertise = \"{}\"", address(machine, port)),
    }
}

fn install_script(record: &Record, machine: &Machine) -> String {
    include_str!("files/install.sh")
        .replace("{{cluster}}", &record.name.to_string())
        .replace("{{node}}", &machine.name.to_string())
        .replace("{{address}}", &machine.address.to_bind().to_string())
}

/// The options that change when machines are added.
fn seeds_env(record: &Record) -> String {
    let mut text =
        format!("QUORATE__CLUSTER__SEEDS={}\n", addresses(record, CLUSTER_PORT).join(","));
    if let Some(count) = record.min_nodes {
        text += "# These lines let empty nodes create a cluster. The next backup deletes them.\n";
        text += &format!("QUORATE__CLUSTER__JOIN=false\nQUORATE__CLUSTER__MIN_NODES={count}\n");
    }
    text
}

fn operator_env(record: &Record, apis: &str, ca: &str) -> String {
    let ca = ca.replace('\'', r"'\''");
    format!(
        "# For quoratectl, with the token that may do everything. Load it into a shell with `.`\n\
         export QUORATE_API='{apis}'\nexport QUORATE_CA='{ca}'\nexport QUORATE_TOKEN={}\n",
        record.api_token
    )
}

/// Without `export` or quotes, which systemd or Docker would misread.
fn application_env(record: &Record) -> String {
    let Record { name, client_token, .. } = record;
    let nodes = addresses(record, CLUSTER_PORT).join(",");
    let apis = addresses(record, API_PORT).join(",");
    format!(
        "# This token opens only the data. On a machine without a node, copy ca.pem to {INSTALLED_CA}.\n\
         # For `connect` in Rust and Python:\n\
         STATE_URL=quorate://{client_token}@{nodes}/{name}?tls_ca={INSTALLED_CA}\n\
         # For HTTPS and quoratectl:\n\
         QUORATE_API={apis}\nQUORATE_CA={INSTALLED_CA}\nQUORATE_TOKEN={client_token}\n"
    )
}

/// The port follows the last colon, so an IPv6 address has no brackets here.
fn haproxy(record: &Record, port: u16) -> String {
    let server = |Machine { name, address, .. }: &Machine| {
        format!("  server {name} {address}:{port} port {API_PORT} check\n")
    };
    let servers: String = record.data_machines().map(server).collect();
    include_str!("files/haproxy.cfg").replace("{{servers}}\n", &servers)
}

fn addresses(record: &Record, port: u16) -> Vec<String> {
    record.data_machines().map(|machine| address(machine, port)).collect()
}

fn address(machine: &Machine, port: u16) -> String {
    format!("{}:{port}", machine.address.in_url())
}
