//! `quoratectl recover --live`: recovers a cluster of ephemeral nodes while they run.

use super::Api;
use super::init::WAIT_MAX;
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
