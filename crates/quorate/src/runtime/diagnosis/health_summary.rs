//! Turns the facts into a health summary: the worst problem first, and the steps for each.

use quorate_core::{NodeId, mutant};

use super::advice::{ONCE_DELIVERED, ask};
use super::situation::{Failover, Situation};
use super::{Level, Verdict};

/// One problem in a health summary.
struct Problem {
    level: Level,
    title: String,
    /// How to solve it.
    steps: Vec<String>,
}

impl Problem {
    const fn warning(title: String, steps: Vec<String>) -> Self {
        Self { level: Level::Warning, title, steps }
    }
}

impl Situation {
    pub(super) fn verdict(self) -> Verdict {
        if let Some(reason) = &self.stop_reason {
            let title = format!("{} has stopped", self.me);
            let because = vec![sentence(reason)];
            return Verdict { level: Level::Bad, title, because, next: Vec::new() };
        }
        if self.is_removed {
            // Name the API of another node, because this one reaches no leader.
            let me = &self.me;
            let api = self.other_api.as_deref().unwrap_or("HOST:PORT");
            let next = format!(
                "Stop {me} permanently{ONCE_DELIVERED}, or add it again: `quoratectl --api {api} add {me}`"
            );
            let title = format!("{me} was removed from the cluster");
            return Verdict { level: Level::Warning, title, because: Vec::new(), next: vec![next] };
        }
        if self.voters == 0 {
            let title = format!("{} has not joined a cluster yet", self.me);
            let refusals = self.refusals.into_iter().map(|refusal| refusal.text);
            let next = refusals.chain(self.advice).collect();
            return Verdict { level: Level::Warning, title, because: Vec::new(), next };
        }
        let problems = self.problems();
        let mut because = vec![self.leadership()];
        if let Some(failover) = &self.failover
            && failover.has_primary
        {
            because.push(failover.sentence());
        }
        // Any host can cause a refusal, so it only explains a problem.
        let mut causes = Vec::new();
        let mut other_refusals = Vec::new();
        if !problems.is_empty() || self.is_alone {
            let is_lost = |node: &NodeId| self.lost.iter().any(|id| id == node.as_str());
            for refusal in &self.refusals {
                if !self.is_alone && refusal.node.as_ref().is_none_or(is_lost) {
                    causes.push(refusal.text.clone());
                } else {
                    other_refusals.push(refusal.text.clone());
                }
            }
        }
        let mut next: Vec<String> = self.expired.into_iter().chain(causes).collect();
        let is_well = problems.is_empty() && next.is_empty() && self.advice.is_empty();
        let (level, title) = match problems.first() {
            Some(worst) => (worst.level, worst.title.clone()),
            None if is_well => (Level::Good, "All is well".to_owned()),
            None => (Level::Warning, "The cluster works, but needs attention".to_owned()),
        };
        // An operator repairs the cluster before making it larger.
        let hints = if is_well { self.hints } else { Vec::new() };
        let steps = problems.into_iter().flat_map(|problem| problem.steps);
        next.extend(steps.chain(self.advice).chain(other_refusals).chain(hints));
        Verdict { level, title, because, next }
    }

    /// The problems, the worst one first.
    fn problems(&self) -> Vec<Problem> {
        if let Some(cause) = self.why_no_writes() {
            return vec![cause];
        }
        let mut problems = Vec::new();
        problems.extend(self.failover.as_ref().and_then(Failover::without_primary));
        if let Some(step) = &self.reported_no_primary {
            let title = NO_PRIMARY_TITLE.to_owned();
            problems.push(Problem { level: Level::Bad, title, steps: vec![step.clone()] });
        }
        problems.extend(self.away());
        problems.extend(self.stopped());
        problems.extend(self.hanging());
        problems.extend(self.unwell());
        for node in &self.lagging {
            problems.push(Problem::warning(node.title(), vec![node.step()]));
        }
        for (title, step) in self.impairments.iter().chain(&self.limits) {
            problems.push(Problem::warning(title.clone(), vec![step.clone()]));
        }
        if self.has_single_copy {
            let title = "New writes are on one disk only".to_owned();
            let next = format!(
                "{title}, until the other data node has caught up: keep the leader running."
            );
            problems.push(Problem::warning(title, vec![next]));
        }
        if self.is_behind && problems.is_empty() {
            let next = "Wait for it to catch up. If it does not, check its log.".to_owned();
            let title = format!("{} may lack the newest writes", self.me);
            problems.push(Problem::warning(title, vec![next]));
        }
        problems.extend(self.failover.as_ref().and_then(Failover::failing_primary));
        if let Some(step) = &self.reported_failover_problem {
            problems
                .push(Problem::warning("Failover needs attention".to_owned(), vec![step.clone()]));
        }
        if !mutant!("summary-ignores-jobs") {
            problems.extend(self.jobs());
        }
        problems
    }

    fn jobs(&self) -> Option<Problem> {
        let (title, _) = self.jobs.first()?;
        let mut steps: Vec<String> =
            self.jobs.iter().take(JOBS_NAMED_MAX).map(|(_, step)| step.clone()).collect();
        if self.jobs.len() > JOBS_NAMED_MAX {
            steps
                .push(format!("{} jobs need attention in all: `quoratectl jobs`", self.jobs.len()));
        }
        Some(Problem::warning(title.clone(), steps))
    }

    /// Why this node cannot accept writes. If there is such a reason, the other problems are uncertain.
    fn why_no_writes(&self) -> Option<Problem> {
        let me = &self.me;
        let needs_hanging_disk =
            self.reachable >= self.needed && self.reachable < self.needed + self.hanging_voters;
        let hanging = if needs_hanging_disk { self.hanging() } else { None };
        let (title, steps) = match (&self.leader, hanging) {
            (_, Some(hanging)) => {
                let others = [self.away(), self.stopped()].into_iter().flatten();
                let steps = others.flat_map(|problem| problem.steps).collect();
                (format!("{}, so the cluster cannot accept writes", hanging.title), steps)
            }
            // The others may have a leader: this node cannot know.
            (None, None) => {
                (format!("{me} has no leader, so it cannot accept writes"), self.without_leader())
            }
            (Some(leader), None) if self.is_unheard => (
                format!("{me} gets no response from its leader, so it cannot accept writes"),
                vec![format!("Allow TCP and UDP from {me} to {leader}.")],
            ),
            (Some(leader), None) => {
                let stuck = self.lagging.iter().find(|node| node.is_stuck && node.id == *leader)?;
                (
                    format!("{}, so the cluster cannot accept writes", stuck.title()),
                    vec![stuck.step()],
                )
            }
        };
        Some(Problem { level: Level::Bad, title, steps })
    }

    /// The disks that hang. The steps to fix them are part of the advice.
    fn hanging(&self) -> Option<Problem> {
        let names = join(self.hanging.iter(), "and");
        let title = match self.hanging.len() {
            0 => return None,
            1 => format!("The disk of {names} hangs"),
            _ => format!("The disks of {names} hang"),
        };
        Some(Problem::warning(title, Vec::new()))
    }

    fn away(&self) -> Option<Problem> {
        let names = join(self.away.iter().map(|it| &it.id), "and");
        let verb = if self.away.len() == 1 { "is" } else { "are" };
        let silent = join(self.away.iter().filter(|node| !node.runs).map(|node| &node.id), "and");
        let start = format!(
            "Start {silent} again. If a node exits immediately, the last line of its log says why. If it \
             is running, fix its network. If it hangs, kill it first."
        );
        let start = match self.ephemeral_steps {
            Some(_) => format!(
                "Start another node if none is starting. It replaces {silent} automatically."
            ),
            None => start,
        };
        let steps = if silent.is_empty() { Vec::new() } else { vec![start] };
        (!self.away.is_empty())
            .then(|| Problem::warning(format!("{names} {verb} not responding"), steps))
    }

    fn stopped(&self) -> Option<Problem> {
        let names = join(self.stopped.iter(), "and");
        let verb = if self.stopped.len() == 1 { "was" } else { "were" };
        let remove = self.stopped.iter().map(|id| format!("`quoratectl remove {id}`"));
        let remove = remove.collect::<Vec<_>>().join(", ");
        let next = match self.ephemeral_steps {
            Some(_) => format!(
                "Start another node if none is starting. It replaces {names} automatically."
            ),
            None => format!(
                "Start {names} again, or remove any node that is permanently gone: {remove}"
            ),
        };
        (!self.stopped.is_empty())
            .then(|| Problem::warning(format!("{names} {verb} stopped"), vec![next]))
    }

    fn unwell(&self) -> Option<Problem> {
        let names = join(self.unwell.iter().map(|(id, _)| id), "and");
        let look = |(id, api): &(String, Option<String>)| {
            format!(
                "See what is wrong with {id}: {}",
                ask(api.as_deref(), "health", &format!("on {id}"))
            )
        };
        let steps = self.unwell.iter().map(look).collect();
        (!self.unwell.is_empty())
            .then(|| Problem::warning(format!("Health checks are failing on {names}"), steps))
    }

    fn leadership(&self) -> String {
        let Self { me, voters, reachable, needed, .. } = self;
        let Some(leader) = &self.leader else {
            return format!(
                "{me} reaches {reachable} of {voters} voters, and {needed} are needed."
            );
        };
        if reachable < needed {
            return format!("{leader} is the leader. {me} reaches {reachable} of {voters} voters.");
        }
        let spare = match reachable.saturating_sub(*needed + self.hanging_voters) {
            _ if *reachable < needed + self.hanging_voters => {
                "too few of them can write".to_owned()
            }
            _ if self.are_apart => "some of them cannot reach each other".to_owned(),
            _ if self.has_single_copy => "none may fail".to_owned(),
            0 => "none may fail".to_owned(),
            spare => format!("{spare} more may fail"),
        };
        format!(
            "{leader} is the leader. {reachable} of {voters} voters are reachable, and {needed} are needed: {spare}."
        )
    }

    fn without_leader(&self) -> Vec<String> {
        if let Some(steps) = &self.ephemeral_steps {
            return steps.clone();
        }
        let Self { me, lost, data_dir, .. } = self;
        let missing = self.needed.saturating_sub(self.reachable);
        if self.away.iter().any(|node| node.votes && node.runs) {
            return Vec::new();
        }
        let status = ask(self.other_api.as_deref(), "status", "there");
        // With a witness a majority may run, and still lack the newest writes.
        let lacks_data = self.is_lasting && !self.emptied.is_empty() && lost.is_empty();
        if !lacks_data && (missing == 0 || lost.is_empty() && self.emptied.is_empty()) {
            let wait = format!(
                "Wait: an election takes a few seconds at most. If it takes longer, query another node: {status}"
            );
            let names = join(lost.iter(), "and");
            let start = format!(
                "If no node has a leader, start {names}: the others may lack the newest writes."
            );
            return if lost.is_empty() { vec![wait] } else { vec![wait, start] };
        }
        let ask =
            format!("Query another node: {status}. If it has a leader, fix the network of {me}.");
        let start = if missing < lost.len() {
            format!(
                "Otherwise start {}: you need at least {missing} of them.",
                join(lost.iter(), "or")
            )
        } else {
            format!("Otherwise start {}.", join(lost.iter(), "and"))
        };
        let mut steps = if lost.is_empty() { Vec::new() } else { vec![ask, start] };
        if let Some(stopped) = self.stopped.first() {
            steps.push(format!(
                "A stopped node is still a voter. To scale down, start the stopped nodes again, and retire each one before you \
                 stop it: `quoratectl remove {stopped}`. With `cluster.ephemeral`, nodes retire by themselves."
            ));
        }
        // Nodes that refuse each other are not lost, nor are those that start together with this one.
        if self.refusals.is_empty() && self.is_lasting {
            let recover = format!("`quoratectl recover --from-this-node --data-dir {data_dir}`");
            let how = match &self.with_data[..] {
                [] => "restore a backup, because no other node has the data".to_owned(),
                [only] if only == me => format!("stop {me} and continue with its data: {recover}"),
                [only] => format!("continue with the data of {only}: its status says how"),
                several => format!(
                    "stop {}, compare their data with `quoratectl inspect`, and continue on the node with the \
                     highest `log`: {recover}",
                    join(several.iter(), "and")
                ),
            };
            steps.push(match &lost[..] {
                [] => format!(
                    "{} started without data. If the old disks exist, mount them and start the nodes again. \
                     Otherwise {how}",
                    join(self.emptied.iter(), "and")
                ),
                [_] => format!("If it is permanently lost, {how}"),
                _ => format!("If they are permanently lost, {how}"),
            });
        }
        steps
    }
}

impl Failover {
    fn without_primary(&self) -> Option<Problem> {
        if self.has_primary {
            return None;
        }
        let mut steps: Vec<String> = self.failure.iter().cloned().collect();
        // A failure explains why the role is moving, or why no node is ready: their programs pause, and need no start.
        if self.failure.is_none() || self.is_detecting || self.command().is_some() {
            steps.push(sentence(&self.reason));
        }
        steps.extend(self.command());
        // The role comes and goes with each attempt. A title that did so too would never settle, and so never be logged.
        let title = if self.keeps_failing { PRIMARY_FAILING } else { NO_PRIMARY_TITLE };
        Some(Problem { level: Level::Bad, title: title.to_owned(), steps })
    }

    fn failing_primary(&self) -> Option<Problem> {
        let steps = self.failure.iter().cloned().collect();
        let is_failing = self.has_primary && self.keeps_failing;
        is_failing.then(|| Problem::warning(PRIMARY_FAILING.to_owned(), steps))
    }

    /// How an operator chooses the next primary.
    fn command(&self) -> Option<String> {
        if !self.needs_order {
            return None;
        }
        let best = self.ready.first()?;
        let resume = if self.is_paused { "`quoratectl resume`, or " } else { "" };
        Some(format!("Run {resume}`quoratectl switchover {best}`."))
    }

    fn sentence(&self) -> String {
        let ready = match &self.ready[..] {
            [] => "No other node is ready to take over.".to_owned(),
            ready => format!("Ready to take over: {}.", ready.join(", ")),
        };
        format!("{} {ready}", sentence(&self.reason))
    }
}

const NO_PRIMARY_TITLE: &str = "No node is primary";

const PRIMARY_FAILING: &str = "The work of the primary keeps failing";

const JOBS_NAMED_MAX: usize = 5;

/// `text` with a full stop.
fn sentence(text: &str) -> String {
    format!("{}.", text.trim_end_matches('.'))
}

/// `a, b and c`, if `word` is `and`.
fn join<'a>(names: impl Iterator<Item = &'a String>, word: &str) -> String {
    let names: Vec<&str> = names.map(String::as_str).collect();
    match names.split_last() {
        Some((last, others)) if !others.is_empty() => {
            format!("{} {word} {last}", others.join(", "))
        }
        _ => names.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::situation::Away;
    use super::*;
    use crate::runtime::inner::RecentRefusal;

    fn refusal(node: &str, text: &str) -> RecentRefusal {
        RecentRefusal { node: NodeId::new(node).ok(), text: text.to_owned() }
    }

    fn silent(id: &str) -> Away {
        Away { id: id.to_owned(), votes: true, runs: false }
    }

    /// A cluster of `n1`, `n2` and `n3`, seen by `n1`, while `away` do not answer.
    fn situation(leader: Option<&str>, away: &[&str]) -> Situation {
        Situation {
            me: "n1".to_owned(),
            voters: 3,
            reachable: 3 - away.len(),
            needed: 2,
            leader: leader.map(str::to_owned),
            away: away.iter().map(|id| silent(id)).collect(),
            lost: away.iter().map(|id| (*id).to_owned()).collect(),
            with_data: ["n1", "n2", "n3"]
                .iter()
                .filter(|id| !away.contains(id))
                .map(|id| (*id).to_owned())
                .collect(),
            other_api: Some("n2:8080".to_owned()),
            is_lasting: true,
            ..Situation::default()
        }
    }

    #[track_caller]
    fn check(situation: Situation, level: Level, title: &str, first: Option<&str>) {
        let verdict = situation.verdict();
        assert_eq!((verdict.level, verdict.title.as_str()), (level, title), "{verdict:?}");
        assert_eq!(verdict.next.first().map(String::as_str), first, "{verdict:?}");
    }

    #[test]
    fn each_problem_comes_with_a_first_step() {
        check(situation(Some("n1"), &[]), Level::Good, "All is well", None);
        let start = "Start n3 again. If a node exits immediately, the last line of its log says why. If it \
                     is running, fix its network. If it hangs, kill it first.";
        let title = "n3 is not responding";
        check(situation(Some("n1"), &["n3"]), Level::Warning, title, Some(start));
        let title = "n1 has no leader, so it cannot accept writes";
        let ask = "Query another node: `quoratectl --api n2:8080 status`. If it has a leader, fix the \
                   network of n1.";
        let lost = situation(None, &["n2", "n3"]);
        assert_eq!(
            lost.without_leader()[1],
            "Otherwise start n2 or n3: you need at least 1 of them."
        );
        check(lost, Level::Bad, title, Some(ask));
        let wait = "Wait: an election takes a few seconds at most. If it takes longer, query another node: \
                    `quoratectl --api n2:8080 status`";
        check(situation(None, &["n2"]), Level::Bad, title, Some(wait));
        assert!(
            situation(None, &["n2"]).without_leader()[1].contains("start n2: the others may lack")
        );

        let open = vec!["`n3` is running, but n1 cannot connect to it".to_owned()];
        let runs = || vec![Away { runs: true, ..silent("n3") }];
        let cut = Situation { away: runs(), advice: open.clone(), ..situation(Some("n1"), &[]) };
        check(cut, Level::Warning, "n3 is not responding", Some(&open[0]));
        let cut = Situation { away: runs(), advice: open.clone(), ..situation(None, &[]) };
        check(cut, Level::Bad, title, Some(&open[0]));

        let reason = "failover is paused: resume it, or switch over to n2".to_owned();
        let is_paused = true;
        let needs_order = true;
        let ready = vec!["n2".to_owned()];
        let failover = Failover { reason, is_paused, needs_order, ready, ..Failover::default() };
        let run = "Run `quoratectl resume`, or `quoratectl switchover n2`.";
        assert_eq!(failover.command().as_deref(), Some(run));
        let paused = Situation { failover: Some(failover), ..situation(Some("n1"), &[]) };
        let resume = "failover is paused: resume it, or switch over to n2.";
        check(paused, Level::Bad, "No node is primary", Some(resume));
        let stopped = Situation { stopped: vec!["n3".to_owned()], ..situation(Some("n1"), &[]) };
        let start =
            "Start n3 again, or remove any node that is permanently gone: `quoratectl remove n3`";
        check(stopped, Level::Warning, "n3 was stopped", Some(start));
        let single = Situation { has_single_copy: true, ..situation(Some("n1"), &[]) };
        let keep = "New writes are on one disk only, until the other data node has caught up: keep the leader \
                    running.";
        check(single, Level::Warning, "New writes are on one disk only", Some(keep));
        let behind = Situation { is_behind: true, ..situation(Some("n1"), &[]) };
        let wait = "Wait for it to catch up. If it does not, check its log.";
        check(behind, Level::Warning, "n1 may lack the newest writes", Some(wait));
        let apart = Situation { are_apart: true, ..situation(Some("n1"), &[]) }.verdict();
        assert!(apart.because[0].ends_with("some of them cannot reach each other."), "{apart:?}");
        let hints = vec!["one voter: its loss stops the cluster; use three voters".to_owned()];
        let small = Situation { hints: hints.clone(), ..situation(Some("n1"), &[]) };
        check(small, Level::Good, "All is well", Some(&hints[0]));
        let unwell = vec![("n2".to_owned(), Some("10.0.0.2:8080".to_owned()))];
        let unwell = Situation { unwell, ..situation(Some("n1"), &[]) };
        let look = "See what is wrong with n2: `quoratectl --api 10.0.0.2:8080 health`";
        check(unwell, Level::Warning, "Health checks are failing on n2", Some(look));
        let advice = vec!["failover is paused".to_owned()];
        let paused = Situation { advice: advice.clone(), ..situation(Some("n1"), &[]) };
        let title = "The cluster works, but needs attention";
        check(paused, Level::Warning, title, Some(&advice[0]));
        let expired = vec!["the certificate of n3 expired 2 hours ago".to_owned()];
        let first = Some(&*expired[0]);
        let outdated = Situation { expired: expired.clone(), ..situation(Some("n1"), &[]) };
        check(outdated, Level::Warning, title, first);
        let cut = Situation { expired: expired.clone(), ..situation(Some("n1"), &["n3"]) };
        check(cut, Level::Warning, "n3 is not responding", first);
        let alone = Situation { me: "n1".to_owned(), advice, ..Situation::default() };
        let first = Some("failover is paused");
        check(alone, Level::Warning, "n1 has not joined a cluster yet", first);
    }

    /// An operator who follows the last step must not lose writes that a running node has.
    #[test]
    fn the_advice_to_recover_names_a_node_with_the_data() {
        let lost = |me: &str, away: &[&str], with_data: &[&str]| {
            let with_data = with_data.iter().map(|id| (*id).to_owned()).collect();
            let me = me.to_owned();
            let data_dir = "/data".to_owned();
            let situation = Situation { me, data_dir, with_data, ..situation(None, away) };
            situation.without_leader().pop().unwrap_or_default()
        };
        let recover = "`quoratectl recover --from-this-node --data-dir /data`";
        let both = ["n2", "n3"];
        let alone = format!("stop n1 and continue with its data: {recover}");
        assert!(lost("n1", &both, &["n1"]).ends_with(&alone));
        let compared = lost("n4", &["n1", "n2"], &["n4", "n5"]);
        assert!(compared.contains("stop n4 and n5, compare their data with `quoratectl inspect`"));
        // All others have returned with new disks.
        let emptied = vec!["n2".to_owned(), "n3".to_owned()];
        let alone = Situation { emptied, reachable: 1, ..situation(None, &[]) };
        let alone = Situation { with_data: vec!["n1".to_owned()], ..alone }.without_leader();
        let mount = "n2 and n3 started without data. If the old disks exist, mount them";
        assert!(alone[0].starts_with(mount), "{alone:?}");
        assert!(alone[0].contains("Otherwise stop n1"), "{alone:?}");
        // A witness and a node that lags are a majority, and cannot elect a leader.
        let lags =
            Situation { emptied: vec!["n2".to_owned()], reachable: 2, ..situation(None, &[]) };
        let with_data = vec!["n1".to_owned()];
        let data_dir = "/data".to_owned();
        let lags = Situation { with_data, data_dir, ..lags }.without_leader();
        assert!(
            lags[0].starts_with("n2 started without data") && lags[0].ends_with(recover),
            "{lags:?}"
        );
        for (me, with_data) in [("a witness", &[][..]), ("an empty disk", &["n1"][..])] {
            let advice = lost(me, &both, with_data);
            assert!(!advice.contains("--from-this-node"), "{me}: {advice}");
        }
        let starting = Situation { is_lasting: false, ..situation(None, &both) }.without_leader();
        assert!(!starting.iter().any(|step| step.contains("recover")), "{starting:?}");
        let refusals = vec![refusal("n2", "n2 has another cluster name")];
        let refused = Situation { refusals, ..situation(None, &both) }.verdict();
        assert!(refused.next[0].contains("another cluster name"), "{refused:?}");
        assert!(!refused.next.iter().any(|step| step.contains("recover")), "{refused:?}");
    }

    #[test]
    fn no_problem_hides_the_steps_of_another() {
        let reason = "no node is ready".to_owned();
        let failover = Some(Failover { reason, ..Failover::default() });
        let unwell = vec![("n2".to_owned(), None)];
        let both = Situation { failover, unwell, ..situation(Some("n2"), &["n1"]) }.verdict();
        assert_eq!((both.level, &*both.title), (Level::Bad, "No node is primary"));
        let steps = both.next.join("\n");
        assert!(steps.contains("Start n1 again") && steps.contains("wrong with n2"), "{steps}");
        let hanging = vec!["n2".to_owned()];
        let single =
            Situation { has_single_copy: true, hanging, ..situation(Some("n1"), &[]) }.verdict();
        assert_eq!(single.title, "The disk of n2 hangs");
        assert!(single.because[0].ends_with("none may fail."), "{single:?}");
        assert!(single.next[0].contains("one disk only"), "{single:?}");
        let removed = Situation { is_removed: true, ..situation(None, &[]) }.verdict();
        assert_eq!(
            (removed.level, &*removed.title),
            (Level::Warning, "n1 was removed from the cluster")
        );
    }
}
