//! Publishes the problems that only this node can see as gossip tags, because an operator may query any node.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, NodeId, since_1970};
use quorate_failover::FailoverState;
use quorate_machine::internal::CUT_OFF;
use quorate_machine::{NodeInput, NodeStatus};
use quorate_tokio::blocking;
use tokio::task::JoinHandle;

use super::service_work::{failover_status, is_primary_failing};
use crate::runtime::handles::Node;
use crate::runtime::inner::Inner;

/// The tag for a problem of the disk: [`FULL`] or [`HANGS`].
pub(super) const DATA_DIR: &str = "node.data_dir";
pub(super) const FULL: &str = "full";
pub(super) const HANGS: &str = "hangs";

/// The tag of a node that cannot reload its certificates. Its value is the section of their options: [`CLUSTER`] or `api`.
pub(super) const BAD_TLS: &str = "bad_tls";
pub(super) const CLUSTER: &str = "cluster";

/// The tag of a member that has known no leader for some seconds.
pub(super) const NO_LEADER: &str = "no_leader";

/// The tag of a voter that has a leader, but has been unready for some seconds because it lacks [`ENTRIES`] or [`MERGED`]
/// data.
pub(super) const LACKS: &str = "lacks";
pub(super) const ENTRIES: &str = "entries";
pub(super) const MERGED: &str = "merged";

/// The tag of a node that has seen a problem of failover for some seconds, for the nodes without failover. Its value is
/// [`NO_PRIMARY`], or [`ATTENTION`] if failover is paused, its store doesn't respond, or the primary keeps failing.
pub(super) const FAILOVER: &str = "failover_problem";
pub(super) const NO_PRIMARY: &str = "no_primary";
pub(super) const ATTENTION: &str = "attention";

/// The tag of a node that has begun to stop. Gossip reports it as left only after its drain.
pub(super) const STOPPING: &str = "stopping";

/// Publishes the warnings as tags until the node stops. `directory` is that of the journal.
pub(crate) async fn publish(node: Node, directory: Option<PathBuf>) {
    let inner = &node.inner;
    let mut published: BTreeMap<&str, String> = BTreeMap::new();
    let mut checks = SelfChecks { directory, ..SelfChecks::default() };
    let mut is_stopping = false;
    loop {
        let warnings = checks.run(&node).await;
        for name in published.keys().filter(|name| !warnings.contains_key(*name)) {
            set_tag(inner, name, None).await;
        }
        for (name, value) in
            warnings.iter().filter(|(name, value)| published.get(*name) != Some(value))
        {
            set_tag(inner, name, Some(value.clone())).await;
        }
        published = warnings;
        tokio::select! {
            biased;
            () = tokio::time::sleep(CHECK_EVERY) => {}
            () = inner.stop.stopping(), if !is_stopping => {
                is_stopping = true;
                set_tag(inner, STOPPING, Some("true".to_owned())).await;
            }
            _ = inner.stop.ended().wait() => return,
        }
    }
}

/// The results of the earlier checks of this node.
#[derive(Debug, Default)]
struct SelfChecks {
    directory: Option<PathBuf>,
    /// The pending check of whether the disk is almost full. It blocks if the file system hangs.
    space_check: Option<JoinHandle<bool>>,
    is_almost_full: bool,
    log_wait: DiskWait,
    /// The same for the journal of multi-master data.
    merged_wait: DiskWait,
    checks_without_leader: u32,
    checks_without_data: u32,
    checks_with_failover_problem: u32,
}

impl SelfChecks {
    /// The warnings, by the names of their tags.
    async fn run(&mut self, node: &Node) -> BTreeMap<&'static str, String> {
        let inner = &node.inner;
        let date = since_1970();
        let mut warnings = BTreeMap::new();
        for (option, validity) in inner.network.certificates() {
            if let Some(validity) = validity
                && validity.ends_soon(date)
            {
                warnings.insert(option, validity.until.as_secs().to_string());
            }
        }
        if inner.network.has_unusable_cluster_tls() {
            warnings.insert(BAD_TLS, CLUSTER.to_owned());
        } else if inner.network.has_unusable_api_tls() {
            warnings.insert(BAD_TLS, "api".to_owned());
        }
        let disk_hangs = self.disk_hangs(inner);
        inner.symptoms.disk().set_hangs(disk_hangs);
        if disk_hangs {
            warnings.insert(DATA_DIR, HANGS.to_owned());
        } else if self.is_almost_full().await {
            warnings.insert(DATA_DIR, FULL.to_owned());
        }
        let status = inner.published.status();
        let lacks_leader =
            status.leader.is_none() && status.configuration.member(&inner.me).is_some();
        self.checks_without_leader = if lacks_leader { self.checks_without_leader + 1 } else { 0 };
        if self.checks_without_leader >= CHECKS_MAX {
            warnings.insert(NO_LEADER, "true".to_owned());
        }
        let lacking = lacking_data(inner, &status);
        self.checks_without_data = if lacking.is_some() { self.checks_without_data + 1 } else { 0 };
        if let Some(data) = lacking
            && self.checks_without_data >= CATCH_UP_CHECKS_MAX
        {
            warnings.insert(LACKS, data.to_owned());
        }
        // A node without a leader reports that instead.
        let problem = if status.leader.is_some() { failover_problem(node).await } else { None };
        self.checks_with_failover_problem =
            if problem.is_some() { self.checks_with_failover_problem + 1 } else { 0 };
        if let Some(problem) = problem
            && self.checks_with_failover_problem >= CHECKS_MAX
        {
            warnings.insert(FAILOVER, problem.to_owned());
        }
        let voters = |id: &NodeId| status.configuration.votes(id);
        let cut_off = status.cut_off(BootClock.now()).into_keys().filter(voters);
        let cut_off: Vec<String> = cut_off.take(NAMED_MAX).map(|id| id.to_string()).collect();
        if !cut_off.is_empty() {
            warnings.insert(CUT_OFF, cut_off.join(","));
        }
        warnings
    }

    fn disk_hangs(&mut self, inner: &Inner) -> bool {
        #[cfg(feature = "multi-master")]
        self.merged_wait
            .observe(inner.merged.get().and_then(|data| data.merged().waits_for_disk()));
        self.log_wait.observe(inner.symptoms.disk().waits_after());
        self.log_wait.checks >= CHECKS_MAX || self.merged_wait.checks >= CHECKS_MAX
    }

    async fn is_almost_full(&mut self) -> bool {
        let Some(directory) = self.directory.clone() else { return false };
        let ask = move || matches!(quorate_storage::is_almost_full(&directory), Ok(true));
        let space_check = self
            .space_check
            .get_or_insert_with(|| tokio::spawn(async { blocking(ask).await.unwrap_or_default() }));
        if let Ok(answer) = tokio::time::timeout(CHECK_EVERY, space_check).await {
            self.space_check = None;
            self.is_almost_full = answer.unwrap_or_default();
        }
        self.is_almost_full
    }
}

/// The value for [`FAILOVER`] at this moment.
async fn failover_problem(node: &Node) -> Option<&'static str> {
    let status = failover_status(node).await?;
    let is_unknown = status.state == FailoverState::Detecting && !status.action_required;
    // A failing primary comes and goes, which must not change the tag each time.
    if is_unknown || is_primary_failing(&status) {
        Some(ATTENTION)
    } else if status.primary_node.is_none() {
        Some(NO_PRIMARY)
    } else {
        status.is_paused.then_some(ATTENTION)
    }
}

/// The value for [`LACKS`] at this moment.
fn lacking_data(inner: &Inner, status: &NodeStatus) -> Option<&'static str> {
    if status.leader.is_none() || status.is_repairing || !status.configuration.votes(&inner.me) {
        return None;
    }
    #[cfg(feature = "multi-master")]
    if inner.merged.get().is_some_and(|data| !data.merged().is_ready()) {
        return Some(MERGED);
    }
    (status.is_behind && inner.published.lags_for(BootClock.now()) >= CHECK_EVERY)
        .then_some(ENTRIES)
}

/// The place at which a journal waits for the disk, and for how many checks it has been the same.
#[derive(Debug, Default)]
struct DiskWait {
    place: Option<u64>,
    checks: u32,
}

impl DiskWait {
    fn observe(&mut self, place: Option<u64>) {
        let is_same = place.is_some() && place == self.place;
        *self = Self { place, checks: if is_same { self.checks + 1 } else { 0 } };
    }
}

async fn set_tag(inner: &Inner, name: &str, value: Option<String>) {
    let tag = NodeInput::Tag { name: name.to_owned(), value };
    // An error means that the node has stopped.
    let _ = inner.calls.inputs().send(tag.into()).await;
}

/// How many unreachable voters a tag names. Tags have little room.
const NAMED_MAX: usize = 2;

/// An election, and a write to a slow disk, take less than this many checks.
const CHECKS_MAX: u32 = 3;

/// A restarted voter usually catches up, and the masters of a new cluster meet, in fewer checks than this.
const CATCH_UP_CHECKS_MAX: u32 = 5;

/// A check costs microseconds.
const CHECK_EVERY: Duration = Duration::from_secs(2);
