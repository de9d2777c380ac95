//! Commands that serde can encode, but not decode.

use quorate::{Applied, ApplyError, Node, StateMachine};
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
