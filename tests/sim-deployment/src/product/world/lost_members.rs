//! [`LostMembers`]: whether more members are down or unreachable than `docs/operations/ephemeral.md` allows.

use std::time::Duration;

use quorate::status::Configuration;
use quorate_sim::service::internal::{LastingFault, Stage};
use quorate_sim::{Fault, Latency, PartitionShape, SeatSet};

use super::pods::{Pod, Pods};

#[derive(Default)]
pub(crate) struct LostMembers {
    /// When too many members were last lost.
    exceeded_at: Option<Duration>,
}

impl LostMembers {
    /// Only this excuses the loss of an ephemeral cluster, which has last acknowledged a write at `wrote_at`. An earlier
    /// excess counts if it has used up the time of a stop that timed out afterwards.
    pub(crate) fn have_exceeded_limit(&self, pods: &Pods, wrote_at: Duration) -> bool {
        let stops = pods.timed_out_stops().iter().filter(|stop| stop.end >= wrote_at);
        self.exceeded_at >= Some(stops.map(|stop| stop.start).fold(wrote_at, Duration::min))
    }

    pub(super) fn tick(&mut self, stage: &Stage<'_>, pods: &Pods, configuration: &Configuration) {
        let nodes = pods.seats_of_nodes();
        let cut_off = stage.lasting.iter().map(|fault| cut_off(fault, stage.now, nodes));
        let cut_off = cut_off.fold(SeatSet::NONE, SeatSet::union);
        let is_lost =
            |pod: &Pod| pod.has_crashed || pod.is_disabled_by_operator() || pod.is_on(cut_off);

        let members: Vec<&Pod> = configuration.ids().filter_map(|id| pods.ever_named(id)).collect();
        let staying =
            members.iter().filter(|pod| pod.was_ready && (pod.is_running() || is_lost(pod)));
        let allowed = usize::from(staying.count() >= 3);
        let is_exceeded = members.iter().filter(|pod| is_lost(pod)).count() > allowed;
        // Once a majority has exited by itself, no later fault can be the cause.
        let has_exited = |pod: &Pod| pod.is_gone() && !is_lost(pod);
        let had_quorum = configuration.has_quorum(|id| !pods.ever_named(id).is_none_or(has_exited));
        if is_exceeded && had_quorum {
            self.exceeded_at = Some(stage.now);
        }
    }
}

/// The `nodes` that `lasting` keeps from most others. A node is only slow until that has outlasted an election timeout.
fn cut_off(lasting: &LastingFault, now: Duration, nodes: SeatSet) -> SeatSet {
    let timeout = quorate_election::Config::steady().election_min;
    if now.min(lasting.until) <= lasting.since + timeout {
        return SeatSet::NONE;
    }
    match lasting.fault {
        Fault::Partition { shape: PartitionShape::Ring, .. } => nodes,
        Fault::Partition {
            shape: PartitionShape::Halves { left } | PartitionShape::Bridge { left, .. },
            ..
        } => std::cmp::min_by_key(nodes.within(left), nodes.minus(left), |side| side.len()),
        Fault::Partition { .. }
        | Fault::Pause { .. }
        | Fault::Suspend { .. }
        | Fault::Stall { .. } => lasting.target.into_iter().collect(),
        Fault::Delay { from, to, latency, .. } | Fault::SlowLink { from, to, latency }
            if mean(latency) * 2 > timeout && nodes.within(from).within(to).len() > 1 =>
        {
            nodes.within(from).within(to)
        }
        _ => SeatSet::NONE,
    }
}

fn mean(latency: Latency) -> Duration {
    match latency {
        Latency::Exponential { low, mean } => Duration::from_nanos(low.saturating_add(mean)),
        Latency::Bimodal { fast, slow, chance } => {
            let share = f64::from(chance.min(1_000_000)) / 1e6;
            Duration::from_nanos(fast).mul_f64(1.0 - share)
                + Duration::from_nanos(slow).mul_f64(share)
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_sim::{Seat, Target};

    use super::*;

    const MILLISECOND: u64 = 1_000_000;
    const ALL: SeatSet = SeatSet::first(3);

    /// How many of three nodes `fault` cuts off once it has lasted for `millis`.
    fn lost(fault: Fault, millis: u64) -> usize {
        let until = Duration::from_millis(millis);
        let lasting = LastingFault { fault, target: Some(Seat(0)), since: Duration::ZERO, until };
        cut_off(&lasting, until, ALL).len()
    }

    #[test]
    fn a_pause_cuts_off_only_if_it_outlasts_270_ms() {
        let pause = || Fault::Pause { target: Target::Leader, lasting: u64::MAX };
        assert_eq!([1, 270, 271].map(|millis| lost(pause(), millis)), [0, 0, 1]);
    }

    #[test]
    fn a_delay_cuts_off_only_if_a_round_trip_exceeds_270_ms() {
        let slow = |from, latency| lost(Fault::SlowLink { from, to: ALL, latency }, 1_000);
        let exponential =
            |mean| Latency::Exponential { low: 35 * MILLISECOND, mean: mean * MILLISECOND };
        let bimodal =
            |chance| Latency::Bimodal { fast: 20 * MILLISECOND, slow: 1_000 * MILLISECOND, chance };
        assert_eq!(slow(ALL, exponential(100)), 0);
        assert_eq!(slow(ALL, exponential(101)), 3);
        assert_eq!(slow(ALL, bimodal(110_000)), 0);
        assert_eq!(slow(ALL, bimodal(120_000)), 3);
        assert_eq!(slow(SeatSet::first(1), exponential(200)), 0);
    }

    #[test]
    fn a_slow_link_to_a_client_cuts_no_node_off() {
        let both = SeatSet::only(Seat(0)).with(Seat(9));
        let latency = Latency::Exponential { low: 0, mean: 1_000 * MILLISECOND };
        assert_eq!(lost(Fault::SlowLink { from: both, to: both, latency }, 1_000), 0);
    }

    #[test]
    fn an_excess_is_no_excuse_once_the_cluster_has_written_again() {
        let lost = LostMembers { exceeded_at: Some(Duration::from_secs(10)) };
        let excuses =
            |wrote_at| lost.have_exceeded_limit(&Pods::default(), Duration::from_secs(wrote_at));
        assert_eq!([9, 11].map(excuses), [true, false]);
    }
}
