//! Infers where the unknown fields of an updated value belong, as 0.1.1 did. Collections that aren't strict fall back to
//! this where the exact rule can't decide, because programs rely on its results. No inference can always be right, so
//! don't extend it.
//!
//! Three versions of a value are compared: as it is stored, as the type encodes it before the change, and after it. A
//! field that only the first one has is unknown. Everything is copied as text, so that numbers keep their precision.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::Index;

use super::array_elements::{Tags, elements, fields, members, origins, stored_elements};
use crate::running::collection::unknown_fields::Versions;

/// The changed value, with the stored fields that `T` ignores. `None` if there are none.
pub(crate) fn with_inferred_fields<T: Serialize + DeserializeOwned>(
    versions: Versions<'_>,
) -> Option<String> {
    if versions.stored == versions.before || differ_only_in_order(versions.stored, versions.before)
    {
        return None;
    }
    let mut candidates = BTreeSet::new();
    let tags = Tags::of::<T>(versions.after);
    let mut all = Merge::new(&tags, |field| {
        candidates.insert(field.clone());
        Treatment::Drop
    });
    all.value(versions, 0);
    if candidates.is_empty() {
        return None;
    }
    let trials = Trials {
        versions,
        tags: &tags,
        read: read::<T>,
        expected: read::<T>(versions.after)?,
        rereads: OnceCell::new(),
    };
    let unknown = trials.ignored_among(Vec::from_iter(candidates));
    (!unknown.is_empty()).then(|| trials.merged(&unknown, Treatment::Keep))
}

fn differ_only_in_order(one: &str, other: &str) -> bool {
    one.len() == other.len() && normalised(one.as_bytes()) == normalised(other.as_bytes())
}

/// A stored field that the type doesn't write, in all structs that look alike.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Field {
    depth: usize,
    name: String,
    /// The known fields beside it, which tell the structs at one depth apart.
    siblings: Vec<String>,
}

/// What a merge does with such a field.
#[derive(Clone, Copy)]
enum Treatment {
    Drop,
    Keep,
    /// Writes it twice, with values of different types. Serde rejects a duplicate of any field that a struct reads, and a
    /// map that reads it as a key rejects one of the values, or takes the last.
    Probe,
}

/// Finds out which fields a type ignores. It may also read a field that it doesn't write, through `alias` or
/// `skip_serializing`, or as another spelling of a key.
struct Trials<'a> {
    versions: Versions<'a>,
    tags: &'a Tags<'a>,
    read: fn(&str) -> Option<Value>,
    /// What the type reads from the changed value alone.
    expected: Value,
    /// The other results of reading it again, for a type that writes the time or the order of a hash set into a value.
    rereads: OnceCell<Vec<Value>>,
}

impl Trials<'_> {
    /// Each trial decodes the whole value, so this tries groups of the sorted `fields` before single ones.
    fn ignored_among(&self, fields: Vec<Field>) -> Vec<Field> {
        if self.are_ignored(&fields) {
            return fields;
        }
        let mut ignored = Vec::new();
        for namesakes in
            fields.chunk_by(|one, other| one.depth == other.depth && one.name == other.name)
        {
            if self.are_ignored(namesakes) {
                ignored.extend_from_slice(namesakes);
            } else if (2..=SHAPES_MAX).contains(&namesakes.len()) {
                let singles = namesakes.chunks(1).filter(|single| self.are_ignored(single));
                ignored.extend(singles.flatten().cloned());
            }
        }
        ignored
    }

    /// Untagged enums and flattened options swallow the error of a probe, so this also tries the text to be stored.
    fn are_ignored(&self, fields: &[Field]) -> bool {
        [Treatment::Probe, Treatment::Keep].into_iter().all(|treatment| {
            (self.read)(&self.merged(fields, treatment))
                .is_some_and(|found| self.is_expected(&found))
        })
    }

    fn is_expected(&self, found: &Value) -> bool {
        if *found == self.expected {
            return true;
        }
        let rereads = self.rereads.get_or_init(|| {
            let all = (0..REREADS).filter_map(|_| (self.read)(self.versions.after));
            all.filter(|reread| *reread != self.expected).collect()
        });
        differs_only_by_chance(found, &self.expected, &Vec::from_iter(rereads))
    }

    /// The changed value, with `treatment` for the sorted `fields`.
    fn merged(&self, fields: &[Field], treatment: Treatment) -> String {
        let treat =
            |field: &Field| fields.binary_search(field).map_or(Treatment::Drop, |_| treatment);
        Merge::new(self.tags, treat).value(self.versions, 0)
    }
}

/// A name that the type reads beside more different siblings than this belongs to one struct with optional fields.
const SHAPES_MAX: usize = 16;

/// An object with more known and more unknown fields than this is probably a map, so they are tried together.
const NAMES_MAX: usize = 32;

/// The same holds for an object with more unknown fields than this, however few the type knows.
const FIELDS_MAX: usize = 256;

/// A part that has two encodings, such as a hash set of two words, is missed once in 65,536 updates.
const REREADS: usize = 16;

/// Whether `found` differs from `expected` only in parts in which one of the `rereads` does, too.
fn differs_only_by_chance(found: &Value, expected: &Value, rereads: &[&Value]) -> bool {
    let in_part = |at: &dyn Index| {
        let parts: Vec<&Value> = rereads.iter().map(|reread| &reread[at]).collect();
        differs_only_by_chance(&found[at], &expected[at], &parts)
    };
    match (found, expected) {
        (Value::Object(found), Value::Object(expected)) => {
            found.keys().eq(expected.keys()) && expected.keys().all(|name| in_part(name))
        }
        (Value::Array(found), Value::Array(expected)) => {
            found.len() == expected.len() && (0..expected.len()).all(|at| in_part(&at))
        }
        _ => found == expected || rereads.iter().any(|reread| *reread != expected),
    }
}

/// What `T` makes of `text`.
fn read<T: Serialize + DeserializeOwned>(text: &str) -> Option<Value> {
    normalised(&serde_json::to_vec(&serde_json::from_str::<T>(text).ok()?).ok()?)
}

fn normalised(json: &[u8]) -> Option<Value> {
    let mut value = serde_json::from_slice(json).ok()?;
    normalise(&mut value);
    Some(value)
}

/// Sorts all arrays and objects, because a hash set has another order each time that it is decoded.
fn normalise(value: &mut Value) {
    match value {
        Value::Array(elements) => {
            for element in elements.iter_mut() {
                normalise(element);
            }
            elements.sort_by_cached_key(Value::to_string);
        }
        Value::Object(fields) => {
            for field in fields.values_mut() {
                normalise(field);
            }
            fields.sort_keys();
        }
        _ => {}
    }
}

/// One pass over the three versions.
struct Merge<'a, F> {
    tags: &'a Tags<'a>,
    treat: F,
}

impl<'a, F: FnMut(&Field) -> Treatment> Merge<'a, F> {
    const fn new(tags: &'a Tags<'a>, treat: F) -> Self {
        Self { tags, treat }
    }

    fn value(&mut self, versions: Versions<'_>, depth: usize) -> String {
        if versions.stored == versions.before {
            return versions.after.to_owned();
        }
        self.object(versions, depth)
            .or_else(|| self.array(versions, depth))
            .unwrap_or_else(|| versions.after.to_owned())
    }

    fn object(&mut self, versions: Versions<'_>, depth: usize) -> Option<String> {
        let stored = fields(versions.stored)?;
        let before = fields(versions.before)?;
        let after = fields(versions.after)?;
        let mut unknown = self.unknown(&stored, &before, &after, depth);
        let mut merged = Vec::new();
        // The order matters to ordered maps, and to enums whose tag must precede the content.
        for (name, after) in &members(versions.after) {
            let after = *after;
            match (stored.get(name), before.get(name)) {
                (Some(stored), Some(before)) => {
                    let value = self.value(Versions { stored, before, after }, depth + 1);
                    merged.push(field(name, &value));
                }
                // If the newer program has renamed this field and has an alias for it, it can't read both names.
                (None, Some(&before))
                    if !unknown.is_empty() && before == after && is_empty(after) => {}
                _ => merged.push(field(name, after)),
            }
        }
        merged.append(&mut unknown);
        Some(format!("{{{}}}", merged.join(",")))
    }

    /// The fields that only `stored` has, as the result gets them.
    fn unknown(
        &mut self,
        stored: &Object<'_>,
        before: &Object<'_>,
        after: &Object<'_>,
        depth: usize,
    ) -> Vec<String> {
        let is_known = |name: &str| before.contains_key(name) || after.contains_key(name);
        let unknown: Vec<_> = stored.iter().filter(|(name, _)| !is_known(name)).collect();
        let is_map = unknown.len() > FIELDS_MAX || unknown.len().min(before.len()) > NAMES_MAX;
        let mut texts = Vec::new();
        for (name, value) in unknown {
            let identity = if is_map {
                Field { depth, ..Field::default() }
            } else {
                Field { depth, name: name.clone(), siblings: before.keys().cloned().collect() }
            };
            match (self.treat)(&identity) {
                Treatment::Drop => {}
                Treatment::Keep => texts.push(field(name, value)),
                Treatment::Probe => texts.extend([field(name, "true"), field(name, r#""?""#)]),
            }
        }
        texts
    }

    fn array(&mut self, versions: Versions<'_>, depth: usize) -> Option<String> {
        let before = elements(versions.before)?;
        let after = elements(versions.after)?;
        let stored = stored_elements(&elements(versions.stored)?, &before);
        let origins = origins(&before, &after, self.tags, depth);
        let mut merged = Vec::new();
        for (after, origin) in after.into_iter().zip(origins) {
            merged.push(match origin {
                Some(at) => self
                    .value(Versions { stored: stored[at], before: before[at], after }, depth + 1),
                None => after.to_owned(),
            });
        }
        Some(format!("[{}]", merged.join(",")))
    }
}

type Object<'a> = BTreeMap<String, &'a str>;

fn field(name: &str, value: &str) -> String {
    format!("{}:{value}", Value::from(name))
}

/// Whether this is the JSON of a typical default.
fn is_empty(json: &str) -> bool {
    ["null", "false", "0", "0.0", r#""""#, "[]", "{}"].contains(&json)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use serde::Deserialize;
    use serde_json::json;

    use super::*;
    use crate::running::collection::unknown_fields::with_unknown_fields;

    /// What an update stores without `strict`.
    fn updated<T: Serialize + DeserializeOwned>(
        stored: &str,
        change: impl FnOnce(&mut T),
    ) -> String {
        let mut value: T = serde_json::from_str(stored).unwrap();
        let before = serde_json::to_string(&value).unwrap();
        change(&mut value);
        let after = serde_json::to_string(&value).unwrap();
        let versions = Versions { stored, before: &before, after: &after };
        with_unknown_fields::<T>(versions)
            .unwrap_or_else(|_| with_inferred_fields::<T>(versions))
            .unwrap_or(after)
    }

    #[derive(Serialize, Deserialize)]
    struct Item {
        n: u32,
    }

    #[test]
    fn unknown_fields_keep_their_text_at_any_depth() {
        let stored =
            r#"{"a":{"id":340282366920938463463374607431768211455,"n":1},"b":{"n":2,"x":1}}"#;
        let change: fn(&mut BTreeMap<String, Item>) = |items| {
            items.get_mut("a").unwrap().n = 7;
            items.remove("b");
        };
        let expected = r#"{"a":{"n":7,"id":340282366920938463463374607431768211455}}"#;
        assert_eq!(updated(stored, change), expected);
    }

    #[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
    struct Player {
        name: char,
        goals: u32,
    }

    const PLAYERS: &str =
        r#"[{"name":"z","goals":1,"admin":true},{"name":"a","goals":1,"admin":false}]"#;

    /// The name, the goals and the unknown field of each player.
    fn players(json: &str) -> String {
        let players: Vec<Value> = serde_json::from_str(json).unwrap();
        let text =
            |it: &Value| format!("{}{} {}", it["name"].as_str().unwrap(), it["goals"], it["admin"]);
        players.iter().map(text).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn the_fields_of_an_element_stay_with_it_and_never_go_to_another() {
        let check = |change: fn(&mut Vec<Player>), expected: &str| {
            assert_eq!(players(&updated(PLAYERS, change)), expected);
        };
        check(|all| all[1].goals = 3, "z1 true, a3 false");
        check(|all| all.reverse(), "a1 false, z1 true");
        check(|all| all.retain(|player| player.name == 'a'), "a1 false");
        check(|all| all[0] = Player { name: 'g', goals: 1 }, "g1 null, a1 false");
        let score_and_sort: fn(&mut Vec<Player>) = |all| {
            all[0].goals = 2;
            all[1].goals = 3;
            all.push(Player { name: 'g', goals: 0 });
            all.sort();
        };
        check(score_and_sort, "a3 false, g0 null, z2 true");
        assert_eq!(players(&updated::<BTreeSet<Player>>(PLAYERS, |_| {})), "z1 true, a1 false");
    }

    #[test]
    fn elements_with_the_same_first_field_do_not_get_the_fields_of_each_other() {
        let check = |second_goals: u32, change: fn(&mut Vec<Player>), expected: &str| {
            let stored = format!(
                r#"[{{"name":"a","goals":1,"admin":true}},{{"name":"a","goals":{second_goals},"admin":false}}]"#
            );
            assert_eq!(players(&updated(&stored, change)), expected);
        };
        check(1, |all| all[0].goals = 5, "a5 null, a1 null");
        check(1, |all| *all = all.split_off(1), "a1 null");
        let replace_oldest: fn(&mut Vec<Player>) = |all| {
            all.remove(0);
            all.push(Player { name: 'a', goals: 7 });
        };
        check(2, replace_oldest, "a2 false, a7 null");

        check(1, |all| all.push(Player { name: 'a', goals: 5 }), "a1 true, a1 false, a5 null");
        check(2, |all| all[0].goals = 5, "a5 true, a2 false");
        check(2, |all| *all = all.split_off(1), "a2 false");
    }

    #[test]
    fn the_tag_of_an_enum_does_not_identify_an_element() {
        #[derive(Serialize, Deserialize)]
        #[serde(tag = "type")]
        enum Member {
            User { id: u32, logins: u32 },
        }
        let stored = r#"[{"type":"User","id":1,"logins":0,"admin":true},{"type":"User","id":2,"logins":0,"admin":false}]"#;
        let admins = |change: fn(&mut Vec<Member>)| -> Vec<Value> {
            let all: Vec<Value> = serde_json::from_str(&updated(stored, change)).unwrap();
            all.iter().map(|member| member["admin"].clone()).collect()
        };
        let replace: fn(&mut Vec<Member>) = |all| all[0] = Member::User { id: 3, logins: 0 };
        assert_eq!(admins(replace), [Value::Null, false.into()]);
        let log_in: fn(&mut Vec<Member>) = |all| {
            for Member::User { logins, .. } in all {
                *logins += 1;
            }
        };
        assert_eq!(admins(log_in), [true, false]);

        #[derive(Serialize, Deserialize)]
        #[serde(tag = "t", content = "c")]
        enum Wrapped {
            User { id: u32 },
        }
        let stored = r#"[{"t":"User","c":{"id":1,"admin":true}}]"#;
        let replace: fn(&mut Vec<Wrapped>) = |all| all[0] = Wrapped::User { id: 2 };
        assert_eq!(updated(stored, replace), r#"[{"t":"User","c":{"id":2}}]"#);
    }

    #[test]
    fn a_tag_stays_in_front_of_content_that_serde_cannot_buffer() {
        #[derive(Serialize, Deserialize)]
        #[serde(tag = "type", content = "data")]
        enum Cart {
            Open { visits: u32, counts: BTreeMap<u32, u32> },
        }
        let stored = r#"{"type":"Open","data":{"visits":1,"counts":{"7":2},"coupon":"x"}}"#;
        let visit: fn(&mut Cart) = |Cart::Open { visits, .. }| *visits = 5;
        let expected = r#"{"type":"Open","data":{"visits":5,"counts":{"7":2},"coupon":"x"}}"#;
        assert_eq!(updated(stored, visit), expected);
    }

    #[test]
    fn a_field_that_holds_an_enum_can_identify_an_element() {
        #[derive(Serialize, Deserialize)]
        enum Currency {
            Euro,
        }
        #[derive(Serialize, Deserialize)]
        struct Balance {
            currency: Currency,
            sum: u32,
        }
        let stored = r#"[{"currency":"Euro","sum":1,"limit":9}]"#;
        let pay: fn(&mut Vec<Balance>) = |all| all[0].sum = 2;
        assert_eq!(updated(stored, pay), r#"[{"currency":"Euro","sum":2,"limit":9}]"#);
    }

    #[test]
    fn an_enum_in_front_of_one_struct_is_not_a_tag() {
        #[derive(Serialize, Deserialize)]
        enum Currency {
            Euro,
        }
        #[derive(Serialize, Deserialize)]
        struct Balance {
            currency: Currency,
            sum: Item,
        }
        let stored = r#"[{"currency":"Euro","sum":{"n":1},"limit":9}]"#;
        let pay: fn(&mut Vec<Balance>) = |all| all[0].sum.n = 2;
        assert_eq!(updated(stored, pay), r#"[{"currency":"Euro","sum":{"n":2},"limit":9}]"#);
    }

    #[test]
    fn a_field_of_another_array_does_not_hide_a_tag_of_the_same_name() {
        #[derive(Serialize, Deserialize)]
        #[serde(tag = "name")]
        enum Member {
            User { id: u32 },
        }
        #[derive(Serialize, Deserialize)]
        struct Club {
            a: Vec<Player>,
            b: Vec<Member>,
        }
        let stored =
            r#"{"a":[{"name":"z","goals":1,"x":1}],"b":[{"name":"User","id":1,"admin":true}]}"#;
        let change: fn(&mut Club) = |club| {
            club.a[0].goals = 2;
            club.b[0] = Member::User { id: 2 };
        };
        let expected = r#"{"a":[{"name":"z","goals":2,"x":1}],"b":[{"name":"User","id":2}]}"#;
        assert_eq!(updated(stored, change), expected);
    }

    #[test]
    fn an_id_inside_an_untagged_enum_is_not_a_tag() {
        #[derive(Serialize, Deserialize)]
        #[serde(untagged)]
        enum Team {
            Many(Vec<Player>),
        }
        let score: fn(&mut Team) = |Team::Many(all)| all[0].goals = 2;
        assert_eq!(players(&updated(PLAYERS, score)), "z2 true, a1 false");
    }

    type Hosts = BTreeMap<std::net::Ipv6Addr, Vec<u32>>;

    #[test]
    fn another_spelling_of_a_map_key_is_not_an_unknown_field() {
        let reverse: fn(&mut Hosts) = |hosts| hosts.values_mut().next().unwrap().reverse();
        assert_eq!(updated(r#"{"FD00::1":[1,2]}"#, reverse), r#"{"fd00::1":[2,1]}"#);
    }

    /// How often an update decodes `stored`.
    fn decodings<T: Serialize + DeserializeOwned>(stored: &Value, change: fn(&mut T)) -> u32 {
        thread_local!(static COUNT: Cell<u32> = const { Cell::new(0) });
        #[derive(Serialize)]
        struct Counted<T>(T);
        impl<'de, T: Deserialize<'de>> Deserialize<'de> for Counted<T> {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                COUNT.set(COUNT.get() + 1);
                T::deserialize(from).map(Self)
            }
        }
        updated::<Counted<T>>(&stored.to_string(), |value| change(&mut value.0));
        COUNT.take()
    }

    #[test]
    fn the_number_of_trials_does_not_grow_with_the_data() {
        #[derive(Serialize, Deserialize)]
        struct Row {
            id: String,
            #[serde(skip_serializing_if = "Option::is_none")]
            note: Option<u32>,
            #[serde(flatten)]
            columns: BTreeMap<String, u32>,
        }
        let rows =
            (0..200).map(|n| json!({"id": "a", "note": null, format!("column{n}"): n})).collect();
        assert!(decodings::<Vec<Row>>(&rows, |_| {}) < 10);
        let rename: fn(&mut Vec<Row>) = |rows| {
            for row in rows {
                row.id.push('b');
            }
        };
        assert!(decodings(&rows, rename) < 100);
        let hosts = (1..100).map(|n| (format!("FD00::{n}"), json!([n])));
        assert!(decodings::<Hosts>(&hosts.collect(), |_| {}) < 10);
    }

    #[test]
    fn an_element_keeps_its_fields_although_its_type_rewrites_a_known_one() {
        #[derive(Serialize, Deserialize)]
        struct Host {
            id: u32,
            address: std::net::Ipv6Addr,
        }
        let stored = r#"[{"id":1,"address":"0::1","rack":7},{"id":2,"address":"0::2","rack":8}]"#;
        let reversed = r#"[{"id":2,"address":"::2","rack":8},{"id":1,"address":"::1","rack":7}]"#;
        assert_eq!(updated::<Vec<Host>>(stored, |_| {}), stored);
        assert_eq!(updated::<Vec<Host>>(stored, |all| all.reverse()), reversed);
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Device {
        Host { id: u32, ip: std::net::Ipv6Addr },
    }

    #[test]
    fn a_tagged_element_keeps_its_fields_although_its_type_rewrites_a_known_one() {
        let stored = r#"[{"type":"Host","id":1,"ip":"0::1","x":7},{"type":"Host","id":2,"ip":"0::1","x":8}]"#;
        assert_eq!(updated::<Vec<Device>>(stored, |_| {}), stored);
        let second = r#"[{"type":"Host","id":2,"ip":"::1","x":8}]"#;
        assert_eq!(updated::<Vec<Device>>(stored, |all| *all = all.split_off(1)), second);
    }

    #[test]
    fn a_tag_is_told_from_an_id_below_a_type_that_swallows_errors() {
        #[derive(Serialize, Deserialize)]
        struct Lists {
            devices: Vec<Device>,
            players: Vec<Player>,
        }
        #[derive(Serialize, Deserialize)]
        #[serde(untagged)]
        enum Untagged {
            Only(Lists),
        }
        #[derive(Serialize, Deserialize)]
        struct Flattened {
            #[serde(flatten)]
            lists: Option<Lists>,
        }
        fn change(lists: &mut Lists) {
            lists.devices[0] = Device::Host { id: 2, ip: std::net::Ipv6Addr::LOCALHOST };
            lists.players[0].goals = 2;
        }
        let stored = r#"{"devices":[{"type":"Host","id":1,"ip":"::1","x":7}],"players":[{"name":"a","goals":1,"x":8}]}"#;
        let expected = r#"{"devices":[{"type":"Host","id":2,"ip":"::1"}],"players":[{"name":"a","goals":2,"x":8}]}"#;
        assert_eq!(updated::<Untagged>(stored, |Untagged::Only(lists)| change(lists)), expected);
        assert_eq!(updated::<Flattened>(stored, |it| change(it.lists.as_mut().unwrap())), expected);
    }

    #[test]
    fn an_id_that_takes_only_some_last_digits_is_no_tag() {
        #[derive(Serialize, Deserialize)]
        struct Host {
            ip: std::net::Ipv4Addr,
            load: u32,
        }
        #[derive(Serialize, Deserialize)]
        #[serde(untagged)]
        enum Untagged {
            Only(Vec<Host>),
        }
        let stored = r#"[{"ip":"127.0.0.254","load":1,"x":7}]"#;
        let expected = r#"[{"ip":"127.0.0.254","load":2,"x":7}]"#;
        assert_eq!(updated::<Untagged>(stored, |Untagged::Only(all)| all[0].load = 2), expected);
    }

    #[test]
    #[expect(clippy::disallowed_types, reason = "users have such types")]
    fn the_order_of_a_hash_set_does_not_matter() {
        #[derive(Serialize, Deserialize)]
        struct User {
            roles: std::collections::HashSet<u32>,
        }
        let stored = r#"{"roles":[1,2,3,4,5,6,7,8,9,10,11,12],"mfa":true}"#;
        assert!(updated::<User>(stored, |_| {}).ends_with(r#"],"mfa":true}"#));
    }

    #[test]
    fn a_part_whose_encoding_varies_neither_hides_an_unknown_field_nor_keeps_a_removed_key() {
        fn next_tick() -> u32 {
            thread_local!(static TICK: Cell<u32> = const { Cell::new(0) });
            TICK.replace(TICK.get() + 1)
        }
        #[derive(Serialize, Deserialize)]
        struct Stamped {
            id: u32,
            #[serde(skip_deserializing, default = "next_tick")]
            at: u32,
            hosts: BTreeMap<std::net::Ipv6Addr, Value>,
        }
        let stored = r#"[{"id":1,"at":9,"hosts":{"0::1":1},"new":7}]"#;
        let expected = r#"[{"id":1,"at":0,"hosts":{},"new":7}]"#;
        assert_eq!(updated::<Vec<Stamped>>(stored, |all| all[0].hosts.clear()), expected);
    }

    #[test]
    fn a_narrow_type_keeps_the_fields_of_a_wide_object() {
        #[derive(Serialize, Deserialize)]
        struct Stock {
            #[serde(alias = "count")]
            left: u32,
        }
        let others = Vec::from_iter((10..99).map(|n| format!(r#""x{n}":{n}"#))).join(",");
        let stored = format!(r#"{{"count":1,{others}}}"#);
        assert_eq!(updated::<Stock>(&stored, |_| {}), format!(r#"{{"left":1,{others}}}"#));
    }

    #[test]
    fn an_unknown_field_with_half_an_emoji_is_kept_in_an_array() {
        let stored = r#"[{"n":1,"x":5},{"n":2,"x":"\ud83d"}]"#;
        assert_eq!(updated::<Vec<Item>>(stored, |_| {}), stored);
    }

    #[test]
    fn a_renamed_field_does_not_get_its_old_name_as_well() {
        #[derive(Serialize, Deserialize)]
        struct User {
            logins: u32,
            mail: Option<String>,
        }
        let stored = r#"{"logins":1,"email":"a"}"#;
        assert_eq!(updated::<User>(stored, |user| user.logins = 2), r#"{"logins":2,"email":"a"}"#);
    }

    #[test]
    fn a_known_field_does_not_hide_an_unknown_one_of_the_same_name() {
        #[derive(Serialize, Deserialize)]
        struct Order {
            #[serde(skip_serializing_if = "Option::is_none")]
            note: Option<String>,
            line: Item,
        }
        let stored = r#"{"note":null,"line":{"n":1,"note":"x"}}"#;
        assert_eq!(updated::<Order>(stored, |_| {}), r#"{"line":{"n":1,"note":"x"}}"#);
    }

    #[test]
    fn a_known_field_does_not_hide_an_unknown_one_in_another_struct_at_its_depth() {
        #[derive(Serialize, Deserialize)]
        struct Sender {
            #[serde(alias = "note")]
            text: String,
        }
        #[derive(Serialize, Deserialize)]
        struct Order {
            a: Sender,
            b: Item,
        }
        let stored = r#"{"a":{"note":"a"},"b":{"n":1,"note":"x"}}"#;
        let expected = r#"{"a":{"text":"a"},"b":{"n":1,"note":"x"}}"#;
        assert_eq!(updated::<Order>(stored, |_| {}), expected);
    }

    #[test]
    fn a_field_that_the_type_reads_but_does_not_write_is_not_kept() {
        #[derive(Serialize, Deserialize)]
        struct Account {
            #[serde(alias = "money")]
            cents: u32,
            #[serde(default, skip_serializing)]
            old_bonus: u32,
            #[serde(default, skip_serializing_if = "Option::is_none")]
            note: Option<String>,
        }
        let stored = r#"{"money":5,"old_bonus":2,"note":"x","new":true}"#;
        let migrate: fn(&mut Account) = |account| {
            account.cents += account.old_bonus;
            account.note = None;
        };
        assert_eq!(updated(stored, migrate), r#"{"cents":7,"new":true}"#);
    }

    #[test]
    fn a_field_that_would_change_the_meaning_of_the_value_is_not_kept() {
        #[derive(Serialize, Deserialize)]
        #[serde(untagged)]
        enum Invoice {
            Paid { cents: u32, at: u32 },
            Open { cents: u32 },
            Draft { text: String },
        }
        let open: fn(&mut Invoice) = |invoice| *invoice = Invoice::Open { cents: 7 };
        assert_eq!(updated(r#"{"text":"x","at":5}"#, open), r#"{"cents":7}"#);
    }

    #[test]
    #[ignore = "slow"]
    fn the_elements_of_a_large_reordered_set_keep_their_fields() {
        #[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
        struct Grant {
            user: u32,
        }
        let json = |users: &mut dyn Iterator<Item = u32>| {
            let elements: Vec<_> = users.map(|n| format!(r#"{{"user":{n},"x":{n}}}"#)).collect();
            format!("[{}]", elements.join(","))
        };
        let stored = json(&mut (0..30_000).rev());
        assert!(updated::<BTreeSet<Grant>>(&stored, |_| {}) == stored);
        let revoke: fn(&mut BTreeSet<Grant>) = |all| all.retain(|grant| grant.user > 0);
        assert!(updated(&stored, revoke) == json(&mut (1..30_000)));
    }

    #[test]
    fn tagged_and_flattened_types_keep_unknown_fields_too() {
        #[derive(Serialize, Deserialize)]
        #[serde(tag = "type")]
        enum Shape {
            Line {
                #[serde(flatten)]
                item: Item,
            },
        }
        let change: fn(&mut Shape) = |Shape::Line { item }| item.n = 2;
        let stored = r#"{"type":"Line","n":1,"colour":"red"}"#;
        assert_eq!(updated(stored, change), r#"{"type":"Line","n":2,"colour":"red"}"#);
    }
}
