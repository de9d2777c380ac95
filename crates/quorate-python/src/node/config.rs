//! Builds the configuration of a node, and starts it.

use std::path::PathBuf;

use pyo3::IntoPyObjectExt as _;
use pyo3::prelude::*;
use quorate::config::ConfigError;
use quorate::internal::{
    ProgramDefaults, TokenKind, VariableValue, api_options, check_data_dir, claim_drain_grace,
    read_variable as read, set_api_served, text_of_file, variables_of_file, with_program_defaults,
};

use crate::bridge::call::Call;
use crate::bridge::value::{Raise, Value};
use crate::node::Node;
use crate::process::Process;

type Pairs = Vec<(String, String)>;

#[pyclass(frozen)]
pub(crate) struct Config(pub(crate) quorate::Config);

#[pymethods]
impl Config {
    /// `flags` override `variables`. With `failover`, failover is on unless they rule it out.
    /// The last two arguments are the [`ProgramDefaults`].
    #[new]
    fn new(
        variables: Pairs,
        flags: Pairs,
        failover: bool,
        data_dir: Option<PathBuf>,
        is_standalone: bool,
    ) -> Result<Self, Raise> {
        let builder = quorate::Config::builder().enable_state().environment(variables);
        let mut builder =
            with_program_defaults(builder, ProgramDefaults { data_dir, is_standalone });
        for (name, text) in &flags {
            builder = builder.flag(name, text);
        }
        let config = if failover {
            match builder.clone().enable_failover().build() {
                Err(ConfigError::Strategy { .. } | ConfigError::FailoverWithoutState) => {
                    builder.build()
                }
                config => config,
            }
        } else {
            builder.build()
        };
        let config = config.map_err(|error| invalid(&error))?;
        if !config.store.uses.is_empty() {
            let text = "store.uses has no effect in Python: remove it, or run quorated and connect to that";
            return Err(Raise("ConfigError", text.to_owned()));
        }
        check_data_dir(&config).map_err(|error| invalid(&error))?;
        Ok(Self(config))
    }

    /// The name of each option, and its value as in a file.
    fn options(&self) -> Vec<(&'static str, String)> {
        self.0.options().map(|option| (option.name, option.value)).collect()
    }

    /// The names of the secrets that differ in `other`.
    fn changed_secrets(&self, other: &Self) -> Vec<&'static str> {
        let ours = &self.0;
        let theirs = &other.0;
        let differences = [
            ("arbiter.client_token", ours.arbiter.client_token != theirs.arbiter.client_token),
            ("cluster.keyring", ours.cluster.keyring != theirs.cluster.keyring),
            ("store.url", ours.store.url != theirs.store.url),
        ];
        let tokens = |config| TokenKind::ALL.into_iter().flat_map(move |kind| kind.options(config));
        let tokens =
            tokens(ours).zip(tokens(theirs)).map(|(ours, theirs)| (ours.0, ours != theirs));
        tokens.chain(differences).filter(|(_, differs)| *differs).map(|(name, _)| name).collect()
    }

    /// Starts the node, and its API if that has an address or a port.
    fn start(&self, timeout: f64) -> Call {
        let api_options = api_options(&self.0);
        let has_api = api_options.iter().any(|name| ["api.address", "api.port"].contains(name));
        let builder = quorate::Node::builder(self.0.clone());
        Call::new(async move {
            let node = if has_api {
                quorate_api::start(builder).await.map_err(|error| Raise::failed(&error))?
            } else {
                let node = builder.start().await.map_err(|error| Raise::failed(&error))?;
                warn_of_unserved_api(&node, &api_options);
                node
            };
            Ok(Value::object(Node::new(node, timeout)))
        })
    }
}

/// Replaces the node's own warnings, whose advice is for Rust programs.
fn warn_of_unserved_api(node: &quorate::Node, api_options: &[&str]) {
    set_api_served(node);
    let _ = claim_drain_grace(node);
    if !api_options.is_empty() {
        let options = api_options.join(", ");
        tracing::warn!(
            "the API is off, so {options} has no effect: set api.port (QUORATE__API__PORT)"
        );
    }
}

/// The short names of settings, each with the option that it sets.
#[pyfunction]
pub(crate) fn variables() -> Vec<(&'static str, Option<&'static str>)> {
    quorate::Config::variables().collect()
}

/// The variables that set the same options as the contents of a configuration file.
#[pyfunction]
pub(crate) fn file_variables(contents: &[u8]) -> Result<Pairs, Raise> {
    let text = text_of_file(contents).map_err(|why| Raise("ConfigError", why.to_owned()))?;
    variables_of_file(&text).map_err(|error| invalid(&error))
}

/// Fails if a variable is misspelled or unreadable.
#[pyfunction]
pub(crate) fn check_environment(variables: Pairs) -> Result<(), Raise> {
    // Ignored variables are logged.
    Process::current();
    match quorate::Config::builder().environment(variables).build() {
        Err(
            error @ (ConfigError::UnknownKey { .. }
            | ConfigError::WrongValue { .. }
            | ConfigError::EmptySecret { .. }
            | ConfigError::Syntax(_)),
        ) => Err(invalid(&error)),
        // The program may still add what is missing.
        _ => Ok(()),
    }
}

/// The value of a variable, with a duration in seconds. `None` if it is empty or not a setting.
#[pyfunction]
pub(crate) fn read_variable(py: Python<'_>, variable: &str, text: &str) -> PyResult<Py<PyAny>> {
    match read(variable, text).map_err(|error| invalid(&error))? {
        None => Ok(py.None()),
        Some(VariableValue::Bool(is_on)) => is_on.into_py_any(py),
        Some(VariableValue::Number(number)) => number.into_py_any(py),
        Some(VariableValue::Duration(time)) => time.as_secs_f64().into_py_any(py),
        Some(VariableValue::Text(text)) => text.into_py_any(py),
        Some(VariableValue::List(list)) => list.into_py_any(py),
    }
}

fn invalid(error: &ConfigError) -> Raise {
    Raise("ConfigError", error.to_string())
}
