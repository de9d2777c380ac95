//! `quoratectl inspect`: prints the identity, log, vote and damage of a data directory.

use std::path::PathBuf;

use clap::Args;
use quorate::errors::OpenError;
use quorate::offline::{Inspection, inspect};
use quorate_core::internal::with_causes;
use quorate_core::{BootstrapProposal, ClusterId, Member, MemberKind, NodeId};
use serde_json::{Value, json};

use super::join_names;
use crate::exit::CommandError;
use crate::output::{Output, print_line, printable};

/// Shows the owner, the contents and the damage of a data directory
///
/// The command only reads, and also works while the node runs. It exits with 1 if the directory is
/// damaged.
///
/// To find the most complete of several data directories, compare `log`; the highest one is the
/// newest:
///
///   quoratectl inspect --data-dir /var/lib/quorate/data
///   quoratectl inspect --data-dir /var/lib/quorate/data -o json | jq .log.tip
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Inspect {
    /// The data directory of the node
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: PathBuf,
}

impl Inspect {
    pub(crate) fn run(self, output: Output) -> Result<(), CommandError> {
        let inspection = inspect(&self.data_dir)?;
        if !output.print_json(&json(&inspection)) {
            for (name, text) in rows(&inspection) {
                print_line(&format!("{name:<10}{}", printable(&text)));
            }
        }
        match &inspection.damage {
            None => Ok(()),
            // The data is intact, and the error has the fix.
            Some(
                why @ (OpenError::UnknownFormat { .. }
                | OpenError::RestoreUnfinished
                | OpenError::Disk { .. }),
            ) => Err(CommandError::Failed(with_causes(why))),
            Some(_) if inspection.in_use => Err(CommandError::Failed(
                "the running node changed its files during the inspection, or the data directory is \
                 damaged: stop the node and inspect again"
                    .to_owned(),
            )),
            Some(_) => Err(CommandError::Failed(
                "the data directory is damaged: keep it. At its next start the node sets the damaged \
                 files aside, or logs why the cluster needs them; see docs/operations/recovery.md"
                    .to_owned(),
            )),
        }
    }
}

/// The lines of the table: a name and its value. A continuation line has an empty name.
fn rows(inspection: &Inspection) -> Vec<(&'static str, String)> {
    let mut rows = Vec::new();
    let mut row = |name, text: String| rows.push((name, text));
    if inspection.in_use {
        row("in use", "by a running node: the values below may be outdated".to_owned());
    }
    if let Some(damage) = &inspection.damage {
        row("damage", with_causes(damage));
        row("", "the values below come from the records before the damage".to_owned());
    }
    match &inspection.identity {
        None => row("node", "unknown".to_owned()),
        Some(identity) => {
            row("node", identity.node.to_string());
            let cluster = identity.cluster;
            let none = "none yet".to_owned();
            row("cluster", if cluster == ClusterId::NONE { none } else { cluster.to_string() });
            row("disk", identity.disk.to_string());
            row("boot", identity.boot.to_string());
        }
    }
    let vote = match &inspection.ballot.vote {
        Some(vote) => format!("voted for {vote}"),
        None => "not voted".to_owned(),
    };
    row("term", format!("{}, {vote}", inspection.ballot.term));
    row("log", format!("up to {} (term-index)", inspection.tip));
    row("commit", format!("{} or later", inspection.commit));
    if let Some((last, bytes)) = inspection.snapshot {
        row("snapshot", format!("up to {last}, {bytes} bytes"));
    }
    if let Some(torn) = &inspection.torn {
        let file = &torn.segment;
        let at = torn.offset;
        row("torn end", format!("{file}, from byte {at}: the next start removes it."));
        row("", "This is normal after a crash. If the directory is a copy, the copy".to_owned());
        row("", "may be incomplete and lack acknowledged writes".to_owned());
    }
    let mut name = "members";
    for (id, member) in &inspection.configuration.members {
        row(std::mem::take(&mut name), describe(inspection, id, member));
    }
    if inspection.configuration.is_joint() {
        row("", "joint configuration: a change of the voters is in progress".to_owned());
    }
    if inspection.configuration.is_empty() {
        row("bootstrap", format!("promised round {}", inspection.promise.promised.round));
        if let Some(proposal) = accepted(inspection) {
            let named = join_names(proposal.configuration.members.keys());
            row("", format!("accepted cluster {} with {named}", proposal.cluster));
        }
    }
    let mut name = "aside";
    for aside in &inspection.aside {
        let files = &aside.prefix;
        let tip = aside.tip;
        let commit = aside.commit;
        row(std::mem::take(&mut name), format!("{files}*: readable up to {tip}, commit {commit};"));
        let why = aside.damage.as_ref().map(|damage| with_causes(damage));
        row(
            "",
            why.unwrap_or_else(|| "its state differed from that of the other nodes".to_owned()),
        );
    }
    let mut name = "recovered";
    for line in &inspection.recoveries {
        row(std::mem::take(&mut name), line.clone());
    }
    rows
}

/// Describes a member in one line.
fn describe(inspection: &Inspection, id: &NodeId, member: &Member) -> String {
    let Member { priority, address, disk, kind } = member;
    let mut text = format!("{id}: {}, priority {priority}, disk {disk}", kind_name(*kind));
    if !address.is_empty() {
        text.push_str(&format!(", {address}"));
    }
    if let Some(identity) = inspection.identity.as_ref().filter(|identity| identity.node == *id) {
        let own = inspection.configuration.accepts_disk(id, identity.disk);
        let note = if own {
            "this data directory"
        } else {
            "on another disk: the cluster ignores this data directory"
        };
        text.push_str(&format!(" ({note})"));
    }
    text
}

const fn kind_name(kind: MemberKind) -> &'static str {
    match kind {
        MemberKind::Voter => "voter",
        MemberKind::Lagging => "lagging voter",
        MemberKind::Learner => "learner",
        MemberKind::Observer => "observer",
        MemberKind::Witness => "witness",
        MemberKind::Replica => "replica",
    }
}

fn accepted(inspection: &Inspection) -> Option<&BootstrapProposal> {
    inspection.promise.accepted.as_ref().map(|(_, proposal)| proposal)
}

/// The JSON output. Ids are strings, because many JSON readers round large numbers.
fn json(inspection: &Inspection) -> Value {
    let identity = inspection.identity.as_ref();
    let cluster =
        identity.map(|identity| identity.cluster).filter(|cluster| *cluster != ClusterId::NONE);
    let disk = identity.map(|identity| identity.disk);
    let members = inspection.configuration.members.iter().map(|(id, member)| {
        json!({
            "node_id": id.as_str(),
            "kind": kind_name(member.kind),
            "priority": member.priority,
            "address": member.address,
            "disk": member.disk.to_string(),
            "is_this_folder": identity.is_some_and(|identity| {
                identity.node == *id && inspection.configuration.accepts_disk(id, identity.disk)
            }),
        })
    });
    json!({
        "in_use": inspection.in_use,
        "damage": inspection.damage.as_ref().map(|damage| with_causes(damage)),
        "torn_end": inspection.torn.as_ref().map(|torn| {
            json!({ "file": torn.segment, "offset": torn.offset })
        }),
        "node_id": identity.map(|identity| identity.node.as_str()),
        "cluster_id": cluster.map(|cluster| cluster.to_string()),
        "disk": disk.map(|disk| disk.to_string()),
        "boot": identity.map(|identity| identity.boot.0),
        "ballot": {
            "term": inspection.ballot.term.0,
            "vote": inspection.ballot.vote.as_ref().map(NodeId::as_str),
        },
        "birth": {
            "promised_round": inspection.promise.promised.round,
            "accepted": accepted(inspection).map(|proposal| {
                let named: Vec<&str> =
                    proposal.configuration.members.keys().map(NodeId::as_str).collect();
                json!({ "cluster_id": proposal.cluster.to_string(), "members": named })
            }),
        },
        "log": {
            "tip": inspection.tip.to_string(),
            "commit": inspection.commit.0,
            "snapshot": inspection.snapshot.map(|(last, bytes)| {
                json!({ "last": last.to_string(), "bytes": bytes })
            }),
        },
        "members": members.collect::<Vec<Value>>(),
        "aside": inspection.aside.iter().map(|aside| {
            json!({
                "files": format!("{}*", aside.prefix),
                "tip": aside.tip.to_string(),
                "commit": aside.commit.0,
                "damage": aside.damage.as_ref().map(|damage| with_causes(damage)),
            })
        }).collect::<Vec<Value>>(),
        "recoveries": inspection.recoveries,
    })
}
