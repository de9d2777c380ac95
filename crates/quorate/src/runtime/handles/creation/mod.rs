//! Creates a cluster on request. The node first surveys all the other nodes that it can find.

mod first_voters;
pub(crate) mod init;
pub(crate) mod restored_data;
pub(crate) mod survey;
