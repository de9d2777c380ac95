//! Tests of the offline tools that need no running node.

mod bootstrap_abort;
mod common;
mod inspection;
mod recovery;
mod restore;

#[allow(dead_code, reason = "shared with the tests of `quorate-machine`, which use all of it")]
#[path = "../../../quorate-machine/tests/it/test_node.rs"]
mod test_node;
