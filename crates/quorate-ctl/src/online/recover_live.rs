//! `quoratectl recover --live`: recovers a cluster of ephemeral nodes while they run.

use std::time::Duration;

use super::Api;
use crate::exit::CommandError;
use crate::output::{print_line, print_wrapped};

/// Recovers the cluster on the running node of `api`.
pub(crate) fn recover_live(api: &Api) -> Result<(), CommandError> {
    let answer = api.call("POST", "/v1/recover", None, WAIT_MAX)?;
    let node = answer["node_id"].as_str().unwrap_or_default();
    print_line(&format!("{node} is restarting as a new cluster with its data."));
    print_wrapped(
        "Next: ",
        "wait until it is ready, and then delete the other old nodes. Their replacements join by themselves.",
    );
    Ok(())
}

/// The node first queries its peer discovery and all other nodes, some of which may be silent.
const WAIT_MAX: Duration = Duration::from_secs(60);
