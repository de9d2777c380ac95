//! [`Record`]: the machines and secrets of a cluster, as `cluster.toml` stores them.

use std::ops::Not;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use toml_edit::{DocumentMut, Item};

use super::directory::{OWN_FILES, STEPS};
use super::names::{Host, Name, Unit};
use super::tokens::{Token, Tokens};
use crate::exit::CommandError;
use crate::online::HandOver;

/// It has no `Debug`, because of its secrets.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Record {
    pub(super) name: Name,
    /// `None` without failover.
    pub(super) service_port: Option<u16>,
    /// The unit of the service that embeds the nodes; `None` for `quorated`.
    pub(super) embedded: Option<Unit>,
    /// Takes each daily backup off its machine.
    pub(super) backup_then: Option<HandOver>,
    api_token: Token,
    read_token: Token,
    client_token: Token,
    metrics_token: Option<Token>,
    pub(super) gossip_key: Token,
    /// The nodes accept these too, until they are revoked.
    pub(super) old_tokens: Option<Tokens>,
    pub(super) machines: Vec<Machine>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Machine {
    pub(super) name: Name,
    pub(super) address: Host,
    pub(super) zone: Option<String>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) witness: bool,
}

pub(super) const CLUSTER_PORT: u16 = 7946;
pub(super) const API_PORT: u16 = 8080;

/// The limit of `cluster.seeds`.
pub(super) const SEEDS_MAX: usize = 32;

const HEADER: &str = "\
# `quoratectl setup` generates the other files from this one and options.toml. Run it again after each change.

";

/// Release 0.1.3 wrote this header, and a line with `min_nodes`.
const OLD_HEADER: &str = "\
# `quoratectl setup` generates the files beside this one from it, but never rewrites a machine's quorate.toml.
# When you have removed a member from the cluster, delete its section here, and its folder.

";

/// Parses TOML. The error has only the number of a line, because its text may be a secret.
pub(super) fn parse_secret_toml<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    toml::from_str(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        format!("line {}: {}", before.split('\n').count(), error.message())
    })
}

/// Turns what only release 0.1.3 stored into an empty line, so that errors keep their line numbers.
fn without_min_nodes(text: &str) -> String {
    let lines = text.lines().map(|line| if line.starts_with("min_nodes = ") { "" } else { line });
    lines.flat_map(|line| [line, "\n"]).collect()
}

impl Record {
    /// A cluster with new secrets and no machines.
    pub(super) fn new(name: Name) -> Result<Self, CommandError> {
        Ok(Self {
            name,
            service_port: None,
            embedded: None,
            backup_then: None,
            api_token: Token::random()?,
            read_token: Token::random()?,
            client_token: Token::random()?,
            metrics_token: Some(Token::random()?),
            gossip_key: Token::random()?,
            old_tokens: None,
            machines: Vec::new(),
        })
    }

    pub(super) fn tokens(&self) -> Tokens {
        Tokens {
            operator: self.api_token.clone(),
            read: self.read_token.clone(),
            client: self.client_token.clone(),
            metrics: self.metrics_token.clone(),
        }
    }

    /// The tokens that every node accepts, even one that has yet to be restarted with the new ones.
    pub(super) fn established_tokens(&self) -> Tokens {
        self.old_tokens.clone().unwrap_or_else(|| self.tokens())
    }

    /// The first step of a rotation.
    pub(super) fn add_new_tokens(&mut self) -> Result<(), CommandError> {
        if self.old_tokens.is_some() {
            return Err(CommandError::Refused(format!(
                "the cluster has new tokens already. Follow the steps in quorate-{}/{STEPS}, hand the tokens out, and \
                 finish with --revoke-old-tokens",
                self.name
            )));
        }
        self.old_tokens = Some(self.tokens());
        self.api_token = Token::random()?;
        self.read_token = Token::random()?;
        self.client_token = Token::random()?;
        self.metrics_token = Some(Token::random()?);
        Ok(())
    }

    pub(super) fn parse(text: &str) -> Result<Self, String> {
        parse_secret_toml(&without_min_nodes(text))
    }

    pub(super) fn to_text(&self) -> Result<String, CommandError> {
        let text =
            toml::to_string(self).map_err(|error| CommandError::Failed(error.to_string()))?;
        Ok(format!("{HEADER}{text}"))
    }

    /// Makes the `stored` text describe this record, and keeps the user's comments in it.
    pub(super) fn update(&self, stored: &str) -> Result<String, String> {
        let parse =
            |text: &str| text.parse::<DocumentMut>().map_err(|error| error.message().to_owned());
        let text = |record: &Self| record.to_text().map_err(|error| error.text().to_owned());
        let mut document = parse(&without_min_nodes(stored).replace(OLD_HEADER, HEADER))?;
        let before = Self::parse(stored)?;
        let found = parse(&text(&before)?)?;
        let wanted = parse(&text(self)?)?;
        for (key, value) in wanted.iter().filter(|(_, item)| item.is_value()) {
            if found.get(key).map(Item::to_string) != Some(value.to_string()) {
                document[key] = value.clone();
            }
        }
        if self.old_tokens != before.old_tokens {
            document.remove("old_tokens");
            if let Some(mut table) = wanted.get("old_tokens").and_then(Item::as_table).cloned() {
                table.set_position(None);
                document["old_tokens"] = table.into();
            }
        }
        if self.machines != before.machines {
            let tables = |item: &Item| item.clone().into_array_of_tables().unwrap_or_default();
            let mut machines = tables(&document["machines"]);
            let mut old = before.machines.iter();
            machines.retain(|_| old.next().is_some_and(|machine| self.machines.contains(machine)));
            // New machines are the last ones.
            for mut table in tables(&wanted["machines"]).into_iter().skip(machines.len()) {
                table.set_position(None);
                machines.push(table);
            }
            document["machines"] = machines.into();
        }
        Ok(document.to_string())
    }

    /// The unit of the service that embeds the node of `machine`; `None` if it runs `quorated`.
    pub(super) fn unit_of(&self, machine: &Machine) -> Option<&Unit> {
        self.embedded.as_ref().filter(|_| !machine.witness)
    }

    /// The unit that runs the node of `machine`.
    pub(super) fn unit_name(&self, machine: &Machine) -> String {
        self.unit_of(machine).map_or_else(|| "quorated".to_owned(), ToString::to_string)
    }

    pub(super) fn data_machines(&self) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(|machine| !machine.witness)
    }

    /// Checks that the machines fit together.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.data_machines().next().is_none() {
            return Err(format!(
                "a cluster needs a machine with data, such as n1=10.0.0.1. For an existing one, run this in the \
                 directory that contains quorate-{}",
                self.name
            ));
        }
        if self.service_port.is_some_and(|port| [CLUSTER_PORT, API_PORT].contains(&port)) {
            return Err(format!(
                "the nodes use the ports {CLUSTER_PORT} and {API_PORT}: give your service another"
            ));
        }
        if self.data_machines().count() > SEEDS_MAX {
            return Err(format!(
                "a cluster from this command has at most {SEEDS_MAX} machines with data"
            ));
        }
        for (index, machine) in self.machines.iter().enumerate() {
            let name = &machine.name;
            if OWN_FILES.iter().any(|file| name.to_string().eq_ignore_ascii_case(file)) {
                return Err(format!("{name} is the name of a generated file: choose another"));
            }
            self.machines[..index].iter().try_for_each(|other| machine.check_beside(other))?;
        }
        Ok(())
    }
}

impl Machine {
    /// The path of a file in this machine's folder.
    pub(super) fn file(&self, name: &str) -> String {
        format!("{}/{name}", self.name)
    }

    pub(super) fn endpoint(&self, port: u16) -> String {
        format!("{}:{port}", self.address.in_url())
    }

    /// Checks a machine that the arguments list again. They may leave out its zone, and that it is a witness.
    pub(super) fn check_is(&self, listed: &Self) -> Result<(), String> {
        let difference = if listed.address != self.address {
            "address"
        } else if listed.zone.is_some() && listed.zone != self.zone {
            "zone"
        } else if listed.witness && !self.witness {
            "kind"
        } else {
            return Ok(());
        };
        Err(format!(
            "{} was set up with another {difference}. Add the machine under a new name, or make the change in \
             cluster.toml, and run this command again",
            self.name
        ))
    }

    fn check_beside(&self, other: &Self) -> Result<(), String> {
        let own = self.address.to_bind();
        let theirs = other.address.to_bind();
        // Some file systems ignore the case of a folder's name.
        let problem = if self.name.to_string().eq_ignore_ascii_case(&other.name.to_string()) {
            "have the same name: give each machine its own"
        } else if self.address == other.address {
            "have the same address: give each machine its own. A reinstalled machine uses its old folder"
        } else if self.address.is_ipv6() != other.address.is_ipv6() {
            "couldn't reach each other: give all machines an IPv6 address, or none"
        } else if own.is_loopback() != theirs.is_loopback() {
            "couldn't reach each other: give all machines a loopback address, or none"
        } else if self.zone.is_some() != other.zone.is_some() {
            "must both have a zone, or neither: use --zone NAME=ZONE"
        } else {
            return Ok(());
        };
        Err(format!("{} and {} {problem}", other.name, self.name))
    }
}
