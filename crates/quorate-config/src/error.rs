//! Errors of an invalid configuration.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::sources::layers::Origin;

/// Why a configuration is invalid; the text names the fix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The option does not exist.
    #[error(
        "unknown option `{key}`{}",
        hint.as_ref().map_or(String::new(), |h| format!(": did you mean `{h}`?"))
    )]
    UnknownKey {
        /// The name as given.
        key: String,
        /// The most similar option.
        hint: Option<String>,
    },
    /// The value is invalid.
    #[error("`{key} = {value}` cannot be read: write {wanted}")]
    WrongValue {
        /// The option.
        key: String,
        /// The value as given.
        value: String,
        /// Valid values.
        wanted: String,
    },
    /// The file is not valid TOML, or a value has the wrong type.
    #[error("{0}")]
    Syntax(String),
    /// The feature is specified, but not in this release.
    #[error("`{key}` asks for {part}, which this release does not have: unset it")]
    NotInThisVersion {
        /// The variable.
        key: String,
        /// The feature.
        part: String,
    },
    /// The timings of `[election]` are inconsistent.
    #[error("{}", by_option(.0, ELECTION))]
    Election(quorate_election::ConfigError),
    /// The options of `[cluster]` are inconsistent.
    #[error("[cluster] {}", by_option(.0, MEMBERSHIP))]
    Membership(quorate_membership::ConfigError),
    /// The limits of the log are inconsistent.
    #[error("{}", by_option(.0, REPLICATION))]
    Replication(quorate_replication::ConfigError),
    /// With such a lease, a crash of the leader would stop writes for longer than an election
    /// timeout.
    #[error(
        "election.lease <= election.timeout_min does not hold: {lease:?} > {timeout_min:?}; \
         lower election.lease to {timeout_min:?} or less, or set it to 0s for no lease reads"
    )]
    LeaseTooLong {
        /// The configured lease.
        lease: Duration,
        /// The shortest election timeout.
        timeout_min: Duration,
    },
    /// The allowed clock drift is above its limit.
    #[error("election.drift = {0} is more than 500000 ppm: give at most that")]
    Drift(u32),
    /// A key of the keyring is invalid.
    #[error("key {position} of cluster.keyring: {why}")]
    Key {
        /// The key's position in the list, from 1.
        position: usize,
        /// The problem, without the key.
        why: String,
    },
    /// A token is too short to be secret, or too long for the handshake.
    #[error("{key} has {bytes} bytes: give 16 to 256, as from `openssl rand -hex 32`")]
    TokenLength {
        /// The option.
        key: &'static str,
        /// The length of the token.
        bytes: usize,
    },
    /// No HTTP header can carry a token with such a character, so each request would be refused.
    #[error(
        "{key} contains a line break or another control character: give one token, as from `openssl rand \
         -hex 32`"
    )]
    ApiTokenLines {
        /// The option.
        key: &'static str,
    },
    /// A secret must be a string: as a number it could show up in error texts.
    #[error("`{key}` is not a string: put it in quotes")]
    SecretNoText {
        /// The option.
        key: &'static str,
    },
    /// A secret is empty, which usually means that it could not be fetched.
    #[error("{key} is empty (set in the {origin}): give it a value, or remove the setting")]
    EmptySecret {
        /// The option.
        key: &'static str,
        /// Where it was set.
        origin: Origin,
    },
    /// The keys are configured twice.
    #[error("cluster.keyring and cluster.keyring_file are both set: keep the keys in one of them")]
    TwoKeyrings,
    /// Without keys, unencrypted gossip is always accepted.
    #[error("cluster.plain needs a keyring: set cluster.keyring_file, or remove cluster.plain")]
    PlainWithoutKeyring,
    /// A node beyond loopback lacks options: to protect its ports, to be reachable, or to know its cluster.
    #[error("{}", numbered(missing))]
    Incomplete {
        /// Everything that is missing, each with its fix.
        missing: Vec<String>,
    },
    /// Peers that connect to this address reach themselves.
    #[error(
        "peers cannot connect to this node at cluster.advertise {advertise}, which is their own machine: \
         set it to the host:port at which they reach this node"
    )]
    WrongAdvertise {
        /// The advertised address.
        advertise: String,
    },
    /// The seeds could not call back to this node, so it would never join a cluster.
    #[error(
        "the node at seed {seed} cannot connect back to cluster.address {address}: set \
         cluster.address to an address of this machine that the others reach, or cluster.advertise to the \
         host:port that leads here"
    )]
    SeedsElsewhere {
        /// The first seed on another machine.
        seed: SocketAddr,
        /// This node's address.
        address: IpAddr,
    },
    /// An option needs the cluster, which is explicitly disabled.
    #[error("state.enabled needs cluster.enabled, which is explicitly false: remove one of them")]
    ClusterOff,
    /// Failover keeps its lock in the shared state.
    #[error("failover.enabled needs state.enabled, which is explicitly false: remove one of them")]
    FailoverWithoutState,
    /// The policy of failover cannot work with the other options.
    #[error("{}", by_option(.0, FAILOVER))]
    Failover(quorate_failover::PolicyError),
    /// The number of voters must be odd and at most 7.
    #[error("cluster.max_voters {0} must be 1, 3, 5 or 7: an even voter adds risk, not safety")]
    MaxVoters(u32),
    /// A member would be replaced as soon as it is unreachable, or by a learner that is not proven
    /// stable.
    #[error(
        "0s < cluster.stabilisation <= cluster.replace_after does not hold: {stabilisation:?}, \
         {replace_after:?}; leave them at 5s and 60s, or raise cluster.replace_after above what a \
         restart takes"
    )]
    ReplacedTooSoon {
        /// How long a learner must be healthy.
        stabilisation: Duration,
        /// How long a member must be unreachable.
        replace_after: Duration,
    },
    /// The strategy needs another value of this option.
    #[error("HA_STRATEGY = {strategy} contradicts {other}: remove one of them")]
    Strategy {
        /// The value of `ha.strategy`.
        strategy: String,
        /// The other option with its value.
        other: String,
    },
    /// No cluster could be created with these numbers.
    #[error(
        "cluster.min_nodes {min_nodes} must be 1 to cluster.max_voters {max_voters}: change one of \
         them"
    )]
    MinNodes {
        /// The number of first members.
        min_nodes: u32,
        /// The highest number of voters.
        max_voters: u32,
    },
    /// The node may not create a cluster, and has no seeds to join one.
    #[error("cluster.join needs cluster.seeds: name nodes of the cluster to join")]
    JoinAlone,
    /// The node is configured both to create a cluster and to join one.
    #[error(
        "cluster.min_nodes = {min_nodes} creates a cluster, but cluster.join only joins one: remove one of \
         them"
    )]
    JoinFounds {
        /// The number of first members.
        min_nodes: u32,
    },
    /// A witness cannot create a cluster, so it needs seeds.
    #[error(
        "cluster.witness needs cluster.seeds: a witness joins a cluster, and cannot create one"
    )]
    WitnessAlone,
    /// An observer neither votes nor creates a cluster.
    #[error(
        "cluster.observer needs cluster.seeds, and excludes cluster.witness: an observer never \
         votes"
    )]
    ObserverVotes,
    /// Only a witness can keep its state under a key.
    #[error("arbiter.key is for a witness only: set cluster.witness, or remove arbiter.key")]
    ArbiterWithData,
    /// The state is configured to be in two places.
    #[error(
        "node.data_dir and arbiter.key are both set: an arbiter has no data directory, so remove \
         one of them"
    )]
    ArbiterWithDataDir,
    /// An arbiter has no local disk that could sync later.
    #[error("an arbiter keeps its state in its key: leave `replication.durability` at `fsync`")]
    ArbiterInMemory,
    /// A health check cannot be read. The text does not repeat it, because it may hold a password.
    #[error("health.checks: `{name}`: {why}")]
    HealthCheck {
        /// The part before `=`, which is the name of the check.
        name: String,
        /// The problem, with its fix.
        why: String,
    },
    /// An option without a default is missing.
    #[error("`{key}` is not set: {fix}")]
    Missing {
        /// The option.
        key: &'static str,
        /// The fix.
        fix: &'static str,
    },
    /// An option does not work on an ephemeral node.
    #[error("`{option}` does not work with `cluster.ephemeral`, because {why}: remove one of them")]
    NotWithEphemeral {
        /// The option.
        option: &'static str,
        /// The reason.
        why: &'static str,
    },
}

// The wrapped errors are no `source`: their texts name struct fields, which `by_option` replaces by
// option names.

impl From<quorate_election::ConfigError> for ConfigError {
    fn from(error: quorate_election::ConfigError) -> Self {
        Self::Election(error)
    }
}

impl From<quorate_failover::PolicyError> for ConfigError {
    fn from(error: quorate_failover::PolicyError) -> Self {
        Self::Failover(error)
    }
}

impl From<quorate_membership::ConfigError> for ConfigError {
    fn from(error: quorate_membership::ConfigError) -> Self {
        Self::Membership(error)
    }
}

impl From<quorate_replication::ConfigError> for ConfigError {
    fn from(error: quorate_replication::ConfigError) -> Self {
        Self::Replication(error)
    }
}

/// Joins problems into one line, because a log line ends at a line break.
fn numbered(problems: &[String]) -> String {
    if let [only] = problems {
        return only.clone();
    }
    let items: Vec<String> =
        problems.iter().zip(1..).map(|(it, n)| format!("({n}) {it}")).collect();
    format!("{} settings are missing: {}", items.len(), items.join("; "))
}

/// The text of a wrapped error, with option names in place of its `fields`.
fn by_option(error: &impl fmt::Display, fields: Fields) -> String {
    let text = error.to_string();
    fields.iter().fold(text, |text, &(field, option)| text.replace(field, option))
}

const FAILOVER: Fields = &[
    ("health_check_interval", "failover.health_check_interval"),
    ("failure_threshold", "failover.failure_threshold"),
    ("the election timeout", "election.timeout_max"),
];

/// Pairs of a struct field and its option.
type Fields = &'static [(&'static str, &'static str)];

const ELECTION: Fields = &[
    ("heartbeat", "election.heartbeat"),
    ("election_min", "election.timeout_min"),
    ("election_max", "election.timeout_max"),
    ("stabilisation", "election.stabilisation"),
];
const MEMBERSHIP: Fields = &[("cluster_name", "name")];
const REPLICATION: Fields = &[
    ("compact_log_bytes", "storage.compact_bytes"),
    ("single_copy_after", "replication.single_copy_after"),
];
