//! The `quorate.toml` of a machine: what follows from `cluster.toml`, and the user's options on top of that.

use quorate::Config;
use toml::Value;

use super::options::{Settings, to_table};
use super::record::{API_PORT, CLUSTER_PORT, Machine, Record, SEEDS_MAX};

/// Where `install.sh` puts the CA's certificate.
pub(super) const INSTALLED_CA: &str = "/etc/quorate/ca.pem";

/// The options that only `cluster.toml` sets, because the other generated files must agree with them.
const FROM_RECORD: [&str; 13] = [
    "node.id",
    "cluster.name",
    "cluster.seeds",
    "cluster.zone",
    "cluster.witness",
    "cluster.client_token",
    "cluster.old_client_token",
    "api.token",
    "api.old_token",
    "api.read_token",
    "api.old_read_token",
    "api.metrics_token",
    "api.old_metrics_token",
];

/// The options that are the same in every cluster from this command.
const FIXED: [&str; 5] =
    ["cluster.join", "cluster.min_nodes", "cluster.ephemeral", "cluster.port", "api.port"];

/// The checked text of the file with the user's `options`, and what the node makes of it.
pub(super) fn text(
    record: &Record,
    machine: &Machine,
    options: Settings,
) -> Result<(String, Config), String> {
    let mut settings = generated(record, machine);
    for (name, value) in options {
        if settings.get(&name) != Some(&value) {
            check_free(&name)?;
        }
        settings.insert(name, value);
    }
    let text = to_table(&settings).to_string();
    let config = Config::builder().file(&text).build().map_err(|error| error.to_string())?;
    if record.unit_of(machine).is_some() && config.failover.command.is_some() {
        return Err("only quorated runs a failover.command: remove it, and let your service act as the primary".to_owned());
    }
    Ok((text, config))
}

/// Fails unless the user may choose the value of this option.
pub(super) fn check_free(option: &str) -> Result<(), String> {
    if FROM_RECORD.contains(&option) {
        return Err(format!("{option} follows from cluster.toml, and differs here: set it there"));
    }
    if FIXED.contains(&option) {
        return Err(format!("{option} can't be changed in a cluster from `setup`: remove it"));
    }
    Ok(())
}

/// The settings that follow from `record`.
pub(super) fn generated(record: &Record, machine: &Machine) -> Settings {
    let text = |text: &dyn ToString| Value::String(text.to_string());
    // A witness is a seed too, so that `init` asks it and waits for its vote.
    let seeds = record.machines.iter().take(SEEDS_MAX).map(|it| it.endpoint(CLUSTER_PORT));
    let mut settings = Settings::new();
    let mut set = |name: &str, value| settings.insert(name.to_owned(), value);
    set("node.id", text(&machine.name));
    set("node.data_dir", text(&"/var/lib/quorate/data"));
    set("state.enabled", true.into());
    set("cluster.name", text(&record.name));
    set("cluster.seeds", seeds.collect::<Vec<_>>().into());
    set("cluster.join", true.into());
    set("cluster.tls_ca", text(&INSTALLED_CA));
    set("cluster.keyring_file", text(&"/var/lib/quorate/keys"));
    for (prefix, tokens) in [("", Some(record.tokens())), ("old_", record.old_tokens.clone())] {
        let Some(tokens) = tokens else { continue };
        set(&format!("cluster.{prefix}client_token"), text(&tokens.client));
        set(&format!("api.{prefix}token"), text(&tokens.operator));
        set(&format!("api.{prefix}read_token"), text(&tokens.read));
        if let Some(token) = &tokens.metrics {
            set(&format!("api.{prefix}metrics_token"), text(token));
        }
    }
    for (section, port) in [("cluster", CLUSTER_PORT), ("api", API_PORT)] {
        set(&format!("{section}.address"), text(&machine.address.to_bind()));
        set(&format!("{section}.port"), i64::from(port).into());
        set(&format!("{section}.tls_cert"), text(&"/etc/quorate/node.pem"));
        set(&format!("{section}.tls_key"), text(&"/etc/quorate/node.key"));
        if machine.address.ip().is_none() {
            set(&format!("{section}.advertise"), text(&machine.endpoint(port)));
        }
    }
    if machine.witness {
        set("cluster.witness", true.into());
    }
    if let Some(zone) = &machine.zone {
        set("cluster.zone", text(zone));
    }
    if record.service_port.is_some() {
        set("failover.enabled", true.into());
    }
    settings
}
