//! The health summary: the worst problem first, what still works, and the steps for an operator.

use std::collections::BTreeMap;

use quorate_core::NodeId;
use serde::Serialize;

use crate::advice::Advice;
use crate::advice::size::size_advice;
use crate::availability::{Availability, Need};
use crate::detection::{Problems, detect};
use crate::facts::Facts;
use crate::problem::Problem;
use crate::text::{join, plain, sentence};
use crate::view::{View, Votes};

/// The state of the cluster as one node sees it, with the next steps. The sentences are for people, and may change
/// with each release, so programs should read [`problems`](Self::problems). Backquotes mark commands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Verdict {
    /// How urgent it is.
    pub level: Level,
    /// The worst problem, in one sentence.
    pub title: String,
    /// The leader and the quorum; then the primary, and the reason for it; then what a crash would stop.
    pub because: Vec<String>,
    /// The steps for an operator, in order. If all is well, they would only make the cluster stronger.
    pub next: Vec<String>,
    /// The problems, the worst one first. It is empty exactly if the level is good.
    pub problems: Vec<ReportedProblem>,
}

/// A problem in a [`Verdict`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ReportedProblem {
    /// What is wrong.
    pub code: Problem,
    /// The node that it concerns; `None` for the whole cluster.
    pub node: Option<NodeId>,
}

/// How urgent a [`Verdict`] is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Nothing needs attention.
    Good,
    /// The cluster, a job or the work of the primary needs attention, or this node is not a member of it.
    Warning,
    /// Something that is enabled doesn't work: writes at their default level, the primary, or the service itself.
    Bad,
}

/// The health summary.
#[must_use]
pub fn summarize(facts: &Facts) -> Verdict {
    let view = &View::new(facts);
    let availability = Availability::new(view);
    let problems = detect(view, &availability);
    let worst = problems.keys().next().copied();
    let mut advice = advise(view, &problems);
    let title = match advice.values_mut().find_map(|advice| advice.title.take()) {
        Some(title) => title,
        None if worst.is_none() => "All is well".to_owned(),
        None => "The cluster works, but needs attention".to_owned(),
    };
    let because = match worst {
        Some(Problem::NodeStopped) => facts.stop_reason.iter().map(|why| sentence(why)).collect(),
        Some(Problem::Removed | Problem::NoCluster) => Vec::new(),
        _ => explain(view, &availability),
    };
    let level = worst.map_or(Level::Good, Problem::level);
    Verdict { level, title, because, next: steps(view, advice), problems: reported(problems) }
}

/// Suggestions, and the problems that one sentence describes together with its fix.
#[must_use]
pub fn advice(facts: &Facts) -> Vec<String> {
    let view = &View::new(facts);
    let mut sentences = size_advice(&facts.config, view.members());
    for (problem, advice) in advise(view, &detect(view, &Availability::new(view))) {
        if advice.title.is_none() || matches!(problem, Problem::NoCluster | Problem::DiskHangs) {
            sentences.extend(advice.steps);
        }
    }
    sentences
}

fn advise(view: &View<'_>, problems: &Problems) -> BTreeMap<Problem, Advice> {
    problems.iter().map(|(problem, nodes)| (*problem, problem.advice(view, nodes))).collect()
}

fn reported(problems: Problems) -> Vec<ReportedProblem> {
    let mut list = Vec::new();
    for (code, nodes) in problems {
        if nodes.is_empty() {
            list.push(ReportedProblem { code, node: None });
        }
        list.extend(nodes.into_iter().map(|node| ReportedProblem { code, node: Some(node) }));
    }
    list
}

/// Likely causes come first: expired certificates, and the refusals of missing nodes.
fn steps(view: &View<'_>, mut advice: BTreeMap<Problem, Advice>) -> Vec<String> {
    let facts = view.facts;
    let is_well = advice.is_empty();
    let is_alone = view.members().members.len() == 1 && !facts.config.cluster.seeds.is_empty();
    let mut steps = advice.remove(&Problem::CertificateExpired).unwrap_or_default().steps;
    let mut last = Vec::new();
    // Any host can cause a refusal, so it only explains a problem.
    if !is_well || is_alone {
        let is_missing =
            |id: &NodeId| view.members().is_empty() || view.lost_voters().contains(&id);
        for refusal in &facts.refusals {
            let is_cause = !is_alone && refusal.node.as_ref().is_none_or(is_missing);
            let list = if is_cause { &mut steps } else { &mut last };
            list.push(refusal.text.clone());
        }
    }
    if facts.failover.as_ref().is_some_and(|it| it.is_failback_suspended && !it.is_paused) {
        last.push("To allow the failback, resume failover: `quoratectl resume`".to_owned());
    }
    // An operator repairs the cluster before making it larger.
    if is_well {
        last.extend(facts.pending_upgrade.clone());
        last.extend(size_advice(&facts.config, view.members()));
    }
    for step in advice.into_values().flat_map(|advice| advice.steps).chain(last) {
        if !steps.contains(&step) {
            steps.push(step);
        }
    }
    steps
}

fn explain(view: &View<'_>, availability: &Availability<'_>) -> Vec<String> {
    let mut because = vec![leadership(view, availability)];
    because.extend(primary(view, availability));
    if view.status.leader.is_some() {
        because.extend(single_points_of_failure(view, availability));
    }
    for (id, lag) in view.facts.silent_masters.iter().filter(|(id, _)| view.is_member(id)) {
        let lacks = match lag {
            Some(0) => continue,
            Some(writes) => format!("lacks {writes}"),
            None => "may lack some".to_owned(),
        };
        let me = view.me;
        because.push(format!(
            "{id} {lacks} of the multi-master writes of {me}, and gets them when it reconnects."
        ));
    }
    because.extend(paused_jobs(&view.facts.paused_jobs));
    because
}

/// A pause is no problem, but it is easy to forget.
fn paused_jobs(names: &[String]) -> Option<String> {
    let named = join(names.iter().take(PAUSED_JOBS_NAMED_MAX).map(|name| plain(name)), "and");
    Some(match names.len() {
        0 => return None,
        1 => format!("The job {named} is paused."),
        2..=PAUSED_JOBS_NAMED_MAX => format!("The jobs {named} are paused."),
        count => format!("{count} jobs are paused, among them {named}."),
    })
}

const PAUSED_JOBS_NAMED_MAX: usize = 3;

fn leadership(view: &View<'_>, availability: &Availability<'_>) -> String {
    let me = view.me;
    let Votes { voters, reachable, writable, needed } = view.votes();
    let Some(leader) = &view.status.leader else {
        return format!("{me} reaches {reachable} of {voters} voters, and {needed} are needed.");
    };
    if reachable < needed {
        return format!("{leader} is the leader. {me} reaches {reachable} of {voters} voters.");
    }
    let are_apart = view.cut_links.iter().any(|link| link.iter().all(|id| view.runs(id)));
    let spare = match availability.spare() {
        _ if writable < needed => ": too few of them can write".to_owned(),
        _ if are_apart => ": some of them cannot reach each other".to_owned(),
        _ if writable == needed || view.status.has_single_copy => ": none may fail".to_owned(),
        // Another sentence says what is at stake.
        _ if !availability.outages(&[], None).is_empty() => String::new(),
        0 => String::new(),
        spare => format!(": {spare} more may fail"),
    };
    format!(
        "{leader} is the leader. {reachable} of {voters} voters are reachable, and {needed} are needed{spare}."
    )
}

fn primary(view: &View<'_>, availability: &Availability<'_>) -> Option<String> {
    let failover = view.facts.failover.as_ref()?;
    let after_crash = availability.outages(&[failover.primary.as_ref()?], None);
    let ready = failover.ready.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
    let ready = if ready.is_empty() {
        "No other node is ready to take over.".to_owned()
    } else if after_crash.iter().any(|need| stops_service(view, *need)) {
        format!("Ready only for a planned switchover: {ready}.")
    } else {
        format!("Ready to take over: {ready}.")
    };
    Some(format!("{} {ready}", sentence(&failover.reason)))
}

/// A sentence for each thing that works now, but not after a single crash.
fn single_points_of_failure(view: &View<'_>, availability: &Availability<'_>) -> Vec<String> {
    if view.members().members.len() < 2 {
        return Vec::new();
    }
    let broken = availability.outages(&[], None);
    let is_down = broken.iter().any(|need| stops_service(view, *need));
    let mut victims: BTreeMap<&str, Vec<&NodeId>> = BTreeMap::new();
    for id in view.members().ids() {
        let outages = availability.outages(&[id], None);
        let Some(need) = outages.into_iter().find(|need| !broken.contains(need)) else { continue };
        let victim = match need {
            // "None may fail" says enough while voters are missing.
            Need::Quorum if view.votes().voters > 2 => continue,
            Need::Quorum if is_down || !stops_service(view, need) => "writes to the shared state",
            Need::Quorum | Need::Primary | Need::Service => "the service",
            Need::StrongWrites => "writes at the default level, strong",
            Need::MultiMasterWrites => "multi-master writes at their default level",
        };
        victims.entry(victim).or_default().push(id);
    }
    let sentence = |(victim, nodes)| format!("A crash of {} stops {victim}.", join(nodes, "or"));
    victims.into_iter().map(sentence).collect()
}

const fn stops_service(view: &View<'_>, need: Need) -> bool {
    match need {
        Need::Primary | Need::Service => true,
        Need::Quorum => view.facts.failover.is_some() && !view.facts.has_failover_store,
        Need::StrongWrites | Need::MultiMasterWrites => false,
    }
}
