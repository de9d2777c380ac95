//! [`Plan`]: which member of a spread is the assignee of each job.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The token of a member's lock, so a newer member has a higher ID.
pub(super) type MemberId = u64;

/// Every job has one assignee, which offers it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Plan {
    members: BTreeMap<MemberId, Member>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Member {
    /// The number of its lock.
    slot: u32,
    is_healthy: bool,
    is_settled: bool,
    /// The jobs that are assigned here, in the order of their arrival.
    jobs: Vec<String>,
    /// The jobs that only other members offer, as during a rollout.
    lacks: BTreeSet<String>,
}

/// What a member says about itself.
#[derive(Debug, Clone, Copy)]
pub(super) struct MemberReport {
    pub(super) id: MemberId,
    pub(super) slot: u32,
    pub(super) is_healthy: bool,
    /// Whether it has been this healthy or unhealthy for a while. Until then, it gets only jobs that have lost their assignee,
    /// because in a rollout those are about to come. It also keeps its jobs, because the others may fail the same check next.
    pub(super) is_settled: bool,
}

impl Plan {
    /// Adds a member or updates it, and balances the jobs.
    pub(super) fn offer(&mut self, report: MemberReport, offers: &BTreeSet<String>) {
        let known: BTreeSet<String> = self.assignees().map(|(job, _)| job.to_owned()).collect();
        let mut unassigned: Vec<String> = offers.difference(&known).cloned().collect();
        // Had another member offered one of these, it would be known.
        for member in self.members.values_mut() {
            member.lacks.extend(unassigned.iter().cloned());
        }
        let own = self.members.entry(report.id).or_default();
        own.slot = report.slot;
        own.is_healthy = report.is_healthy;
        own.is_settled = report.is_settled;
        own.lacks = &known - offers;
        unassigned.extend(own.jobs.extract_if(.., |job| !offers.contains(job)));
        self.place(unassigned);
    }

    /// Removes a member, and gives its jobs to the others.
    pub(super) fn remove(&mut self, id: MemberId) {
        if let Some(member) = self.members.remove(&id) {
            self.place(member.jobs);
        }
    }

    pub(super) fn has_member(&self, id: MemberId) -> bool {
        self.members.contains_key(&id)
    }

    /// Each job with its assignee.
    pub(super) fn assignees(&self) -> impl Iterator<Item = (&str, MemberId)> {
        let members = self.members.iter();
        members.flat_map(|(id, member)| member.jobs.iter().map(|job| (job.as_str(), *id)))
    }

    /// The ID and the slot of the next newer member, or else of the oldest other one.
    pub(super) fn member_after(&self, id: MemberId) -> Option<(MemberId, u32)> {
        let mut ring = self.members.range(id..).chain(&self.members);
        let (id, member) = ring.find(|(other, _)| **other != id)?;
        Some((*id, member.slot))
    }

    fn place(&mut self, unassigned: Vec<String>) {
        for job in unassigned {
            let offering =
                self.members.iter_mut().filter(|(_, member)| !member.lacks.contains(&job));
            let best =
                offering.min_by_key(|(id, it)| (!it.is_healthy, it.jobs.len(), Reverse(**id)));
            match best {
                Some((_, assignee)) => assignee.jobs.push(job),
                None => self.forget(&job),
            }
        }
        // Each move drains a member, or lowers the sum of the squared loads, so this ends.
        while self.move_one_job() {}
    }

    fn forget(&mut self, job: &str) {
        for member in self.members.values_mut() {
            member.lacks.remove(job);
        }
    }

    /// Moves the latest job of the fullest possible member to the emptiest possible one, if they differ by two or more. A
    /// member that is draining counts as the fullest.
    fn move_one_job(&mut self) -> bool {
        let are_all_new = self.members.values().all(|member| !member.is_settled);
        let mut members: Vec<&mut Member> = self.members.values_mut().collect();
        members.sort_by_key(|member| (member.is_draining(), member.jobs.len()));
        let mut emptiest_first = members.as_mut_slice();
        while let Some((taker, fuller)) = emptiest_first.split_first_mut() {
            let may_take = taker.is_healthy && (taker.is_settled || are_all_new);
            if may_take && fuller.iter_mut().rev().any(|giver| taker.take_from(giver)) {
                return true;
            }
            emptiest_first = fuller;
        }
        false
    }
}

impl Member {
    const fn is_draining(&self) -> bool {
        !self.is_healthy && self.is_settled
    }

    fn take_from(&mut self, giver: &mut Self) -> bool {
        if !giver.is_draining() && giver.jobs.len() < self.jobs.len() + 2 {
            return false;
        }
        let Some(latest) = giver.jobs.iter().rposition(|job| !self.lacks.contains(job)) else {
            return false;
        };
        self.jobs.push(giver.jobs.remove(latest));
        true
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn jobs(numbers: impl IntoIterator<Item = usize>) -> BTreeSet<String> {
        numbers.into_iter().map(|number| number.to_string()).collect()
    }

    fn offer(plan: &mut Plan, id: MemberId, is_settled: bool, offers: &BTreeSet<String>) {
        plan.offer(MemberReport { id, slot: 0, is_healthy: true, is_settled }, offers);
    }

    fn loads(plan: &Plan) -> Vec<usize> {
        plan.members.values().map(|member| member.jobs.len()).collect()
    }

    /// Makes `change`, and returns how many jobs it has moved.
    fn moves(plan: &mut Plan, change: impl FnOnce(&mut Plan)) -> usize {
        let before = plan.clone();
        change(plan);
        let assignees: BTreeMap<_, _> = plan.assignees().collect();
        before.assignees().filter(|(job, assignee)| assignees.get(job) != Some(assignee)).count()
    }

    proptest! {
        /// `None` removes the member.
        #[test]
        fn each_offered_job_has_one_assignee_that_offers_it(
            steps in prop::collection::vec(
                (0..5_u64, any::<(bool, bool)>(), prop::option::weighted(0.8, prop::collection::vec(0..12_usize, 0..12))),
                1..40,
            ),
        ) {
            let mut plan = Plan::default();
            let mut offers = BTreeMap::new();
            for (id, (is_healthy, is_settled), offered) in steps {
                if let Some(offered) = offered {
                    offers.insert(id, jobs(offered));
                    plan.offer(MemberReport { id, slot: 0, is_healthy, is_settled }, &offers[&id]);
                } else {
                    offers.remove(&id);
                    plan.remove(id);
                }
                let mut placed: Vec<&str> = plan.assignees().map(|(job, _)| job).collect();
                placed.sort_unstable();
                let offered: BTreeSet<&str> = offers.values().flatten().map(String::as_str).collect();
                prop_assert_eq!(placed, Vec::from_iter(offered));
                prop_assert!(plan.assignees().all(|(job, assignee)| offers[&assignee].contains(job)));
            }
        }

        /// `None` is a join.
        #[test]
        fn equal_offers_end_within_one_after_the_fewest_moves(
            count in 0..70_usize,
            steps in prop::collection::vec(prop::option::of(any::<prop::sample::Index>()), 1..25),
        ) {
            let all = jobs(0..count);
            let mut plan = Plan::default();
            offer(&mut plan, 0, true, &all);
            for (new, leaver) in (1..).zip(steps) {
                let ids: Vec<MemberId> = plan.members.keys().copied().collect();
                if let Some(leaver) = leaver.filter(|_| ids.len() > 1) {
                    let id = *leaver.get(&ids);
                    let own = plan.members[&id].jobs.len();
                    prop_assert_eq!(moves(&mut plan, |plan| plan.remove(id)), own);
                } else {
                    let share = count / (ids.len() + 1);
                    prop_assert_eq!(moves(&mut plan, |plan| offer(plan, new, true, &all)), share);
                }
                let loads = loads(&plan);
                prop_assert!(loads.iter().max().unwrap() - loads.iter().min().unwrap() <= 1);
            }
        }
    }

    #[test]
    fn a_rollout_that_starts_the_new_members_first_moves_each_job_once() {
        let all = jobs(0..60);
        let mut plan = Plan::default();
        for old in 1..=3 {
            offer(&mut plan, old, false, &all);
        }
        assert_eq!(loads(&plan), [20; 3]);
        for old in 1..=3 {
            offer(&mut plan, old, true, &all);
        }
        for old in 1..=3 {
            assert_eq!(moves(&mut plan, |plan| offer(plan, old + 3, false, &all)), 0);
            assert_eq!(moves(&mut plan, |plan| plan.remove(old)), 20);
        }
        assert_eq!(loads(&plan), [20; 3]);
    }

    #[test]
    fn a_job_without_an_assignee_goes_to_a_healthy_member() {
        let all = jobs(0..6);
        let mut plan = Plan::default();
        for id in 1..=3 {
            offer(&mut plan, id, true, &all);
        }
        plan.offer(MemberReport { id: 2, slot: 0, is_healthy: false, is_settled: false }, &all);
        plan.remove(3);
        assert_eq!(loads(&plan), [4, 2]);
    }

    #[test]
    fn the_stored_form_is_stable() {
        let text = r#"{"members":{"7":{"slot":1,"is_healthy":true,"is_settled":true,"jobs":["a"],"lacks":[]}}}"#;
        let mut plan = Plan::default();
        let report = MemberReport { id: 7, slot: 1, is_healthy: true, is_settled: true };
        plan.offer(report, &["a".to_owned()].into());
        assert_eq!(serde_json::to_string(&plan).unwrap(), text);
    }
}
