//! [`Search`]: an empty member queries its peers until the `rule` lets it into a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{ClusterId, NodeId, Term, entropy};
use quorate_wire::{Refusal, decode_first};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::file::OriginFile;
use super::rule::{Admission, Answers, Decision, Members, Newcomer, Report, decide};
use crate::transport::QueryError;
use crate::transport::peers::query::Querier;

#[derive(Clone)]
pub(super) struct Search {
    pub(super) me: NodeId,
    pub(super) newcomer: Newcomer,
    /// The members in the options, with their addresses.
    pub(super) listed: BTreeMap<NodeId, String>,
    pub(super) querier: Querier,
    pub(super) report: Arc<Mutex<Report>>,
    pub(super) file: Arc<OriginFile>,
    /// A member that knows of a cluster never creates one, not even while that is down.
    pub(super) has_seen_cluster: bool,
}

impl Search {
    /// Returns once the origin is durable, and the transport refuses every other one. A member that has `stored` an
    /// admission keeps it.
    pub(super) async fn run(mut self, stored: Option<Admission>) -> io::Result<Admission> {
        let admission = match stored {
            Some(stored) => stored,
            None => {
                let found = self.find_cluster().await;
                self.store(found).await?;
                found
            }
        };
        self.querier.set_cluster(admission.origin);
        let has_members = admission.is_first_member || self.newcomer == Newcomer::FixedVoter;
        let members = has_members.then(|| Members::of(self.listed.keys()));
        let mut report = self.report.lock();
        let term = report.term.max(admission.term);
        *report = Report { origin: admission.origin, term, members, backs: None };
        Ok(admission)
    }

    /// Returns if a member that is waiting for the log turns out to be a first member, because more of the others answer
    /// now. If it is the named master, no leader will ever send it the log.
    pub(super) async fn until_first_member(self) -> io::Result<Admission> {
        let listed: BTreeSet<NodeId> = self.listed.keys().cloned().collect();
        while self.newcomer == Newcomer::FirstMember && self.report.lock().members.is_none() {
            if let Ok(answers) = self.ask_all().await
                && let Decision::Join(admission) =
                    decide(&self.me, self.newcomer, &listed, &answers)
                && admission.is_first_member
                && admission.origin == self.report.lock().origin
            {
                return Ok(admission);
            }
            sleep(PAUSE_MAX).await;
        }
        std::future::pending().await
    }

    async fn store(&self, admission: Admission) -> io::Result<()> {
        let file = Arc::clone(&self.file);
        match tokio::task::spawn_blocking(move || file.write(admission)).await {
            // The runtime is shutting down, which is no fault of the disk.
            Err(error) if error.is_cancelled() => std::future::pending().await,
            written => written?,
        }
    }

    async fn find_cluster(&mut self) -> Admission {
        let listed: BTreeSet<NodeId> = self.listed.keys().cloned().collect();
        let began = Instant::now();
        let mut warn_at = began + WARN_AFTER;
        loop {
            let waits_for_all = began.elapsed() < WAIT_FOR_ALL;
            let why = match self.ask_all().await {
                Ok(answers) => match self.conclude(&listed, &answers, waits_for_all) {
                    Ok(admission) => return admission,
                    Err(why) => why,
                },
                Err(error) => format!("a listed member could not be queried: {error}"),
            };
            if Instant::now() >= warn_at {
                tracing::warn!("this member is in no cluster yet: {why}");
                warn_at = Instant::now() + WARN_EVERY;
            }
            sleep((began.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }

    /// Acts on one round of answers. The error says what this member is waiting for.
    fn conclude(
        &mut self,
        listed: &BTreeSet<NodeId>,
        answers: &Answers,
        waits_for_all: bool,
    ) -> Result<Admission, String> {
        if answers.show_a_cluster() {
            self.has_seen_cluster = true;
            // Now no other member can count this one towards its majority either.
            self.report.lock().members = None;
        } else if self.has_seen_cluster {
            return Err("the cluster that has answered before is down".to_owned());
        }
        let ours = Some(Members::of(listed));
        let agrees = |name| answers.reports.get(name).is_some_and(|report| report.members == ours);
        let others = listed.iter().filter(|name| **name != self.me);
        let missing: Vec<&str> = others.filter(|name| !agrees(*name)).map(NodeId::as_str).collect();
        let creator = match decide(&self.me, self.newcomer, listed, answers) {
            Decision::Join(admission) => return Ok(admission),
            Decision::Wait(obstacle) => return Err(obstacle.to_string()),
            Decision::Create if waits_for_all && !missing.is_empty() => self.me.clone(),
            Decision::Create => {
                let origin = ClusterId(u128::from(entropy().max(1)) << 64 | u128::from(entropy()));
                return Ok(Admission { origin, term: Term(0), is_first_member: true });
            }
            Decision::Back(creator) => creator,
        };
        self.report.lock().backs = Some(creator);
        Err(format!(
            "to create one, a majority must reach each other and list the same members; missing: [{}]",
            missing.join(", ")
        ))
    }

    /// Also asks the nodes that have called this one, because a joiner's list may lack its leader.
    async fn ask_all(&self) -> Result<Answers, QueryError> {
        let mut peers = BTreeSet::from_iter(self.listed.clone());
        peers.extend(self.querier.callers());
        peers.retain(|(name, _)| *name != self.me);
        let mut queries = JoinSet::new();
        for (name, address) in peers {
            let querier = self.querier.clone();
            queries.spawn(async move { querier.query_member(&name, &address).await });
        }
        let mut answers = Answers::default();
        for response in queries.join_all().await {
            let Some(response) = response? else { continue };
            // A member that reports nothing may have data, so this one decides nothing beside it.
            let Ok((report, _)) = decode_first(&response.report) else {
                let text = format!("upgrade `{}` to 0.1.3 or later", response.node);
                return Err(QueryError::Refused(Refusal::Other { text }));
            };
            answers.reports.insert(response.node, report);
        }
        Ok(answers)
    }
}

/// How long a majority waits for the other members. One with data has a journal to read, so it tends to start last.
const WAIT_FOR_ALL: Duration = Duration::from_secs(2);

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(250);
const WARN_AFTER: Duration = Duration::from_secs(3);
const WARN_EVERY: Duration = Duration::from_secs(60);
