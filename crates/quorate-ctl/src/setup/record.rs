//! [`Record`]: the machines and secrets of a cluster, as `cluster.toml` stores them.

use std::fmt;
use std::ops::Not;

use serde::{Deserialize, Serialize};

use super::directory::OWN_FILES;
use super::names::{Host, Name};
use crate::exit::CommandError;

/// It has no `Debug`, because of its secrets.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Record {
    pub(super) name: Name,
    /// `None` without failover.
    pub(super) service_port: Option<u16>,
    /// How many nodes create the cluster together. `None` once a machine was added: from then on, nodes only join.
    pub(super) min_nodes: Option<usize>,
    pub(super) api_token: Token,
    pub(super) read_token: Token,
    pub(super) client_token: Token,
    pub(super) gossip_key: Token,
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
const SEEDS_MAX: usize = 32;

const HEADER: &str = "\
# `quoratectl setup` generates the files beside this one from it, but never rewrites a machine's quorate.toml.
# When you have removed a member from the cluster, delete its section here, and its folder.

";

impl Record {
    /// A cluster with new secrets and no machines.
    pub(super) fn new(name: Name, service_port: Option<u16>) -> Result<Self, CommandError> {
        Ok(Self {
            name,
            service_port,
            min_nodes: None,
            api_token: Token::random()?,
            read_token: Token::random()?,
            client_token: Token::random()?,
            gossip_key: Token::random()?,
            machines: Vec::new(),
        })
    }

    /// The error has only the number of a line, because its text may be a secret.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        toml::from_str(text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            format!("line {}: {}", before.split('\n').count(), error.message())
        })
    }

    pub(super) fn to_text(&self) -> Result<String, CommandError> {
        let text =
            toml::to_string(self).map_err(|error| CommandError::Failed(error.to_string()))?;
        Ok(format!("{HEADER}{text}"))
    }

    pub(super) fn data_machines(&self) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(|machine| !machine.witness)
    }

    /// Lets as many machines as can vote create the cluster together. Fewer empty ones wait for the others, so a
    /// reinstalled one can't create a second cluster.
    pub(super) fn allow_creation(&mut self) -> Result<(), String> {
        let min_nodes = match self.data_machines().count() {
            0 | 1 => {
                return Err(format!(
                    "a new cluster needs at least two machines with data, such as n1=10.0.0.1 n2=10.0.0.2. For an \
                     existing one, run this in the directory that contains quorate-{}",
                    self.name
                ));
            }
            2 => 2,
            3 | 4 => 3,
            _ => 5,
        };
        self.min_nodes = Some(min_nodes);
        Ok(())
    }

    /// Checks that the machines fit together.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.min_nodes.is_some_and(|count| count < 2) {
            return Err(
                "min_nodes must be at least 2, or each machine could create a cluster".to_owned()
            );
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
            "{} was set up with another {difference}. Add the machine under a new name, or make the change yourself, \
             in cluster.toml and in its quorate.toml, and run this command again",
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
        } else if own.is_ipv6() != theirs.is_ipv6() {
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

/// A secret that needs no quoting in any generated file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Token(String);

impl Token {
    fn random() -> Result<Self, CommandError> {
        Ok(Self(hex::encode(random::<32>()?)))
    }
}

pub(super) fn random<const N: usize>() -> Result<[u8; N], CommandError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)
        .map_err(|error| CommandError::Failed(format!("the system has no randomness: {error}")))?;
    Ok(bytes)
}

impl TryFrom<String> for Token {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.len() == 64 && text.chars().all(|digit| digit.is_ascii_hexdigit()) {
            return Ok(Self(text));
        }
        Err("a secret has 64 hexadecimal digits, as from `openssl rand -hex 32`")
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
