//! A value that the type writes differently than it is stored is kept, or the update is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::Undecided;
use super::tests::updated;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Status {
    Open,
    Paid,
    #[serde(other)]
    Other,
}

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    status: Status,
    views: u32,
}

fn refused(path: &str) -> Result<String, Undecided> {
    Err(Undecided::CatchAll { path: path.to_owned(), read_as: r#""Other""#.to_owned() })
}

#[test]
fn a_leaf_keeps_its_text_until_the_update_changes_it() {
    #[derive(Serialize, Deserialize)]
    struct Sale {
        rate: f32,
        orders: BTreeMap<char, Order>,
    }
    let stored = r#"{"rate":0.1234567890123,"orders":{"a":{"status":"Refunded","views":1}},"x":5}"#;
    let update = |change: fn(&mut Order)| {
        updated::<Sale>(stored, |sale| change(sale.orders.get_mut(&'a').unwrap())).unwrap()
    };
    assert_eq!(update(|order| order.views = 2), stored.replace(":1}", ":2}"));
    assert_eq!(update(|order| order.status = Status::Paid), stored.replace("Refunded", "Paid"));
    assert_eq!(updated::<Status>(r#" "Refunded""#, |_| {}).unwrap(), r#""Refunded""#);
}

#[test]
fn an_unknown_tag_stays_with_its_fields() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Payment {
        Cash,
        #[serde(other)]
        Other,
    }
    #[derive(Serialize, Deserialize)]
    struct Bill {
        payment: Payment,
        views: u32,
    }
    let stored = r#"{"payment":{"type":"Card","number":7},"views":1}"#;
    assert_eq!(updated::<Bill>(stored, |bill| bill.views = 2).unwrap(), stored.replace('1', "2"));
}

#[test]
fn an_element_keeps_its_text_if_its_place_is_certain() {
    let refunded = r#"{"status":"Refunded","views":1}"#;
    let disputed = r#"{"status":"Disputed","views":2}"#;
    let stored = format!("[{refunded},{disputed}]");
    let update = |change: fn(&mut Vec<Order>)| updated(&stored, change);
    assert_eq!(update(|all| all.reverse()).unwrap(), format!("[{disputed},{refunded}]"));
    assert_eq!(update(|all| *all = all.split_off(1)).unwrap(), format!("[{disputed}]"));
    assert_eq!(update(|all| all[1].views = 3).unwrap(), stored.replace('2', "3"));
    let view_and_reverse: fn(&mut Vec<Order>) = |all| {
        all[0].views = 3;
        all.reverse();
    };
    assert!(matches!(update(view_and_reverse), Err(Undecided::CatchAll { .. })));
}

#[test]
fn a_catch_all_that_is_copied_or_cannot_be_told_from_another_is_refused() {
    let copy: fn(&mut Vec<Status>) = |all| all.push(all[0]);
    assert_eq!(updated(r#"["Refunded"]"#, copy), refused("[0]"));
    let remove_first: fn(&mut Vec<Status>) = |all| *all = all.split_off(1);
    assert_eq!(updated(r#"["Other","Refunded"]"#, remove_first), refused("[1]"));
    let rename: fn(&mut BTreeMap<char, Order>) = |all| *all = [('b', all[&'a'].clone())].into();
    assert_eq!(updated(r#"{"a":{"status":"Refunded","views":1}}"#, rename), refused("a.status"));
}

#[test]
fn the_variant_that_the_error_suggests_allows_the_update() {
    #[derive(Clone, Serialize, Deserialize)]
    enum OpenStatus {
        Paid,
        #[serde(untagged)]
        Other(String),
    }
    let error = refused("[0]").unwrap_err().to_string();
    assert!(error.contains("`#[serde(untagged)] Other(String)`"), "{error}");
    let copy: fn(&mut Vec<OpenStatus>) = |all| all.push(all[0].clone());
    assert_eq!(updated(r#"["Refunded"]"#, copy).unwrap(), r#"["Refunded","Refunded"]"#);
}

#[test]
fn a_set_keeps_its_unknown_variants_or_is_refused() {
    let open: fn(&mut BTreeSet<Status>) = |all| all.extend([Status::Open]);
    assert_eq!(updated(r#"["Refunded","Paid"]"#, open).unwrap(), r#"["Open","Paid","Refunded"]"#);
    let two_unknown = r#"["Disputed","Refunded"]"#;
    assert_eq!(updated::<BTreeSet<Status>>(two_unknown, |_| {}).unwrap(), two_unknown);
    assert_eq!(updated(two_unknown, open), refused("[0]"));
}

#[test]
fn another_spelling_or_a_removed_field_never_blocks_an_update() {
    let copy: fn(&mut Vec<Ipv6Addr>) = |all| all.push(all[0]);
    assert_eq!(updated(r#"["0::1"]"#, copy).unwrap(), r#"["::1","::1"]"#);

    #[derive(Serialize, Deserialize)]
    struct Address {
        #[serde(default, skip_serializing, rename = "fax")]
        _fax: IgnoredAny,
        #[serde(default = "open")]
        status: Status,
    }
    const fn open() -> Status {
        Status::Open
    }
    assert_eq!(updated::<Address>(r#"{"fax":"7"}"#, |_| {}).unwrap(), r#"{"status":"Open"}"#);
}

#[test]
fn stored_text_that_would_change_the_meaning_of_the_new_value_is_not_kept() {
    #[derive(Deserialize)]
    struct AnyVersion {
        version: u32,
        price: u32,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(from = "AnyVersion")]
    struct InCents {
        version: u32,
        price: u32,
    }
    impl From<AnyVersion> for InCents {
        fn from(AnyVersion { version, price }: AnyVersion) -> Self {
            Self { version: 2, price: if version == 1 { 100 * price } else { price } }
        }
    }
    let raised = updated::<InCents>(r#"{"version":1,"price":5}"#, |it| it.price += 1);
    assert_eq!(raised.unwrap(), r#"{"version":2,"price":501}"#);
}
