//! Commands that serde can encode but not decode, and how often a node does either.

use std::sync::atomic::{AtomicU32, Ordering};

use quorate::errors::ApplyError;
use quorate::state::Applied;
use quorate::{Node, StateMachine};
use serde::{Deserialize, Serialize};

use crate::common::{PATIENCE, member};

#[derive(Clone, Serialize, Deserialize)]
struct Hosts(u32);

/// serde writes the address in binary, but reads the fields of a tagged enum as if the format were text.
#[derive(Serialize, Deserialize)]
#[serde(tag = "op")]
enum HostCommand {
    Count,
    Add {
        ip: std::net::IpAddr,
    },
    Rename {
        #[serde(skip_deserializing, skip_serializing_if = "String::is_empty")]
        name: String,
    },
}

impl StateMachine for Hosts {
    type Command = HostCommand;
    type Reply = u32;
    fn apply(&mut self, _: Applied, _: HostCommand) -> u32 {
        self.0 += 1;
        self.0
    }
}

#[tokio::test]
async fn a_command_that_cannot_be_decoded_fails_with_the_message_of_serde() {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(member(directory.path(), "a", None).build().unwrap());
    let node = builder.state_machine("hosts", Hosts(0)).start().await.unwrap();
    let machine = node.machine().within(PATIENCE);
    let refused = machine.apply(HostCommand::Add { ip: [127, 0, 0, 1].into() }).await;
    assert!(
        matches!(&refused, Err(ApplyError::Encoding(text)) if text.contains("IP address")),
        "{refused:?}"
    );
    let refused = machine.apply(HostCommand::Rename { name: "db".to_owned() }).await;
    assert!(
        matches!(&refused, Err(ApplyError::Encoding(text)) if text.contains("`name`")),
        "{refused:?}"
    );
    assert_eq!(machine.apply(HostCommand::Count).await, Ok(1));
}

static ENCODINGS: AtomicU32 = AtomicU32::new(0);
static DECODINGS: AtomicU32 = AtomicU32::new(0);

#[derive(Clone, Serialize, Deserialize)]
struct Sum(u32);

/// Counts how often it is encoded and decoded.
struct Add(u32);

impl Serialize for Add {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        ENCODINGS.fetch_add(1, Ordering::Relaxed);
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Add {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        DECODINGS.fetch_add(1, Ordering::Relaxed);
        u32::deserialize(deserializer).map(Self)
    }
}

impl StateMachine for Sum {
    type Command = Add;
    type Reply = u32;
    fn apply(&mut self, _: Applied, Add(number): Add) -> u32 {
        self.0 += number;
        self.0
    }
}

#[tokio::test]
async fn a_node_encodes_and_decodes_each_of_its_commands_once() {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(member(directory.path(), "a", None).build().unwrap());
    let node = builder.state_machine("sum", Sum(0)).start().await.unwrap();
    let machine = node.machine().within(PATIENCE);
    let replies = tokio::join!(machine.apply(Add(1)), machine.apply(Add(1)), machine.apply(Add(5)));
    assert!(matches!(replies, (Ok(_), Ok(_), Ok(_))), "{replies:?}");
    assert_eq!(machine.read(|sum| sum.0).await.unwrap(), 7);
    assert_eq!([&ENCODINGS, &DECODINGS].map(|count| count.load(Ordering::Relaxed)), [3, 3]);
}
