//! `quoratectl kv watch`: follows the changes of keys from node to node.

use std::io::BufRead;
use std::time::Duration;

use clap::Args;
use serde_json::Value;

use super::{key, value};
use crate::exit::CommandError;
use crate::online::http_client::{
    READ_WITHIN, Received, encode, lines_until_silent, next_event, no_address,
};
use crate::online::{Api, pause};
use crate::output::{is_output_closed, print_error, print_line, printable};

/// Prints the changes of the keys that begin with a prefix, until Ctrl-C
///
/// Each line has the revision, `set` or `deleted`, the key and the value, separated by tabs. If the node
/// fails, the watch resumes at the next one of --api. A line with `gap` says that changes may be missing.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Watch {
    #[arg(default_value = "")]
    prefix: String,
    /// Begin after this revision instead of now
    #[arg(long, value_name = "REVISION")]
    after: Option<u64>,
}

impl Watch {
    pub(super) fn run(&self, api: &Api) -> Result<(), CommandError> {
        let mut nodes: Vec<Api> = api.nodes().collect();
        let mut position = self.after.map(|revision| revision.to_string());
        let mut stream = open(&mut nodes, &self.path(position.as_deref()))?;
        let cluster = stream.cluster.clone();
        // A position means nothing in another cluster.
        while stream.cluster == cluster {
            let mut lines = lines_until_silent(stream.body);
            while let Some(Received { id, event }) = next_event(&mut lines) {
                show(api, &event.unwrap_or_default());
                if is_output_closed() {
                    return Ok(());
                }
                position = Some(id);
            }
            if position.is_none() {
                return Err(CommandError::Failed(
                    "the watch ended before it began: try again".to_owned(),
                ));
            }
            stream = reopen(&mut nodes, &self.path(position.as_deref()));
        }
        Err(CommandError::Failed(format!(
            "the watch cannot continue, because a node belongs to the cluster {} instead of {cluster}: check --api, \
             and read the keys again",
            stream.cluster
        )))
    }

    fn path(&self, position: Option<&str>) -> String {
        let after = position.map_or_default(|id| format!("&after={}", encode(id)));
        format!("/v1/watch?prefix={}{after}", encode(&self.prefix))
    }
}

struct Stream {
    /// The ID of the cluster that sends it.
    cluster: String,
    body: Box<dyn BufRead + Send>,
}

/// Waits until a node serves the watch again.
fn reopen(nodes: &mut [Api], path: &str) -> Stream {
    let mut has_warned = false;
    loop {
        pause(RETRY);
        match open(nodes, path) {
            Ok(stream) => return stream,
            Err(error) if !has_warned => {
                print_error(&format!("the watch is waiting for a node: {}", error.text()));
                has_warned = true;
            }
            Err(_) => {}
        }
    }
}

/// Tries each node once. Even the one that accepts moves to the end, because a partitioned node accepts every watch
/// and then ends it.
fn open(nodes: &mut [Api], path: &str) -> Result<Stream, CommandError> {
    let mut first_error = None;
    for _ in 0..nodes.len() {
        let opened = open_at(&nodes[0], path);
        nodes.rotate_left(1);
        match opened {
            Ok(stream) => return Ok(stream),
            Err(error) => {
                first_error.get_or_insert(error);
            }
        }
    }
    Err(first_error.unwrap_or_else(no_address))
}

fn open_at(node: &Api, path: &str) -> Result<Stream, CommandError> {
    let cluster = node.cluster_id(READ_WITHIN)?;
    Ok(Stream { cluster, body: Box::new(node.follow(path, None)?) })
}

fn show(api: &Api, event: &Value) {
    let revision = &event["revision"];
    let key = printable(&key(event));
    let line = match event["type"].as_str() {
        Some("set") => format!("{revision}\tset\t{key}\t{}", printable(&value(event))),
        Some("deleted") => format!("{revision}\tdeleted\t{key}"),
        Some("gap") => {
            format!("{}\tgap\tchanges after revision {} may be missing", event["to"], event["from"])
        }
        _ => return,
    };
    if !api.output.print_json(event) {
        print_line(&line);
    }
}

/// The pause before the next round of the nodes. It is short, because they buffer only the recent changes.
const RETRY: Duration = Duration::from_millis(250);
