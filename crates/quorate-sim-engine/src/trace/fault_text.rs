//! Describes faults in sentences, for traces and timelines.

use crate::plan::{
    Corruption, CrashPoint, Direction, DiskLoss, Fault, Latency, MemberAct, PartitionShape,
};
use crate::seat::{Seat, SeatSet};

/// Describes `fault`. `seat` is its target, if it has one; `all` are the nodes of the run.
pub(crate) fn describe_fault(fault: &Fault, seat: Option<Seat>, all: SeatSet) -> String {
    let node = seat.map_or_else(|| "a node".to_owned(), |seat| seat.to_string());
    match fault {
        Fault::Loss { from, to, chance, .. } => {
            format!("{} of the messages {} are lost", percent(*chance), link(*from, *to, all))
        }
        Fault::Delay { from, to, latency, .. } => {
            format!("messages {} take {}", link(*from, *to, all), takes(*latency))
        }
        Fault::Reorder { chance, by, .. } => {
            format!("{} of all messages are delayed by up to {}", percent(*chance), time(*by))
        }
        Fault::Copies { chance, by, .. } => {
            format!("{} of all messages arrive again, up to {} later", percent(*chance), time(*by))
        }
        Fault::Partition { shape, way, hold, .. } => {
            let held = if *hold { "; messages sent meanwhile arrive after it" } else { "" };
            format!("{}{held}", partition(*shape, *way, &node))
        }
        Fault::Clog { way, lasting, .. } => {
            format!("all messages {} {node} are held back for {}", direction(*way), time(*lasting))
        }
        Fault::SlowLink { from, to, latency } => {
            let link = link(*from, *to, all);
            format!("messages {link} take {} from now on", takes(*latency))
        }
        Fault::Corrupt { chance, harm, .. } => {
            format!("{} of all messages {}", percent(*chance), corruption(*harm))
        }
        Fault::Overflow { from, to, room, .. } => {
            format!("at most {room} messages are in flight {}", link(*from, *to, all))
        }
        Fault::Reset { half: false, .. } => format!("all streams of {node} break"),
        Fault::Reset { half: true, .. } => {
            format!("all streams of {node} break, and their senders do not notice")
        }
        Fault::Move { down, .. } => {
            format!("{node} is down for {} and restarts at another address", time(*down))
        }
        Fault::Crash { disk, down, .. } => {
            format!("{node} crashes for {}, {}", time(*down), loses(*disk))
        }
        Fault::CrashAtPoint { point, disk, down, .. } => {
            format!("{node} crashes {}, for {}, {}", reached(*point), time(*down), loses(*disk))
        }
        Fault::Busy { cost, .. } => format!("{node} takes {} for each step", time(*cost)),
        Fault::Starve { timers, .. } => {
            let what = if *timers { "no timers" } else { "only its timers" };
            format!("{node} handles {what}")
        }
        Fault::Freeze { strobe: 0, .. } => format!("the clock of {node} is frozen"),
        Fault::Freeze { strobe, .. } => {
            format!("the clock of {node} is frozen and catches up every {}", time(*strobe))
        }
        Fault::Members { act, .. } => member_change(*act, &node),
        Fault::Suspend { counted, lasting, .. } => {
            let clock = if *counted { "runs on" } else { "stops, too" };
            format!("{node} is suspended for {}; its clock {clock}", time(*lasting))
        }
        Fault::BitRot { bits, .. } => format!("{bits} bits on the disk of {node} flip"),
        Fault::Misdirect { to, .. } => {
            format!("the next write of {node} lands at byte {to} of its file")
        }
        Fault::SyncLies { .. } => {
            format!("the next fsync of {node} reports success without syncing")
        }
        Fault::IoFails { reading, .. } => {
            let what = if *reading { "read at the next start" } else { "write" };
            format!("the next {what} of {node} fails")
        }
        Fault::MemoryCorruption { .. } => {
            format!("the next command makes the state of {node} diverge in memory")
        }
        Fault::NamesFail { .. } => format!("the next fsync of the directory of {node} fails"),
        Fault::Restart { down, .. } => {
            format!("{node} shuts down and restarts {} later", time(*down))
        }
        Fault::Pause { lasting, .. } => format!("{node} is paused for {}", time(*lasting)),
        Fault::CrashAll { gap, disk, down } => {
            let order =
                if *gap == 0 { "at once".to_owned() } else { format!("{} apart", time(*gap)) };
            format!("all nodes crash {order}, each for {}, {}", time(*down), loses(*disk))
        }
        Fault::SyncFails { .. } => format!("the next fsync of {node} fails"),
        Fault::Full { room, .. } => format!("only {room} more bytes fit on the disk of {node}"),
        Fault::Stall { lasting, .. } => format!("the disk of {node} hangs for {}", time(*lasting)),
        Fault::Skew { by, .. } => format!("the clock of {node} is {} ahead", time(*by)),
        Fault::Drift { millionths, .. } => {
            let pace = if *millionths < 0 { "slow" } else { "fast" };
            format!("the clock of {node} runs {} too {pace}", percent(millionths.unsigned_abs()))
        }
        Fault::Jump { by, .. } => format!("the clock of {node} jumps {} forward", time(*by)),
    }
}

const fn direction(way: Direction) -> &'static str {
    match way {
        Direction::Both => "to and from",
        Direction::In => "to",
        Direction::Out => "from",
    }
}

const fn corruption(harm: Corruption) -> &'static str {
    match harm {
        Corruption::Flip => "have a bit flipped",
        Corruption::Cut => "are truncated",
        Corruption::Stray => "reach another node, if they are datagrams",
        Corruption::Foreign => "appear to come from another cluster, if they are datagrams",
    }
}

fn member_change(act: MemberAct, node: &str) -> String {
    match act {
        MemberAct::Add => "an operator adds a member".to_owned(),
        MemberAct::Promote => "an operator promotes learners".to_owned(),
        MemberAct::Remove => format!("an operator removes {node}"),
        MemberAct::Replace => format!("an operator replaces {node}"),
        MemberAct::Prioritise => format!("an operator gives {node} another priority"),
        MemberAct::Recast => format!("an operator changes the member kind of {node}"),
    }
}

/// Formats a duration for human readers.
pub(crate) fn time(nanos: u64) -> String {
    match nanos {
        0..1_000_000 => format!("{} µs", nanos / 1_000),
        1_000_000..1_000_000_000 => format!("{} ms", nanos / 1_000_000),
        _ => format!("{}.{:02} s", nanos / 1_000_000_000, nanos % 1_000_000_000 / 10_000_000),
    }
}

fn percent(millionths: u32) -> String {
    match millionths % 10_000 {
        0 => format!("{} %", millionths / 10_000),
        rest => format!("{}.{:02} %", millionths / 10_000, rest / 100),
    }
}

/// The names of the nodes.
fn names(set: SeatSet) -> String {
    let names: Vec<String> = set.iter().map(|seat| seat.to_string()).collect();
    if names.is_empty() { "no node".to_owned() } else { names.join(", ") }
}

fn link(from: SeatSet, to: SeatSet, all: SeatSet) -> String {
    match (from.within(all) == all, to.within(all) == all) {
        (true, true) => "between all nodes".to_owned(),
        (true, false) => format!("to {}", names(to.within(all))),
        (false, true) => format!("from {}", names(from.within(all))),
        (false, false) => {
            format!("from {} to {}", names(from.within(all)), names(to.within(all)))
        }
    }
}

fn takes(latency: Latency) -> String {
    match latency {
        Latency::Exponential { low, mean } => format!("about {}", time(low.saturating_add(mean))),
        Latency::Bimodal { fast, slow, chance } => {
            format!("{}, but {} of them take {}", time(fast), percent(chance), time(slow))
        }
    }
}

fn partition(shape: PartitionShape, way: Direction, node: &str) -> String {
    let one_way = match way {
        Direction::Both => "",
        Direction::In => " (it receives nothing)",
        Direction::Out => " (it sends nothing)",
    };
    match shape {
        PartitionShape::Halves { left } => {
            format!("{} cut off from the rest{one_way}", names(left))
        }
        PartitionShape::One { .. } => format!("{node} cut off from the others{one_way}"),
        PartitionShape::Bridge { left, .. } => {
            format!("{} cut off from the rest, but {node} reaches all", names(left))
        }
        PartitionShape::Ring => "every node reaches only its two neighbours".to_owned(),
        PartitionShape::Clients { cut } => format!("clients cut off from {}{one_way}", names(cut)),
    }
}

const fn loses(disk: DiskLoss) -> &'static str {
    match disk {
        DiskLoss::Nothing => "its disk keeps all writes",
        DiskLoss::All => "its disk loses all unsynced writes",
        DiskLoss::Some => "its disk loses some unsynced writes",
        DiskLoss::Torn => "its disk keeps a torn write",
        DiskLoss::Older => "and restarts on an older copy of its disk",
        DiskLoss::Wiped => "and restarts on an empty disk",
    }
}

fn reached(point: CrashPoint) -> String {
    match point {
        CrashPoint::Effects { count } => format!("after {count} more effects of its steps"),
        CrashPoint::Write => "after its next write, before the sync".to_owned(),
        CrashPoint::Sync => "after its next sync, before it is notified".to_owned(),
        CrashPoint::Persisted { effects } => {
            format!("{effects} effects after it is notified of its next sync")
        }
        CrashPoint::DiskChanges { count } => format!("after {count} more changes of its disk"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Target;

    #[test]
    fn faults_are_described_in_sentences() {
        let all = SeatSet::first(3);
        let target = Target::Leader;
        let crash = Fault::Crash { target, disk: DiskLoss::All, down: 1_500_000_000 };
        let said = describe_fault(&crash, Some(Seat(2)), all);
        assert_eq!(said, "n2 crashes for 1.50 s, its disk loses all unsynced writes");
        let from = SeatSet::only(Seat(1));
        let to = all;
        let loss = Fault::Loss { from, to, chance: 12_500, lasting: 1 };
        assert_eq!(describe_fault(&loss, None, all), "1.25 % of the messages from n1 are lost");
    }
}
