//! [`StoredText`]: keeps the stored text of the leaves that an update leaves alone.
//!
//! A type may write a leaf differently than it is stored: it rounds a number, or reads a newer enum variant as a
//! catch-all. A leaf is a value without objects.

use std::collections::{BTreeMap, BTreeSet};

use super::Reencode;
use super::json::{EqualElements, Json, Position, equal_elements};

/// The text to store instead of some leaves of the changed value, by their position.
#[derive(Default)]
pub(super) struct StoredText<'a>(BTreeMap<Position, Replacement<'a>>);

struct Replacement<'a> {
    /// Where the leaf ends in the changed value.
    end: Position,
    text: &'a str,
}

impl<'a> StoredText<'a> {
    /// Finds nothing if the stored text would change the meaning of `after`. A type that converts an old layout, for
    /// example, must not get the old version number beside a converted field.
    pub(super) fn find(
        stored: &Json<'a>,
        before: &Json<'a>,
        after: &Json<'a>,
        reencode: Reencode<'_>,
    ) -> Self {
        let mut found = Self::default();
        found.add_leaves(stored, before, after);
        if found.0.is_empty() {
            return found;
        }
        let meaning = |text: &str| Some(Json::new(&reencode(text)?).contents());
        let is_same = meaning(&found.text_of(after)) == meaning(after.text());
        if is_same { found } else { Self::default() }
    }

    /// What to store for a `part` of the changed value.
    pub(super) fn text_of(&self, part: &Json<'_>) -> String {
        let mut text = String::new();
        let mut copied = 0;
        for (position, replacement) in self.0.range(part.span()) {
            text += &part.text()[copied..position - part.position()];
            text += replacement.text;
            copied = replacement.end - part.position();
        }
        text + &part.text()[copied..]
    }

    fn add_leaves(&mut self, stored: &Json<'a>, before: &Json<'a>, after: &Json<'a>) {
        if stored.text() == before.text() {
            return;
        }
        let is_leaf = !stored.may_have_fields() && !before.may_have_fields();
        if is_leaf && before.text() == after.text() {
            let replacement = Replacement { end: after.span().end, text: stored.text() };
            self.0.insert(after.position(), replacement);
        } else if stored.is_object() && before.is_object() && after.is_object() {
            for new in after.parts() {
                if let Some(stored) = stored.field(new.name())
                    && let Some(old) = before.field(new.name())
                {
                    self.add_leaves(stored, old, new);
                }
            }
        } else if stored.is_array() && before.is_array() && after.is_array() {
            let [stored, before, after] = [stored, before, after].map(Json::parts);
            let new_indexes = new_indexes(before, after);
            for (source, old) in rewritten_elements(stored, before) {
                if let Some(&new) = new_indexes.get(&old) {
                    self.add_leaves(&stored[source], &before[old], &after[new]);
                }
            }
        }
    }
}

/// The indexes in `stored` and in `before` of each element that the type writes differently. A set may also reorder them.
fn rewritten_elements(stored: &[Json<'_>], before: &[Json<'_>]) -> Vec<(usize, usize)> {
    if stored.len() != before.len() {
        return Vec::new();
    }
    let differing = differing_indexes(stored, before);
    let only_in = |own: &[Json<'_>], other: &[Json<'_>]| -> Vec<usize> {
        let others: BTreeSet<&str> = differing.iter().map(|&index| other[index].text()).collect();
        differing.iter().copied().filter(|&index| !others.contains(own[index].text())).collect()
    };
    only_in(stored, before).into_iter().zip(only_in(before, stored)).collect()
}

/// Where the update has put the elements of an array, as far as that is certain.
fn new_indexes(before: &[Json<'_>], after: &[Json<'_>]) -> BTreeMap<usize, usize> {
    // If all others stay in place, the index identifies an edited element as a name identifies a field.
    if before.len() == after.len() && differing_indexes(before, after).len() <= 1 {
        return (0..before.len()).map(|index| (index, index)).collect();
    }
    let certain = equal_elements(before, after).into_iter().filter(EqualElements::are_paired);
    certain.flat_map(|equal| equal.before.into_iter().zip(equal.after)).collect()
}

fn differing_indexes(one: &[Json<'_>], other: &[Json<'_>]) -> Vec<usize> {
    (0..one.len()).filter(|&index| one[index].text() != other[index].text()).collect()
}
