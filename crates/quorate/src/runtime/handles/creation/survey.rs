//! Queries every address that a node knows, before it creates or recovers a cluster.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_config::internal::forms_cluster;
use quorate_core::{BootClock, Clock as _, ClusterId, Unanswered};
use quorate_machine::internal::{Report, Response, Survey};
use quorate_tokio::Resolver;
use quorate_tokio::internal::{QueryError, QueryResponse, query_node, report_with};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::runtime::inner::Inner;

/// Lets this node respond to the surveys of others.
pub(crate) fn respond(inner: &Arc<Inner>) {
    let weak = Arc::downgrade(inner);
    report_with(inner.network.transport(), move || {
        let Some(inner) = weak.upgrade() else { return Bytes::new() };
        let leaderless_for = inner.published.leaderless_for(BootClock.now());
        let report = Report::new(&inner.published.status(), leaderless_for)
            .of_creator(inner.discovery.is_creator() || forms_cluster(&inner.config));
        quorate_wire::encode(&report).map_or_default(Bytes::from)
    });
}

/// Queries the seeds, the last contacts from the peer source, the members, and all nodes that gossip knows.
///
/// The error says why some address could not be queried. A node that is merely silent causes none, unless it is a seed
/// that keeps its disk: an ephemeral node that is gone has taken its data along, but any other may return with it.
pub(crate) async fn survey(inner: &Arc<Inner>) -> Result<Survey, String> {
    let status = inner.published.status();
    let members = status.configuration.members.values().map(|member| &member.address);
    let neighbours = status.neighbours.values().map(|peer| &peer.address);
    let names: BTreeSet<&String> = members.chain(neighbours).collect();
    let mut addresses = resolve(inner, names.into_iter().cloned().collect()).await.addresses;
    addresses.extend(inner.discovery.contacts());
    let mut seeds = resolve_seeds(inner).await;
    // A node's own name resolves even while the name server is down.
    let own = resolve(inner, vec![inner.discovery.address().to_owned()]).await;
    seeds.addresses.retain(|address| !own.addresses.contains(address));
    let unresolved = seeds.failure.clone();
    let seed_addresses = seeds.addresses.clone();
    match seeds.at_least_one() {
        Ok(seeds) => addresses.extend(seeds),
        // A member knows its cluster without the seeds, whose names may have vanished with their nodes.
        Err(_) if status.cluster.is_some() => {}
        Err(why) => return Err(format!("no other node in `cluster.seeds` resolves: {why}")),
    }
    let Queried { responses, stranger } = query(inner, addresses).await?;

    let silent = silent_seeds(&seed_addresses, &responses);

    let now = BootClock.now();
    let survey =
        Survey::new(&inner.published.status(), inner.published.leaderless_for(now), responses, now);
    if survey.node_with_data().is_some() {
        return Ok(survey);
    }
    // In a rollout that changes these settings, the stranger has the data.
    if let Some(address) = stranger {
        return Err(format!(
            "the process at {address} refuses this node. If it is a node with another `cluster.name` or other TLS \
             settings, it may have the data, so undo that change. If it is unrelated, use only `cluster.seeds` that \
             don't lead to it"
        ));
    }
    if !inner.config.cluster.ephemeral
        && let Some(why) = unresolved.or(silent)
    {
        return Err(format!(
            "every seed must answer that it is empty: {why}. Start all seeds, and take any that is permanently gone out \
             of `cluster.seeds`, as `quoratectl setup --remove` does"
        ));
    }
    Ok(survey)
}

/// Names the `seeds` that have sent no report, if there are any. A node that is still starting sends none.
fn silent_seeds(seeds: &[SocketAddr], responses: &[Response]) -> Option<String> {
    let has_reported = |seed: &String| {
        responses.iter().any(|response| response.address == *seed && response.report.is_some())
    };
    let mut silent: Vec<String> = seeds.iter().map(ToString::to_string).collect();
    silent.retain(|seed| !has_reported(seed));
    silent.sort();
    (!silent.is_empty()).then(|| format!("no response from {}", silent.join(", ")))
}

/// The result of several queries.
#[derive(Default)]
pub(crate) struct Queried {
    /// Ordered by address.
    pub(crate) responses: Vec<Response>,
    /// An address with a node whose settings keep it from responding.
    stranger: Option<SocketAddr>,
}

pub(crate) async fn query(
    inner: &Arc<Inner>,
    addresses: Vec<SocketAddr>,
) -> Result<Queried, String> {
    let addresses = Vec::from_iter(BTreeSet::from_iter(addresses));
    let mut queried = Queried::default();
    for batch in addresses.chunks(QUERIES_MAX) {
        let mut queries = JoinSet::new();
        for &address in batch {
            let inner = inner.clone();
            queries.spawn(async move {
                (address, query_node(inner.network.transport(), address).await)
            });
        }
        for (address, result) in queries.join_all().await {
            match result {
                Ok(Some(response)) => queried.responses.push(decode(address, response)),
                Ok(None) => {}
                Err(QueryError::Stranger) => queried.stranger = queried.stranger.max(Some(address)),
                Err(error) => return Err(format!("cannot query {address}: {error}")),
            }
        }
    }
    queried.responses.sort_by(|one, other| one.address.cmp(&other.address));
    Ok(queried)
}

fn decode(address: SocketAddr, response: QueryResponse) -> Response {
    Response {
        node: response.node,
        address: address.to_string(),
        cluster: Some(response.cluster).filter(|cluster| *cluster != ClusterId::NONE),
        report: quorate_wire::decode_first(&response.report).ok().map(|(report, _)| report),
    }
}

/// Registers this node with its peer source, if it has one, and updates its contacts.
pub(crate) async fn refresh_contacts(inner: &Inner) -> Result<(), String> {
    let Some(source) = inner.discovery.source() else { return Ok(()) };
    let names = ask_source(source.peers(&inner.me, inner.discovery.address())).await?;
    let contacts =
        resolve(inner, names.into_iter().take(NAMES_MAX).collect()).await.at_least_one()?;
    inner.discovery.set_contacts(contacts);
    Ok(())
}

/// Waits for a call of the peer source, within a time limit.
pub(crate) async fn ask_source<T>(
    call: impl Future<Output = Result<T, Unanswered>>,
) -> Result<T, String> {
    match timeout(SOURCE_MAX, call).await {
        Ok(response) => response.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no response within {SOURCE_MAX:?}")),
    }
}

/// The result of several lookups.
#[derive(Default)]
pub(crate) struct Resolved {
    pub(crate) addresses: Vec<SocketAddr>,
    /// Why one of the names has no address.
    pub(crate) failure: Option<String>,
}

impl Resolved {
    /// The addresses, unless every lookup has failed. A list may still have the names of retired nodes.
    fn at_least_one(self) -> Result<Vec<SocketAddr>, String> {
        match self.failure {
            Some(failure) if self.addresses.is_empty() => Err(failure),
            _ => Ok(self.addresses),
        }
    }
}

pub(crate) async fn resolve_seeds(inner: &Inner) -> Resolved {
    resolve(inner, inner.config.cluster.seeds.clone()).await
}

async fn resolve(inner: &Inner, names: Vec<String>) -> Resolved {
    let names: Vec<String> = names.into_iter().filter(|name| !name.is_empty()).collect();
    let mut resolved = Resolved::default();
    for batch in names.chunks(LOOKUPS_MAX) {
        let mut lookups = JoinSet::new();
        for name in batch {
            let name = name.clone();
            let resolver = inner.discovery.resolver().clone();
            lookups.spawn(async move {
                resolver.resolve(&name).await.map_err(|error| format!("`{name}`: {error}"))
            });
        }
        for lookup in lookups.join_all().await {
            match lookup {
                Ok(addresses) => resolved.addresses.extend(addresses),
                Err(failure) => resolved.failure = Some(failure),
            }
        }
    }
    resolved
}

/// How many queries are open at a time.
const QUERIES_MAX: usize = 64;
/// How many lookups one task runs at a time. Discovery, the health summary and a command share the resolver.
const LOOKUPS_MAX: usize = Resolver::LOOKUPS_MAX / 4;
const NAMES_MAX: usize = 128;
const SOURCE_MAX: Duration = Duration::from_secs(10);
