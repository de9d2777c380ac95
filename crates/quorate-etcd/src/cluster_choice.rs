//! Finds the etcd cluster that a list of addresses stands for: the one to which most of them belong.
//!
//! The first response can't decide that. A member that has lost its disk and started a cluster of its own may respond
//! first to one process, and last to another.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use prost::Message;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Uri;

use crate::api::{Connection, Done, Range};
use crate::cluster_check::{AnyResponse, ClusterHeader};
use crate::error::CallError;
use crate::retries_and_hedging::{ANSWER_WITHIN, within};

/// Returns the ID of the cluster. An address belongs to a cluster if it responds with its ID, or if the cluster lists it
/// for one of its members, so that one reachable member is usually enough.
pub(crate) async fn choose(
    addresses: &[String],
    connections: &[Connection],
) -> Result<u64, CallError> {
    let mut responses = FuturesUnordered::new();
    for (address, connection) in addresses.iter().zip(connections) {
        responses.push(async move {
            (address, members(connection.unchecked()).await.map_err(|error| error.at(address)))
        });
    }
    let all: BTreeSet<&String> = addresses.iter().collect();
    let mut clusters: BTreeMap<u64, BTreeSet<&String>> = BTreeMap::new();
    let mut last_error = None;
    while let Some((address, response)) = responses.next().await {
        let list = match response {
            Ok(list) => list,
            Err(error) => {
                last_error = Some(error);
                continue;
            }
        };
        let id = list.header.as_ref().map_or(0, |header| header.cluster_id);
        let belonging = clusters.entry(id).or_default();
        belonging.insert(address);
        belonging.extend(all.iter().filter(|address| list.advertises(address)));
        if belonging.len() > all.len() / 2 {
            return Ok(id);
        }
    }
    Err(match last_error {
        Some(error) if clusters.is_empty() => error,
        _ => undecided(&clusters),
    })
}

/// The list is empty if this user may not see it.
async fn members(mut server: Connection) -> Result<MemberList, CallError> {
    let path = PathAndQuery::from_static("/etcdserverpb.Cluster/MemberList");
    match within(ANSWER_WITHIN, server.try_call(path, Done {})).await {
        // etcd 3.5.28 and 3.6.9 let only root list the members. Any other response names the cluster too.
        Err(error) if error.is_refused => {
            let path = PathAndQuery::from_static("/etcdserverpb.KV/Range");
            let read = Range { key: b"\0quorate/".to_vec(), ..Range::default() };
            let response: AnyResponse = within(ANSWER_WITHIN, server.try_call(path, read)).await?;
            Ok(MemberList { header: response.header, members: Vec::new() })
        }
        list => list,
    }
}

fn undecided(clusters: &BTreeMap<u64, BTreeSet<&String>>) -> CallError {
    let found: Vec<_> =
        clusters.iter().map(|(id, addresses)| format!("{id:x} has {addresses:?}")).collect();
    let text = format!(
        "no etcd cluster has more than half of the addresses ({}), so none is used: list only the client URLs that \
         `etcdctl member list` shows",
        found.join(", ")
    );
    CallError { text, is_unsent: true, is_refused: false }
}

#[derive(Message)]
struct MemberList {
    #[prost(message, optional, tag = "1")]
    header: Option<ClusterHeader>,
    #[prost(message, repeated, tag = "2")]
    members: Vec<Member>,
}

#[derive(Message)]
struct Member {
    #[prost(string, repeated, tag = "4")]
    client_urls: Vec<String>,
}

impl MemberList {
    fn advertises(&self, address: &str) -> bool {
        let mut urls = self.members.iter().flat_map(|member| &member.client_urls);
        urls.any(|url| address_of(url) == address)
    }
}

/// The `host:port` of a URL.
pub(crate) fn address_of(url: &str) -> String {
    let url: Uri = url.parse().unwrap_or_default();
    let authority = url.authority().map_or("", |authority| authority.as_str());
    authority.rsplit('@').next().unwrap_or_default().to_ascii_lowercase()
}
