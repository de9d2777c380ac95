//! Puts the unknown fields into the changed value, wherever the rule gives them a place.

use std::collections::{BTreeMap, BTreeSet};

use super::json::{Json, Position, equal_elements};
use super::stored_text::StoredText;

/// The text to store, or an unknown field that has no certain place.
type Merged = Result<String, Position>;

pub(super) fn merge<'a>(
    unknown: &BTreeSet<Position>,
    stored_text: &StoredText<'a>,
    stored: &Json<'a>,
    before: &Json<'a>,
    after: &Json<'a>,
) -> Merged {
    if unknown.is_empty() {
        return Ok(stored_text.text_of(after));
    }
    let may_delete = only_deletes(before, after);
    let mut merge = Merge { unknown, stored_text, may_delete, kept: BTreeMap::new() };
    let merged = merge.value(stored, before, after)?;
    merge.check_copies(before, after)?;
    Ok(merged)
}

/// Whether nothing was added or changed, apart from plain top-level fields. Then a struct that is gone cannot have moved.
fn only_deletes(before: &Json<'_>, after: &Json<'_>) -> bool {
    if after.text() == before.text() || after.text() == "null" {
        true
    } else if after.is_object() && before.is_object() {
        after.parts().iter().all(|new| {
            let is_plain = after.depth() == 0 && !new.is_object() && new.parts().is_empty();
            is_plain || before.field(new.name()).is_some_and(|old| only_deletes(old, new))
        })
    } else if after.is_array() && before.is_array() {
        let mut remaining = before.parts().iter();
        after.parts().iter().all(|new| remaining.any(|old| old.text() == new.text()))
    } else {
        false
    }
}

struct Merge<'a, 'u> {
    unknown: &'u BTreeSet<Position>,
    stored_text: &'u StoredText<'a>,
    may_delete: bool,
    /// The known contents of each unchanged part that has kept unknown fields, and one of those fields.
    kept: BTreeMap<&'a str, Position>,
}

impl<'a> Merge<'a, '_> {
    fn is_unknown(&self, field: &Json<'_>) -> bool {
        self.unknown.contains(&field.position())
    }

    fn unknown_within(&self, stored: &Json<'_>) -> Option<Position> {
        self.unknown.range(stored.span()).next().copied()
    }

    fn value(&mut self, stored: &Json<'a>, before: &Json<'a>, after: &Json<'a>) -> Merged {
        let Some(field) = self.unknown_within(stored) else {
            return Ok(self.stored_text.text_of(after));
        };
        let is_unchanged = before.text() == after.text();
        if is_unchanged {
            self.kept.insert(before.text(), field);
        }
        if stored.is_object() && before.is_object() && after.is_object() {
            match stored.parts().iter().find(|part| self.is_unknown(part)) {
                Some(own) if !is_unchanged && stored.depth() > 0 => Err(own.position()),
                _ => self.object(stored, before, after),
            }
        } else if after.is_array() && self.has_same_order(stored, before) {
            self.array(stored, before, after)
        } else if is_unchanged && stored.structure_without(self.unknown) == before.structure() {
            // The type writes the same known fields, at most in another order or spelling.
            self.kept.extend(before.parts().iter().map(|element| (element.text(), field)));
            Ok(stored.text().to_owned())
        } else if matches!(after.text(), "null" | "[]") && self.may_delete {
            Ok(after.text().to_owned())
        } else {
            Err(field)
        }
    }

    /// The type may have dropped known fields, or added defaults.
    fn has_same_order(&self, stored: &Json<'a>, before: &Json<'a>) -> bool {
        before.lines_up_with(stored, &|_| false)
            || stored.lines_up_with(before, &|field| self.is_unknown(field))
    }

    fn object(&mut self, stored: &Json<'a>, before: &Json<'a>, after: &Json<'a>) -> Merged {
        let unknown = self.own_unknown_fields(stored, before, after)?;
        // The order matters to ordered maps, and to enums whose tag must precede the content.
        let mut known: Vec<_> = after.parts().iter().collect();
        known.sort_by_key(|field| field.position());
        let mut fields = Vec::new();
        for new in known {
            match (stored.field(new.name()), before.field(new.name())) {
                (Some(stored), Some(old)) => {
                    fields.push(new.with_value(&self.value(stored, old, new)?));
                }
                // If the newer program has renamed this field and has an alias for it, it can't read both names.
                (None, Some(old))
                    if !unknown.is_empty() && old.text() == new.text() && new.is_empty() => {}
                _ => fields.push(new.with_value(new.text())),
            }
        }
        fields.extend(unknown);
        Ok(format!("{{{}}}", fields.join(",")))
    }

    /// The text of an object's unknown fields. Fails if a known field that contains others has disappeared.
    fn own_unknown_fields(
        &self,
        stored: &Json<'_>,
        before: &Json<'_>,
        after: &Json<'_>,
    ) -> Result<Vec<String>, Position> {
        let mut texts = Vec::new();
        for field in stored.parts() {
            let Some(unknown) = self.unknown_within(field) else { continue };
            let is_written = after.field(field.name()).is_some();
            if self.is_unknown(field) {
                if !is_written {
                    texts.push(field.with_value(field.text()));
                }
            } else if before.field(field.name()).is_none() || !(is_written || self.may_delete) {
                return Err(unknown);
            }
        }
        Ok(texts)
    }

    fn array(&mut self, stored: &Json<'a>, before: &Json<'a>, after: &Json<'a>) -> Merged {
        let [stored, before, after] = [stored, before, after].map(Json::parts);
        let mut elements: Vec<_> = after.iter().map(|new| self.stored_text.text_of(new)).collect();
        for equal in equal_elements(before, after) {
            let mut sources = equal.before.iter().map(|&index| &stored[index]);
            let Some(field) = sources.find_map(|source| self.unknown_within(source)) else {
                continue;
            };
            let is_deleted = equal.after.is_empty() && self.may_delete;
            if !(equal.are_paired() || is_deleted) {
                return Err(field);
            }
            for (from, to) in equal.before.into_iter().zip(equal.after) {
                elements[to] = self.value(&stored[from], &before[from], &after[to])?;
            }
        }
        Ok(format!("[{}]", elements.join(",")))
    }

    /// Fails if a kept struct occurs more often than before, because a clone would need its unknown fields too.
    fn check_copies(&self, before: &Json<'a>, after: &Json<'a>) -> Result<(), Position> {
        let before = self.count_kept(before);
        let mut after = self.count_kept(after).into_iter();
        match after.find(|(text, count)| before.get(text) < Some(count)) {
            Some((text, _)) => Err(self.kept[text]),
            None => Ok(()),
        }
    }

    fn count_kept(&self, whole: &Json<'a>) -> BTreeMap<&'a str, usize> {
        let mut counts = BTreeMap::new();
        let mut unvisited = vec![whole];
        while let Some(part) = unvisited.pop() {
            if self.kept.contains_key(part.text()) {
                *counts.entry(part.text()).or_default() += 1;
            }
            unvisited.extend(part.parts().iter().filter(|part| part.may_have_fields()));
        }
        counts
    }
}
