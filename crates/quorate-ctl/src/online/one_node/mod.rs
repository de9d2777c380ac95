//! Commands for what each node has of its own. They refuse a list of addresses, because no other node can stand in.

mod keyring;
mod merged;
mod node;
mod rolled_back;

pub(crate) use keyring::Keyring;
pub(crate) use merged::Merged;
pub(crate) use node::Node;
pub(crate) use rolled_back::RolledBack;
