//! Reads the settings of environment variables.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::bare;
use toml::Value;

use super::empty_secrets::gives_secret;
use super::layers::{Layers, Origin};
use super::lenient_parsing::{parse_duration, truth};
use super::values::{normalised, text_of, value_of};
use crate::error::ConfigError;
use crate::option_table::{KEYS, Key, SPECIAL, Shape, find};
use crate::suggestions::{nearest_long_variable, nearest_variable, option_of};

impl Layers {
    /// Adds the settings of the environment: short names, and `QUORATE__SECTION__OPTION`.
    pub(crate) fn environment(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(), ConfigError> {
        let mut variables: BTreeMap<String, String> = variables.into_iter().collect();
        remove_services(&mut variables);
        for variable in variables.keys().filter(|variable| is_ours(variable)) {
            // An ignored list of seeds makes each node a cluster of its own.
            let meant = nearest_variable(variable).map(str::to_owned);
            let hint = meant.or_else(|| nearest_long_variable(variable));
            if hint.is_some() {
                return Err(ConfigError::UnknownKey { key: variable.clone(), hint });
            }
            match option_of(variable) {
                Some(meant) => tracing::warn!("{variable} is ignored: quorate reads {meant}"),
                None => tracing::info!(
                    variable,
                    "this environment variable is unknown to quorate, and is ignored"
                ),
            }
        }
        self.variables(variables, Origin::Environment)
    }

    /// Adds the settings of variables. Those with long names override those with short ones.
    pub(super) fn variables(
        &mut self,
        variables: BTreeMap<String, String>,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        let flat = KEYS.iter().filter_map(|key| Some((key.flat?, key.name)));
        for (variable, name) in flat {
            if let Some(text) = variables.get(variable) {
                self.set_variable(variable, name, text, origin)?;
            }
        }
        self.special_variables(&variables, origin)?;
        self.long_variables(&variables, origin)
    }

    /// Adds the settings of the [`SPECIAL`] variables.
    fn special_variables(
        &mut self,
        variables: &BTreeMap<String, String>,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        // quorate replicates the shared state, so this variable enables that state, too.
        if let Some(text) = variables.get("REPLICATION_ENABLED")
            && is_on("REPLICATION_ENABLED", text)?
        {
            for (variable, name) in [
                ("CLUSTER_ENABLED", "cluster.enabled"),
                ("DISTRIBUTED_STATE_ENABLED", "state.enabled"),
            ] {
                if variables.get(variable).is_none_or(|text| bare(text).is_empty()) {
                    self.set_text(name, "true", origin)?;
                }
            }
        }
        if let Some(mode) = variables.get("FAILOVER_MODE").filter(|mode| !bare(mode).is_empty()) {
            self.set_text(
                "failover.auto_failover_enabled",
                &is_automatic(mode)?.to_string(),
                origin,
            )?;
        }
        Ok(())
    }

    /// Adds the settings of the variables named `QUORATE__SECTION__OPTION`.
    fn long_variables(
        &mut self,
        variables: &BTreeMap<String, String>,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        for (variable, text) in variables {
            if let Some(rest) = variable.strip_prefix("QUORATE__") {
                let name = rest.to_ascii_lowercase().replace("__", ".");
                if let Some(secret) = name.strip_suffix("_file")
                    && find(&name).is_none()
                    && find(secret).is_some()
                {
                    let text = format!(
                        "{variable} is not an option. Give the content of the file in {}, or {secret} in a \
                         configuration file",
                        variable.trim_end_matches("_FILE")
                    );
                    return Err(ConfigError::Syntax(text));
                }
                self.set_variable(variable, &name, text, origin)?;
            }
        }
        Ok(())
    }

    /// Sets `name` from a variable, unless that is empty: service files and container tools pass an unset variable as
    /// an empty one.
    fn set_variable(
        &mut self,
        variable: &str,
        name: &str,
        text: &str,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        // Without its seeds or a secret, a node would be alone or unprotected, so these refuse an empty value.
        let may_be_empty = |key: &Key| !key.name.ends_with("seeds") && !gives_secret(key);
        if bare(text).is_empty() && find(name).is_some_and(may_be_empty) {
            tracing::info!(variable, "this variable is empty, and counts as not set");
            return Ok(());
        }
        self.set_text(name, text, origin)
    }
}

/// The value of a variable, as the node reads it.
#[derive(Debug)]
pub enum VariableValue {
    /// A switch.
    Bool(bool),
    /// A count or a port.
    Number(i64),
    /// A time.
    Duration(Duration),
    /// A name, a path or a choice.
    Text(String),
    /// The seeds.
    List(Vec<String>),
}

/// Reads one variable. `None` if it is empty or not a setting. The text of a variable with a long name stays as it is.
pub fn read_variable(variable: &str, text: &str) -> Result<Option<VariableValue>, ConfigError> {
    if !is_variable(variable) || bare(text).is_empty() {
        return Ok(None);
    }
    let Some(key) = KEYS.iter().find(|key| key.flat == Some(variable)) else {
        return Ok(Some(match variable {
            "REPLICATION_ENABLED" => VariableValue::Bool(is_on(variable, text)?),
            "FAILOVER_MODE" if is_automatic(text)? => VariableValue::Text("automatic".to_owned()),
            "FAILOVER_MODE" => VariableValue::Text("manual".to_owned()),
            _ => VariableValue::Text(text.to_owned()),
        }));
    };
    Ok(match normalised(key, value_of(key, text)?)? {
        Value::Boolean(is_on) => Some(VariableValue::Bool(is_on)),
        Value::Integer(number) => Some(VariableValue::Number(number)),
        Value::Array(list) => Some(VariableValue::List(list.iter().map(text_of).collect())),
        time if key.shape == Shape::Time => {
            parse_duration(&text_of(&time)).ok().map(VariableValue::Duration)
        }
        other => Some(VariableValue::Text(text_of(&other))),
    })
}

/// Reads `FAILOVER_MODE`.
fn is_automatic(mode: &str) -> Result<bool, ConfigError> {
    match bare(mode).to_ascii_lowercase().as_str() {
        "automatic" | "auto" => Ok(true),
        "manual" => Ok(false),
        _ => Err(ConfigError::WrongValue {
            key: "FAILOVER_MODE".to_owned(),
            value: mode.to_owned(),
            wanted: "automatic or manual".to_owned(),
        }),
    }
}

/// Removes the variables that only describe a service. For a service `quorate-api` Kubernetes sets
/// `QUORATE_API_PORT=tcp://..`, `QUORATE_API_PORT_8080_TCP=..` and `QUORATE_API_SERVICE_HOST=..`.
fn remove_services(variables: &mut BTreeMap<String, String>) {
    let is_url =
        |text: &str| ["tcp://", "udp://", "sctp://"].iter().any(|scheme| text.starts_with(scheme));
    let ports = variables.iter().filter(|(_, text)| is_url(text));
    let services = ports.filter_map(|(variable, _)| variable.strip_suffix("_PORT"));
    let services: Vec<String> = services.map(str::to_owned).collect();
    let describes = |variable: &str, service: &String| {
        let Some(suffix) = variable.strip_prefix(service.as_str()) else { return false };
        suffix == "_PORT" || suffix.starts_with("_PORT_") || suffix.starts_with("_SERVICE_")
    };
    variables.retain(|variable, _| !services.iter().any(|service| describes(variable, service)));
}

/// Whether the switch `variable` is on. An empty one counts as not set.
fn is_on(variable: &str, text: &str) -> Result<bool, ConfigError> {
    let wrong = || ConfigError::WrongValue {
        key: variable.to_owned(),
        value: text.to_owned(),
        wanted: "true or false".to_owned(),
    };
    Ok(!bare(text).is_empty() && truth(bare(text)).ok_or_else(wrong)?)
}

/// Whether a variable is read as a setting.
pub(super) fn is_variable(name: &str) -> bool {
    name.starts_with("QUORATE__")
        || KEYS.iter().any(|key| key.flat == Some(name))
        || SPECIAL.contains(&name)
}

/// Whether an unknown variable was probably meant for quorate. Kubernetes sets the others, for a service
/// with the name `cluster`.
fn is_ours(name: &str) -> bool {
    let prefixes = ["CLUSTER_", "HA_", "FAILOVER_", "REPLICATION_", "HEALTH_", "QUORATE_"];
    // These belong to the programs.
    let is_known = [
        "QUORATE_LOG",
        "QUORATE_API",
        "QUORATE_CA",
        "QUORATE_TOKEN",
        "QUORATE_LOCK_TOKEN",
        "QUORATE_COMMAND_PID",
    ]
    .contains(&name);
    !is_known
        && prefixes.iter().any(|prefix| name.starts_with(prefix))
        && !is_variable(name)
        && !["_SERVICE_", "_PORT_"].iter().any(|part| name.contains(part))
}

#[cfg(test)]
mod tests {
    use quorate_wire::ClientToken;

    use crate::config::Config;
    use crate::suggestions::option_of;

    /// The value of `name` with the settings of a file and of the environment.
    fn value(name: &str, file: &str, variables: &[(&str, &str)]) -> Result<String, String> {
        let variables = variables.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let config = Config::builder().file(file).environment(variables).build();
        let config = config.map_err(|error| error.to_string())?;
        let option = config.options().find(|option| option.name == name);
        Ok(option.ok_or("no such option")?.value)
    }

    #[cfg(feature = "health")]
    #[test]
    fn a_list_of_checks_may_have_a_line_for_each() {
        let checks = ["a={ exec = 'test 1,2' }", "b={ exec = 'true' }"];
        for text in [format!("{checks:?}"), checks.join("\n")] {
            let variable = ("QUORATE__HEALTH__CHECKS".to_owned(), text);
            let config = Config::builder().environment([variable]).build().unwrap();
            assert_eq!(config.health.checks, checks.map(|check| check.to_owned().into()));
        }
    }

    #[test]
    fn an_ignored_variable_names_the_option_that_it_means() {
        for (variable, option) in [
            ("CLUSTER_JOIN", Some("QUORATE__CLUSTER__JOIN")),
            ("CLUSTER_KEYRING", Some("QUORATE__CLUSTER__KEYRING")),
            ("CLUSTER_CLIENT_TOKEN", Some("QUORATE__CLUSTER__CLIENT_TOKEN")),
            ("QUORATE_SEEDS", Some("QUORATE__CLUSTER__SEEDS")),
            ("CLUSTER_DNS_IP", None),
            ("QUORATE_VERSION", None),
        ] {
            assert_eq!(option_of(variable).as_deref(), option);
            // Other programs may have such a variable.
            assert!(value("cluster.join", "", &[(variable, "1")]).is_ok(), "{variable}");
        }
    }

    #[test]
    fn an_empty_variable_counts_as_not_set() {
        for (variable, name) in
            [("QUORATE__STATE__ENABLED", "state.enabled"), ("CLUSTER_PORT", "cluster.port")]
        {
            assert_eq!(value(name, "", &[(variable, "")]), value(name, "", &[]), "{variable}");
        }
        let implied = [("REPLICATION_ENABLED", "true"), ("DISTRIBUTED_STATE_ENABLED", "")];
        assert_eq!(value("state.enabled", "", &implied).as_deref(), Ok("true"));
        let error = value("cluster.seeds", "", &[("QUORATE__CLUSTER__SEEDS", "")]);
        assert!(error.unwrap_err().contains("host:port"));
        let error = value("api.token", "", &[("QUORATE__API__TOKEN_FILE", "/run/token")]);
        assert!(error.unwrap_err().contains("in QUORATE__API__TOKEN,"));
    }

    #[test]
    fn settings_are_read_as_people_write_them() {
        let seeds = "[\"10.0.0.1:7946\", \"n2:9\"]";
        for text in
            ["10.0.0.1,n2:9", "10.0.0.1 n2:9", "'10.0.0.1:7946'; n2:9", "[\"10.0.0.1\",\"n2:9\"]"]
        {
            let variables = [
                ("CLUSTER_SEED_NODES", text),
                ("CLUSTER_ADDRESS", "10.0.0.9"),
                ("CLUSTER_INSECURE", "On"),
            ];
            assert_eq!(value("cluster.seeds", "", &variables).as_deref(), Ok(seeds), "{text}");
        }
        assert!(
            value("health.checks", "", &[("QUORATE__HEALTH__CHECKS", "[1]")])
                .unwrap_err()
                .contains("list of strings")
        );
        for file in [
            "election.stabilisation = 7",
            "[election]\nstabilisation = '7 s'",
            "[Election]\nStabilisation = 7.0\n",
        ] {
            assert_eq!(
                value("election.stabilisation", file, &[]).as_deref(),
                Ok("\"7s\""),
                "{file}"
            );
        }
        for file in [
            "DISTRIBUTED_STATE_ENABLED = true\r\nreplication_consistency = 'Strong'",
            "[state]\nenabled = 'yes'\n[replication]\nconsistency = 'STRONG'",
        ] {
            assert_eq!(value("replication.consistency", file, &[]).as_deref(), Ok("\"strong\""));
            assert_eq!(value("state.enabled", file, &[]).as_deref(), Ok("true"));
        }
        assert_eq!(value("node.id", "node_id = 'n1'", &[]).as_deref(), Ok("\"n1\""));
        for (file, name, read) in [
            ("[node]\nid = 1", "node.id", "\"1\""),
            ("[cluster]\nmin_nodes = 2.0", "cluster.min_nodes", "2"),
            (
                "[cluster]\nseeds = ['127.0.0.1; n2:9']",
                "cluster.seeds",
                "[\"127.0.0.1:7946\", \"n2:9\"]",
            ),
        ] {
            assert_eq!(value(name, file, &[]).as_deref(), Ok(read), "{file}");
        }
        // Disaster recovery, with the names of the variables.
        let file = "FAILOVER_ENABLED = true\nFAILOVER_MODE = \"automatic\"\n\
                    FAILOVER_FAILURE_THRESHOLD = 3\nREPLICATION_ENABLED = true\n\
                    REPLICATION_CONSISTENCY = \"quorum\"\nHEALTH_MONITOR_ENABLED = true\n\
                    HEALTH_RECOVERY_ENABLED = true\nFAILOVER_HEALTH_CHECK_INTERVAL = 0.5\n";
        let read = |name| value(name, file, &[]).unwrap();
        assert_eq!(read("failover.health_check_interval"), "\"500ms\"");
        assert_eq!(read("failover.auto_failover_enabled"), "true");
        assert_eq!(read("state.enabled"), "true");
    }

    /// The variables of a service, as kubelet sets them (`pkg/kubelet/envvars/envvars.go`).
    #[test]
    fn the_variables_of_a_service_are_no_settings() {
        for service in [
            "QUORATE",
            "QUORATE_API",
            "QUORATE_CLUSTER",
            "QUORATE__API",
            "CLUSTER",
            "CLUSTER_SEEDS",
            "HA",
            "FAILOVER",
            "REPLICATION",
            "HEALTH",
            "DB",
        ] {
            for protocol in ["tcp", "udp", "sctp"] {
                let url = format!("{protocol}://10.96.0.9:8080");
                let port = format!("PORT_8080_{}", protocol.to_uppercase());
                let variables = [
                    ("SERVICE_HOST".to_owned(), "10.96.0.9"),
                    ("SERVICE_PORT".to_owned(), "8080"),
                    ("SERVICE_PORT_API".to_owned(), "8080"),
                    ("PORT".to_owned(), &url),
                    (port.clone(), &url),
                    (format!("{port}_PROTO"), protocol),
                    (format!("{port}_PORT"), "8080"),
                    (format!("{port}_ADDR"), "10.96.0.9"),
                ];
                let variables = variables.map(|(name, text)| (format!("{service}_{name}"), text));
                let mut all: Vec<_> =
                    variables.iter().map(|(name, text)| (&**name, *text)).collect();
                all.push(("QUORATE__API__PORT", "81"));
                assert_eq!(value("cluster.port", "", &all).as_deref(), Ok("7946"), "{service}");
                assert_eq!(value("api.port", "", &all).as_deref(), Ok("81"), "{service}");
            }
        }
        // A list of seeds describes no service, and must not be ignored.
        let seeds = [("CLUSTER_SEED_NODES", "tcp://10.0.0.1:7946")];
        assert!(value("cluster.seeds", "", &seeds).unwrap_err().contains("cluster.seeds"));
    }

    #[test]
    fn a_token_from_a_file_works_or_is_refused_by_name() {
        const TOKEN: &str = "0123456789abcdef";
        let read = |name: &str, text: &str| {
            let token = [(name.to_owned(), text.to_owned())];
            let other = [("QUORATE__API__TOKEN".to_owned(), TOKEN.to_owned())];
            Config::builder().environment(other.into_iter().chain(token)).build()
        };
        let forms = [
            "TOKEN",
            "TOKEN\n",
            "TOKEN\r\n",
            "TOKEN\r",
            " TOKEN ",
            "\u{feff}TOKEN",
            "\"TOKEN\"",
            "'TOKEN'\n",
            "TOKEN\n\n",
            "\tTOKEN",
            "TOKEN\u{a0}",
        ];
        for form in forms {
            let text = form.replace("TOKEN", TOKEN);
            for name in ["api.token", "api.read_token", "cluster.client_token"] {
                let config = read(&variable(name), &text).unwrap();
                let found = match name {
                    "api.token" => config.api.token,
                    "api.read_token" => config.api.read_token,
                    _ => config.cluster.client_token,
                };
                let found = ClientToken::new(found.unwrap().reveal());
                assert_eq!(found, ClientToken::new(TOKEN), "{name} {form:?}");
                assert_ne!(found, ClientToken::new("0123456789abcdeg"), "{name} {form:?}");
            }
            let config = read("CLUSTER_NODE_ID", &form.replace("TOKEN", "n1")).unwrap();
            assert_eq!(
                config.node.id.as_ref().map(ToString::to_string).as_deref(),
                Some("n1"),
                "{form:?}"
            );
        }
        for text in [format!("{TOKEN}\n{TOKEN}"), format!("{TOKEN}\0{TOKEN}"), "short\n".to_owned()]
        {
            for name in ["api.token", "api.read_token"] {
                let error = read(&variable(name), &text).unwrap_err().to_string();
                assert!(
                    error.contains(name) && error.contains("openssl rand"),
                    "{text:?}: {error}"
                );
            }
        }
    }

    fn variable(option: &str) -> String {
        format!("QUORATE__{}", option.to_ascii_uppercase().replace('.', "__"))
    }

    #[test]
    fn no_setting_is_ignored_in_silence() {
        let refused =
            |file: &str, variables: &[(&str, &str)]| value("node.id", file, variables).unwrap_err();
        let error = refused("", &[("CLUSTER_SEED_NODE", "n1")]);
        assert!(error.contains("CLUSTER_SEED_NODES"), "{error}");
        let error = refused("CLUSTER_ADRESS = '10.0.0.1'", &[]);
        assert!(error.contains("CLUSTER_ADDRESS"), "{error}");
        let error = refused("[cluster]\nport = 79460", &[]);
        assert!(error.contains("65535") && error.contains("cluster.port"), "{error}");
        let error = refused("CLUSTER_ADDRESS = 10.0.0.1", &[]);
        assert!(error.contains("CLUSTER_ADDRESS") && error.contains("as \"text\""), "{error}");
        let error = refused("seeds = '10.0.0.1|10.0.0.2'", &[]);
        assert!(error.contains("cluster.seeds") && error.contains("commas"), "{error}");
        assert!(refused("", &[("CLUSTER_SEEDS", "n1")]).contains("CLUSTER_SEED_NODES"));
        assert!(refused("", &[("REPLICATION_ENABLED", "flase")]).contains("true or false"));
        let error = refused("seed = 'n1'", &[]);
        assert!(error.contains("unknown option `seed`"), "{error}");
        // Other programs set this one, and a node with another cluster name is refused.
        let name = value("cluster.name", "", &[("CLUSTER_NAME", "production")]);
        assert_eq!(name.as_deref(), Ok("\"quorate\""));
        let manual = value("failover.auto_failover_enabled", "FAILOVER_MODE = 'Manual'", &[]);
        assert_eq!(manual.as_deref(), Ok("false"));
        assert!(refused("", &[("FAILOVER_MODE", "sometimes")]).contains("automatic or manual"));
    }
}
