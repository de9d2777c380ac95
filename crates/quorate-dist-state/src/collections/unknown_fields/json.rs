//! [`Json`]: a view of JSON text that is parsed on demand.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_kv::internal::Digest;
use serde_json::value::RawValue;

/// A value, or one of its fields or elements.
pub(super) struct Json<'a> {
    text: &'a str,
    /// Empty unless this is a field.
    name: String,
    position: Position,
    depth: usize,
    parts: OnceCell<Vec<Self>>,
}

/// The offset at which a part begins in the text of the whole value. It identifies that part.
pub(super) type Position = usize;

/// How often each path of field names occurs, by its hash. Array indexes are left out, so the order of a set doesn't matter.
pub(super) type Outline = BTreeMap<u64, usize>;

impl<'a> Json<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self {
            text: text.trim(),
            name: String::new(),
            position: 0,
            depth: 0,
            parts: OnceCell::new(),
        }
    }

    pub(super) const fn text(&self) -> &'a str {
        self.text
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) const fn position(&self) -> Position {
        self.position
    }

    pub(super) const fn span(&self) -> Range<Position> {
        self.position..self.position + self.text.len()
    }

    pub(super) const fn depth(&self) -> usize {
        self.depth
    }

    pub(super) fn is_object(&self) -> bool {
        self.text.starts_with('{')
    }

    pub(super) fn is_array(&self) -> bool {
        self.text.starts_with('[')
    }

    /// Whether there may be an object at any depth. This needs no parsing.
    pub(super) fn may_have_fields(&self) -> bool {
        self.is_object() || (self.is_array() && self.text.contains('{'))
    }

    /// Whether this is the JSON of a typical default.
    pub(super) fn is_empty(&self) -> bool {
        ["null", "false", "0", "0.0", r#""""#, "[]", "{}"].contains(&self.text)
    }

    /// The elements of an array, or the fields of an object sorted by name.
    pub(super) fn parts(&self) -> &[Self] {
        self.parts.get_or_init(|| self.parse().unwrap_or_default())
    }

    fn parse(&self) -> Option<Vec<Self>> {
        let part = |name, raw: &'a RawValue| Self {
            text: raw.get(),
            name,
            position: self.position + (raw.get().as_ptr().addr() - self.text.as_ptr().addr()),
            depth: self.depth + 1,
            parts: OnceCell::new(),
        };
        if self.depth == DEPTH_MAX {
            None
        } else if self.is_object() {
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(self.text).ok()?;
            Some(fields.into_iter().map(|(name, raw)| part(name, raw)).collect())
        } else if self.is_array() {
            let elements: Vec<&RawValue> = serde_json::from_str(self.text).ok()?;
            Some(elements.into_iter().map(|raw| part(String::new(), raw)).collect())
        } else {
            None
        }
    }

    pub(super) fn field(&self, name: &str) -> Option<&Self> {
        let index = self.parts().binary_search_by(|part| part.name().cmp(name)).ok()?;
        Some(&self.parts()[index])
    }

    /// The text of this field with another `value`.
    pub(super) fn with_value(&self, value: &str) -> String {
        format!("{}:{value}", serde_json::Value::from(self.name()))
    }

    /// The path of the part at `position`, such as `cart[0].coupon`.
    pub(super) fn path_to(&self, position: Position) -> String {
        let mut path = String::new();
        let mut parent = self;
        while let Some(index) = parent.parts().iter().position(|it| it.span().contains(&position)) {
            let part = &parent.parts()[index];
            path +=
                &if parent.is_array() { format!("[{index}]") } else { format!(".{}", part.name) };
            parent = part;
        }
        path.strip_prefix('.').unwrap_or(&path).to_owned()
    }

    /// The name of the field at `position`.
    pub(super) fn name_at(&self, position: Position) -> &str {
        let inner = self.parts().iter().find(|part| part.span().contains(&position));
        inner.map_or(&self.name, |part| part.name_at(position))
    }

    /// A text that is equal for values that differ only in their order, which a hash set or map doesn't keep.
    pub(super) fn contents(&self) -> String {
        if self.parts().is_empty() {
            return self.text.to_owned();
        }
        let mut parts: Vec<_> =
            self.parts().iter().map(|part| part.with_value(&part.contents())).collect();
        parts.sort_unstable();
        format!("({})", parts.join(","))
    }

    /// A hash of the field names and their nesting. Values and order don't count, because a type may write the time
    /// or a hash set.
    pub(super) fn structure(&self) -> u64 {
        self.structure_without(&BTreeSet::new())
    }

    pub(super) fn structure_without(&self, fields: &BTreeSet<Position>) -> u64 {
        if !self.may_have_fields() {
            return 0;
        }
        let hash = |part: &Self| {
            Digest::new("part")
                .bytes(part.name.as_bytes())
                .word(part.structure_without(fields))
                .finish()
        };
        let parts = self.parts().iter().filter(|part| !fields.contains(&part.position));
        parts.map(hash).fold(0, u64::wrapping_add)
    }

    pub(super) fn outline(&self) -> Outline {
        let mut outline = Outline::new();
        self.add_to_outline(0, &mut outline);
        outline
    }

    pub(super) fn add_to_outline(&self, path: u64, outline: &mut Outline) {
        if !self.may_have_fields() {
            return;
        }
        for part in self.parts() {
            let path = part.path_below(path);
            *outline.entry(path).or_default() += 1;
            part.add_to_outline(path, outline);
        }
    }

    /// The key of this part in an outline. Empty values are counted apart, because types often skip or add those.
    pub(super) fn path_below(&self, parent: u64) -> u64 {
        let path = Digest::new("path").word(parent).bytes(self.name.as_bytes());
        path.word(self.is_empty().into()).finish()
    }

    /// Whether this array has the elements of `other` in the same order. Decoding keeps that, except for a set.
    pub(super) fn lines_up_with(&self, other: &Self, is_exempt: &impl Fn(&Self) -> bool) -> bool {
        self.is_array()
            && other.is_array()
            && (self.has_elements_of(other, is_exempt) || self.shares_unique_field_with(other))
    }

    fn has_elements_of(&self, other: &Self, is_exempt: &impl Fn(&Self) -> bool) -> bool {
        let mut pairs = self.parts().iter().zip(other.parts());
        self.parts().len() == other.parts().len()
            && pairs.all(|(own, other)| own.is_contained_in(other, is_exempt))
    }

    /// Whether some field tells all elements apart, and has the same values in the same order in `other`.
    fn shares_unique_field_with(&self, other: &Self) -> bool {
        let Some(first) = self.parts().first().filter(|first| first.is_object()) else {
            return false;
        };
        if self.parts().len() != other.parts().len() {
            return false;
        }
        first.parts().iter().any(|field| {
            let mut seen = BTreeSet::new();
            self.parts().iter().zip(other.parts()).all(|(own, other)| {
                let [own, other] = [own, other].map(|it| it.field(&field.name).map(Self::text));
                own == other && seen.insert(own)
            })
        })
    }

    /// Whether `other` has the same data, apart from exempt fields of this value and additional fields of its own.
    fn is_contained_in(&self, other: &Self, is_exempt: &impl Fn(&Self) -> bool) -> bool {
        if self.text == other.text {
            true
        } else if self.is_object() && other.is_object() {
            self.parts().iter().filter(|own| !is_exempt(own)).all(|own| {
                other.field(&own.name).is_some_and(|other| own.is_contained_in(other, is_exempt))
            })
        } else if self.is_array() && other.is_array() {
            self.has_elements_of(other, is_exempt)
                || self.sorted_elements() == other.sorted_elements()
        } else {
            is_same_scalar(self.text, other.text)
        }
    }

    fn sorted_elements(&self) -> Vec<&str> {
        let mut texts: Vec<_> = self.parts().iter().map(Self::text).collect();
        texts.sort_unstable();
        texts
    }
}

/// The indexes at which equal elements occur in an array, before and after a change.
#[derive(Default)]
pub(super) struct EqualElements {
    pub(super) before: Vec<usize>,
    pub(super) after: Vec<usize>,
}

impl EqualElements {
    /// Whether it is certain which element has become which: there is only one, or none has moved.
    pub(super) fn are_paired(&self) -> bool {
        (self.before.len() == 1 && self.after.len() == 1) || self.before == self.after
    }
}

/// Groups the elements of an array by their text.
pub(super) fn equal_elements(before: &[Json<'_>], after: &[Json<'_>]) -> Vec<EqualElements> {
    let mut by_text: BTreeMap<&str, EqualElements> = BTreeMap::new();
    for (index, element) in before.iter().enumerate() {
        by_text.entry(element.text()).or_default().before.push(index);
    }
    for (index, element) in after.iter().enumerate() {
        by_text.entry(element.text()).or_default().after.push(index);
    }
    by_text.into_values().collect()
}

/// Other languages escape other characters, and may write a float without its fraction.
fn is_same_scalar(one: &str, other: &str) -> bool {
    if one.starts_with('"') {
        let text = |json| serde_json::from_str::<String>(json).ok();
        return text(one) == text(other);
    }
    one.trim_end_matches(".0") == other.trim_end_matches(".0")
}

/// `serde_json` decodes no struct below this depth. The limit bounds the recursion over raw or ignored values.
const DEPTH_MAX: usize = 128;
