//! The cost of checks in steps, which are the same on every machine.

#[path = "../../examples/effort/workload.rs"]
mod workload;

use crate::generate::Random;
use quorate_lin::{
    Access, Answer, Budget, History, Mutex, MutexCall, Pending, Register, Verdict, check,
};
use workload::Workload;

/// Checks with a budget of `each` steps per operation. Returns the steps and whether the history is
/// linearizable.
fn decide(workload: Workload, each: u64) -> (u64, bool) {
    let mut budget = Budget::steps(workload.operations * each);
    match check(&Register::new(), &workload.history(), &mut budget) {
        Verdict::Linearizable(_) => (budget.spent(), true),
        Verdict::NotLinearizable(_) => (budget.spent(), false),
        Verdict::Undecided(why) => panic!("{workload:?}\n{why}"),
    }
}

#[test]
#[ignore = "slow"]
fn a_hundred_thousand_operations_take_a_few_steps_each() {
    for (processes, unknown_permille) in [(8, 10), (16, 20), (20, 50)] {
        for (plain, crowded) in [(false, false), (true, false), (false, true)] {
            let legal =
                Workload { processes, unknown_permille, plain, crowded, ..Workload::usual() };
            assert!(decide(legal, 2).1);
            let stale_at = Some(legal.operations * 9 / 10);
            assert!(!decide(Workload { stale_at, ..legal }, 4).1, "missed a stale read");
        }
    }
}

#[test]
#[ignore = "slow"]
fn steps_grow_linearly_with_the_history() {
    for unknown_permille in [10, 50] {
        for stale in [false, true] {
            let steps = |operations| {
                let stale_at = stale.then_some(operations * 9 / 10);
                let usual = Workload::usual();
                let workload = Workload { operations, unknown_permille, stale_at, ..usual };
                let (steps, legal) = decide(workload, 10);
                assert_eq!(legal, !stale);
                steps
            };
            let short = steps(20_000);
            let long = steps(200_000);
            assert!(long < 13 * short, "{short} steps became {long}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn few_values_are_as_cheap_as_many() {
    let usual = Workload { values: 5, processes: 20, unknown_permille: 50, ..Workload::usual() };
    for seed in 1..4 {
        assert!(decide(Workload { seed, ..usual }, 4).1);
    }
}

#[test]
#[ignore = "slow"]
fn thousands_of_unknown_writes_on_one_key_are_cheap() {
    let one = Workload { operations: 20_000, keys: 1, processes: 8, ..Workload::usual() };
    for (unknown_permille, each) in [(10, 10), (50, 20), (200, 40)] {
        assert!(decide(Workload { unknown_permille, ..one }, each).1);
        let plain = Workload { unknown_permille, plain: true, ..one };
        assert!(decide(plain, 20).1);
        let stale_at = Some(18_000);
        assert!(!decide(Workload { stale_at, ..plain }, 100).1);
    }
}

#[test]
fn many_concurrent_clients_on_one_key_are_cheap() {
    for processes in [8, 16, 20] {
        let one = Workload { operations: 10_000, keys: 1, processes, ..Workload::usual() };
        assert!(decide(one, 20).1);
        let plain = Workload { plain: true, ..one };
        assert!(decide(plain, 20).1);
        assert!(!decide(Workload { stale_at: Some(9_000), ..plain }, 200).1);
    }
}

#[test]
fn undecided_names_a_key_that_is_certainly_not_linearizable() {
    let stale = Workload { operations: 4_000, keys: 1, stale_at: Some(3_600), ..Workload::usual() };
    let history = stale.history();
    let mut whole = Budget::default();
    assert!(!check(&Register::new(), &history, &mut whole).is_linearizable());
    let less = check(&Register::new(), &history, &mut Budget::steps(whole.spent() - 2_000));
    let Verdict::Undecided(why) = less else { panic!("{less}") };
    assert_eq!(why.illegal, Some(0));
    assert!(why.to_string().contains("key 0 is not linearizable"), "{why}");
}

#[test]
fn locks_with_crashed_holders_are_cheap() {
    let mut random = Random::seeded(7);
    let mut history = History::new();
    for turn in 0..10_000 {
        let owner = turn % 10;
        let acquire = history.invoke(owner, 0, MutexCall::Acquire(owner));
        history.ok(acquire, ());
        let release = history.invoke(owner, 0, MutexCall::Release(owner));
        if random.percent(5) {
            history.info(release); // it took effect, because the next acquire succeeds
        } else {
            history.ok(release, ());
        }
    }
    let mut budget = Budget::steps(200_000);
    assert!(check(&Mutex, &history, &mut budget).is_linearizable());
}

type Texts = History<&'static str, Access<String>, Answer<String>>;

/// Many concurrent appends, and a read that no order of them explains.
fn hopeless(history: &mut Texts, key: &'static str) {
    let calls: Vec<_> = (0..14_u8)
        .map(|letter| {
            let text = char::from(b'a' + letter).to_string();
            history.invoke(letter.into(), key, Access::Append(text))
        })
        .collect();
    for call in calls {
        history.ok(call, Answer::Done);
    }
    let read = history.invoke(1, key, Access::Read);
    history.ok(read, Answer::Value(Some("none of them".to_owned())));
}

fn texts() -> Register<String> {
    Register::new()
        .with_append(|value, more| Some(value.cloned().unwrap_or_default() + more.as_str()))
}

#[test]
fn a_hard_key_does_not_hide_a_violation_on_another() {
    let mut history = Texts::new();
    hopeless(&mut history, "a");
    for key in ["b", "c", "y"] {
        for _ in 0..2_000 {
            let write = history.invoke(1, key, Access::Write("1".to_owned()));
            history.ok(write, Answer::Done);
        }
    }
    hopeless(&mut history, "d");
    for _ in 0..3_000 {
        let write = history.invoke(1, "z", Access::Write("1".to_owned()));
        history.ok(write, Answer::Done);
    }
    let read = history.invoke(2, "z", Access::Read);
    history.ok(read, Answer::Value(None));

    let mut budget = Budget::steps(100_000);
    let verdict = check(&texts(), &history, &mut budget);
    let Verdict::NotLinearizable(why) = verdict else { panic!("{verdict}") };
    assert_eq!(why.key, "z");
    // Three turns for each of six keys, and the rest for this key.
    assert!(budget.spent() < 25_000, "{} steps", budget.spent());
}

#[test]
fn undecided_lists_exactly_the_undecided_keys() {
    let mut history = Texts::new();
    for key in ["a", "b", "c"] {
        let write = history.invoke(1, key, Access::Write("1".to_owned()));
        history.ok(write, Answer::Done);
    }
    hopeless(&mut history, "b");
    hopeless(&mut history, "d");
    let verdict = check(&texts(), &history, &mut Budget::steps(50_000));
    let Verdict::Undecided(why) = verdict else { panic!("{verdict}") };
    let mut open: Vec<_> = why.keys.iter().map(|(key, _, all)| (*key, *all)).collect();
    open.sort_unstable();
    assert_eq!(open, [("b", 16), ("d", 15)]);
    assert!(why.keys.iter().all(|(_, linearized, all)| 10 < *linearized && linearized < all));
    assert!(!why.stopped && why.steps >= 50_000);
}

/// Clients append one of `values` letters and read the text. Some appends have an unknown outcome;
/// half of them take effect, at once or later.
fn appends(seed: u64, values: u64, clients: u64, unknown_percent: u64) -> (Texts, String) {
    let mut random = Random::seeded(seed);
    let mut history = Texts::new();
    let mut text = String::new();
    let mut calls: Vec<Option<(Pending, Option<String>)>> = (0..clients).map(|_| None).collect();
    let mut begun = 0;
    let mut lost = Vec::<String>::new();
    while begun < 240 || calls.iter().any(Option::is_some) {
        if random.percent(5) && !lost.is_empty() {
            text += &lost.swap_remove(random.below(lost.len() as u64) as usize);
        }
        let client = random.below(clients);
        let slot = &mut calls[client as usize];
        match slot.take() {
            None if begun < 240 => {
                begun += 1;
                let more = random
                    .percent(60)
                    .then(|| char::from(b'a' + random.below(values) as u8).to_string());
                let access = more.clone().map_or(Access::Read, Access::Append);
                *slot = Some((history.invoke(client, "k", access), more));
            }
            None => {}
            Some((call, None)) => {
                let value = Some(text.clone()).filter(|text| !text.is_empty());
                history.ok(call, Answer::Value(value));
            }
            Some((call, Some(more))) if random.percent(unknown_percent) => {
                history.info(call);
                match random.below(4) {
                    0 => text += &more,
                    1 => lost.push(more),
                    _ => {}
                }
            }
            Some((call, Some(more))) => {
                text += &more;
                history.ok(call, Answer::Done);
            }
        }
    }
    (history, text)
}

#[test]
fn appends_of_few_values_with_unknown_outcomes_are_cheap() {
    let model = texts().with_beginning(|start, text| text.starts_with(start.as_str()));
    for seed in 0..200 {
        let values = 1 + seed % 3;
        let (mut history, text) = appends(seed, values, 4 + seed % 13, 5 + seed % 30);
        let mut budget = Budget::steps(100_000);
        let verdict = check(&model, &history, &mut budget);
        assert!(verdict.is_linearizable(), "{seed}: {verdict}");
        for read in [text.as_str(), &text[1..]] {
            let call = history.invoke(0, "k", Access::Read);
            history.ok(call, Answer::Value(Some(read.to_owned())));
        }
        let verdict = check(&model, &history, &mut Budget::steps(100_000));
        assert!(matches!(verdict, Verdict::NotLinearizable(_)), "{seed}: {verdict}");
    }
}
