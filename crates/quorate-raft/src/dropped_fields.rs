//! Finds fields that a program would drop, by comparing two encodings of a state or command. The order of entries is
//! ignored, because hash maps have none.

use std::collections::BTreeMap;

use rmpv::Value;

use crate::encoded_state_machine::split_version;
use crate::unordered_hash::unordered_hash;

/// In a path, this stands for the keys of a map, which can have fields of their own.
const KEY: &str = "<key>";

/// The path of a field that has data in `stored` and is missing from `recoded`. Fields named in `exempt` are ignored.
#[must_use]
pub fn lost_field(stored: &[u8], recoded: &[u8], exempt: &[String]) -> Option<String> {
    // The trees below take several times the memory of a state, so they are the last resort.
    if stored == recoded || has_same_hash(stored, recoded) {
        return None;
    }
    let after = Field::of(&parse(recoded)?, &[]);
    Field::of(&parse(stored)?, exempt).lost_in(&after, false)
}

/// All values at one path. The items of a list share a path, and so do the values of a map whose keys are no strings.
#[derive(Default)]
struct Field {
    values: usize,
    with_data: usize,
    /// How many maps there are among the values, or in their lists.
    maps: usize,
    inner: BTreeMap<String, Self>,
}

impl Field {
    fn of(root: &Value, exempt: &[String]) -> Self {
        let mut field = Self::default();
        field.count_inner(root, exempt);
        field
    }

    fn count_inner(&mut self, value: &Value, exempt: &[String]) {
        for item in value.as_array().into_iter().flatten() {
            self.count_inner(item, exempt);
        }
        let Some(entries) = value.as_map() else { return };
        self.maps += 1;
        for (key, value) in entries {
            let name = key.as_str().unwrap_or("*").to_owned();
            if !exempt.contains(&name) {
                let field = self.inner.entry(name).or_default();
                field.values += 1;
                field.with_data += usize::from(!is_empty(value));
                field.count_inner(value, exempt);
                if key.is_map() || key.is_array() {
                    let keys = self.inner.entry(KEY.to_owned()).or_default();
                    keys.values += 1;
                    keys.count_inner(key, exempt);
                }
            }
        }
    }

    /// The path of an inner field that has lost data because it is missing from `after`, in all maps or in some of them.
    /// In keys that have merged, even an empty field counts, because `None` and `Some(0)` kept two entries apart.
    fn lost_in(&self, after: &Self, in_merged_keys: bool) -> Option<String> {
        let missing = Self::default();
        self.inner.iter().find_map(|(name, field)| {
            let kept = after.inner.get(name).unwrap_or(&missing);
            // If a conversion only leaves out whole items, the others still have the field.
            let is_rarer =
                after.maps.saturating_sub(kept.values) > self.maps.saturating_sub(field.values);
            let had_data = in_merged_keys || kept.with_data < field.with_data;
            if had_data && (kept.values == 0 || is_rarer) {
                return Some(name.clone());
            }
            let has_merged = name == KEY && (1..field.values).contains(&kept.values);
            field.lost_in(kept, in_merged_keys || has_merged).map(|path| format!("{name}.{path}"))
        })
    }
}

/// Whether two encodings hold the same data.
#[must_use]
pub fn is_same_data(one: &[u8], other: &[u8]) -> bool {
    one == other || parse(one).is_some_and(|one| Some(sorted(one)) == parse(other).map(sorted))
}

pub(crate) fn has_same_hash(one: &[u8], other: &[u8]) -> bool {
    let hash = |bytes| unordered_hash(split_version(bytes).1);
    hash(one).is_some_and(|one| Some(one) == hash(other))
}

fn parse(bytes: &[u8]) -> Option<Value> {
    rmpv::decode::read_value(&mut split_version(bytes).1).ok()
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Nil | Value::Boolean(false) => true,
        Value::Array(items) => items.is_empty(),
        Value::Map(entries) => entries.is_empty(),
        _ => value.as_f64() == Some(0.0) || value.as_slice().is_some_and(<[u8]>::is_empty),
    }
}

fn sorted(value: Value) -> String {
    let (kind, mut parts): (_, Vec<_>) = match value {
        Value::Array(items) => ("list", items.into_iter().map(sorted).collect()),
        Value::Map(entries) => {
            let entry = |(key, value)| format!("{}:{}", sorted(key), sorted(value));
            ("map", entries.into_iter().map(entry).collect())
        }
        other => return format!("{other:?}"),
    };
    parts.sort_unstable();
    format!("{kind}({})", parts.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map<const N: usize>(fields: [(&str, Value); N]) -> Value {
        Value::Map(fields.into_iter().map(|(name, value)| (name.into(), value)).collect())
    }

    fn bytes(value: &Value) -> Vec<u8> {
        let mut bytes = Vec::new();
        rmpv::encode::write_value(&mut bytes, value).unwrap();
        bytes
    }

    #[test]
    fn only_a_missing_field_with_data_is_lost() {
        let order = |line: Value| bytes(&map([("lines", Value::Array(vec![line]))]));
        let without = order(map([("sum", 5.into())]));
        let with = |tip: Value| order(map([("tip", tip), ("sum", 5.into())]));
        let lists = [Value::Array(Vec::new()), map([])];
        for empty in
            [Value::Nil, false.into(), 0.into(), 0.0.into(), "".into()].into_iter().chain(lists)
        {
            assert_eq!(lost_field(&with(empty), &without, &[]), None);
        }
        for data in [true.into(), (-7).into(), 0.5.into(), "x".into(), map([("a", 0.into())])] {
            let stored = with(data);
            assert_eq!(lost_field(&stored, &without, &[]).as_deref(), Some("lines.tip"));
            assert_eq!(lost_field(&stored, &without, &["tip".to_owned()]), None);
            assert_eq!(lost_field(&without, &stored, &[]), None);
        }
    }

    #[test]
    fn a_field_of_one_item_does_not_vouch_for_that_of_another() {
        let list = |items: &[Value]| bytes(&Value::Array(items.into()));
        let refund = map([("type", "refund".into()), ("reason", "broken".into())]);
        let old_refund = map([("type", "refund".into())]);
        for reason in ["late", ""] {
            let cancel = map([("type", "cancel".into()), ("reason", reason.into())]);
            let stored = list(&[cancel.clone(), refund.clone()]);
            let recoded = list(&[cancel.clone(), old_refund.clone()]);
            assert_eq!(lost_field(&stored, &recoded, &[]).as_deref(), Some("reason"));
            assert_eq!(lost_field(&stored, &list(&[cancel]), &[]), None, "an item was left out");
        }
    }

    #[test]
    fn the_hash_ignores_the_order_but_not_where_a_field_is() {
        let list = |items: [Value; 2]| bytes(&Value::Array(items.into()));
        let fields =
            || [("a", (-1).into()), ("b", 0.5.into()), ("c", vec![7].into()), ("d", Value::Nil)];
        let mut reversed = fields();
        reversed.reverse();
        let first = list([map(fields()), true.into()]);
        assert!(has_same_hash(&first, &list([true.into(), map(reversed)])));

        let outer = bytes(&map([("a", map([])), ("b", 1.into())]));
        assert!(!has_same_hash(&outer, &bytes(&map([("a", map([("b", 1.into())]))]))));
        assert!(!has_same_hash(&outer, &bytes(&map([("b", map([])), ("a", 1.into())]))));
    }

    #[test]
    fn the_order_of_fields_does_not_matter_but_their_values_do() {
        let first = bytes(&map([("a", 1.into()), ("b", Value::Nil)]));
        assert!(is_same_data(&first, &bytes(&map([("b", Value::Nil), ("a", 1.into())]))));
        assert!(!is_same_data(&first, &bytes(&map([("b", 0.into()), ("a", 1.into())]))));
    }
}
