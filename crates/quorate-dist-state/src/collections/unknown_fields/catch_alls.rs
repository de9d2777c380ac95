//! Finds a stored string that an update would replace with the name of a catch-all, such as a `#[serde(other)]` variant.
//!
//! That happens if the update moves or copies the value, so that its stored text has no certain place. Another spelling
//! of a time or an address loses nothing, so the type is asked: only a catch-all reads nonsense as the same value.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use super::json::{Json, Position};
use super::{Reencode, Undecided};

/// Fails if `new`, the text to store, has a catch-all that may stand for a stored value.
pub(super) fn check(
    stored: &Json<'_>,
    before: &Json<'_>,
    new: &Json<'_>,
    reencode: Reencode<'_>,
) -> Result<(), Undecided> {
    let stored_strings = Strings::of(stored);
    let written_strings = Strings::of(before);
    let new_strings = LazyCell::new(|| Strings::of(new));
    let contents = LazyCell::new(|| before.contents());
    let mut probes = 0..PROBES_MAX;
    let mut reads_the_same = |original: Occurrence<'_>, text: &str| {
        if probes.next().is_none() {
            return false;
        }
        let mut probe = stored.text().to_owned();
        probe.replace_range(original.position..original.position + original.text.len(), text);
        reencode(&probe).is_some_and(|read| Json::new(&read).contents() == *contents)
    };

    for &path in stored_strings.by_path.keys() {
        let originals = stored_strings.surplus_at(path, &written_strings);
        if originals.is_empty() {
            continue;
        }
        let is_any_missing =
            originals.iter().any(|it| new_strings.count(it) < stored_strings.count(it));
        let mut suspects = written_strings.surplus_at(path, &stored_strings);
        suspects.retain(|suspect| {
            let count = new_strings.count(suspect);
            count > stored_strings.count(suspect) || (count > 0 && is_any_missing)
        });
        if suspects.is_empty() {
            continue;
        }
        for original in originals {
            if reads_the_same(original, NONSENSE)
                && let Some(catch_all) =
                    suspects.iter().find(|it| reads_the_same(original, it.text))
            {
                let path = stored.path_to(original.position);
                return Err(Undecided::CatchAll { path, read_as: catch_all.text.to_owned() });
            }
        }
    }
    Ok(())
}

const NONSENSE: &str = r#""?""#;

/// Each probe decodes the whole value, so without a limit the time would be quadratic.
const PROBES_MAX: usize = 64;

/// The strings of a value, at any depth.
#[derive(Default)]
struct Strings<'a> {
    /// By the hash of their path, without array indexes, and then by their text.
    by_path: BTreeMap<u64, BTreeMap<&'a str, Vec<Occurrence<'a>>>>,
    counts: BTreeMap<&'a str, usize>,
}

#[derive(Clone, Copy)]
struct Occurrence<'a> {
    text: &'a str,
    position: Position,
}

impl<'a> Strings<'a> {
    fn of(whole: &Json<'a>) -> Self {
        let mut strings = Self::default();
        let mut unvisited = vec![(0, whole)];
        while let Some((path, part)) = unvisited.pop() {
            if part.text().starts_with('"') {
                let occurrence = Occurrence { text: part.text(), position: part.position() };
                let at_path = strings.by_path.entry(path).or_default();
                at_path.entry(part.text()).or_default().push(occurrence);
                *strings.counts.entry(part.text()).or_default() += 1;
            }
            unvisited.extend(part.parts().iter().map(|inner| (inner.path_below(path), inner)));
        }
        strings
    }

    /// How often the text of `string` occurs anywhere.
    fn count(&self, string: &Occurrence<'_>) -> usize {
        self.counts.get(string.text).copied().unwrap_or(0)
    }

    /// One string for each text that occurs at `path` more often than in `other`.
    fn surplus_at(&self, path: u64, other: &Strings<'_>) -> Vec<Occurrence<'a>> {
        let others = other.by_path.get(&path);
        let mut surplus = Vec::new();
        for (text, equal) in self.by_path.get(&path).into_iter().flatten() {
            let count_in_other = others.and_then(|it| it.get(*text)).map_or(0, Vec::len);
            if equal.len() > count_in_other {
                surplus.push(equal[0]);
            }
        }
        surplus
    }
}
