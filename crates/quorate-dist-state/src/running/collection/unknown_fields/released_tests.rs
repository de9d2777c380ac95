//! Without `strict`, an update stores what it did in 0.1.1, or an equivalent value.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::{Value, json};

use super::*;
use crate::deprecated::field_inference::with_inferred_fields;

/// What an update stores without `strict`.
fn updated<T: Serialize + DeserializeOwned>(stored: &str, change: impl FnOnce(&mut T)) -> String {
    let mut value: T = serde_json::from_str(stored).unwrap();
    let before = serde_json::to_string(&value).unwrap();
    change(&mut value);
    let after = serde_json::to_string(&value).unwrap();
    let versions = Versions { stored, before: &before, after: &after };
    with_unknown_fields::<T>(versions)
        .unwrap_or_else(|_| with_inferred_fields::<T>(stored, &before, &after))
        .unwrap_or(after)
}

#[derive(Serialize, Deserialize)]
struct Item {
    n: u32,
}

#[test]
fn unknown_fields_keep_their_text_at_any_depth() {
    let stored = r#"{"a":{"id":340282366920938463463374607431768211455,"n":1},"b":{"n":2,"x":1}}"#;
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
    let expected = r#"[{"id":1,"address":"::1","rack":7},{"id":2,"address":"::2","rack":8}]"#;
    assert_eq!(updated::<Vec<Host>>(stored, |_| {}), expected);
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum Device {
    Host { id: u32, ip: std::net::Ipv6Addr },
}

#[test]
fn a_tagged_element_keeps_its_fields_although_its_type_rewrites_a_known_one() {
    let stored =
        r#"[{"type":"Host","id":1,"ip":"0::1","x":7},{"type":"Host","id":2,"ip":"0::1","x":8}]"#;
    assert_eq!(updated::<Vec<Device>>(stored, |_| {}), stored.replace("0::1", "::1"));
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
