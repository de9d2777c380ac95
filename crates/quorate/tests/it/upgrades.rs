//! Rolling upgrades and rollbacks of the program's state machine.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use quorate::errors::{ApplyError, Failure};
use quorate::internal::{cluster_advice, stop_guards};
use quorate::offline::NamedStateMachine;
use quorate::state::Applied;
use quorate::{ConfigBuilder, Node, NodeId, StateMachine, StateMachineHandle};
use quorate_machine::internal::recode_command;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::common::{PATIENCE, member, until, until_advised, with_lasting_leader};
use crate::loopback::own_address;

/// The first build. With a `FEE`, it is a build that changes the rule and forgets to raise `VERSION`.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Old<const FEE: u64 = 0> {
    sum: u64,
}

#[derive(Serialize, Deserialize)]
enum OldOrder {
    Pay { amount: u64 },
}

impl<const FEE: u64> StateMachine for Old<FEE> {
    type Command = OldOrder;
    type Reply = u64;
    fn apply(&mut self, _: Applied, OldOrder::Pay { amount }: OldOrder) -> u64 {
        self.sum += amount - FEE;
        self.sum
    }
}

/// Version 2 has a fee and refunds. Tips and the other new fields are not tied to the version.
#[derive(Clone, Default, Serialize, Deserialize)]
struct New {
    sum: u64,
    #[serde(default)]
    fee: u64,
    #[serde(default)]
    tips: u64,
}

#[derive(Serialize, Deserialize)]
enum Order {
    Pay {
        amount: u64,
        #[serde(default)]
        tip: Option<u64>,
        #[serde(default = "three")]
        days: u8,
    },
    Refund,
    Audit,
}

const fn three() -> u8 {
    3
}

impl StateMachine for New {
    const VERSION: u32 = 2;
    type Command = Order;
    type Reply = u64;

    fn upgrade(&mut self, _: u32) {
        self.fee += 1;
    }

    fn required_version(order: &Order) -> u32 {
        if matches!(order, Order::Refund) { 2 } else { 1 }
    }

    fn apply(&mut self, _: Applied, order: Order) -> u64 {
        match order {
            Order::Pay { amount, tip, .. } => {
                self.sum += amount - self.fee;
                self.tips += tip.unwrap_or(0);
            }
            Order::Refund => self.sum = 0,
            Order::Audit => {}
        }
        self.sum
    }
}

const fn pay(tip: Option<u64>) -> Order {
    Order::Pay { amount: 100, tip, days: 3 }
}

async fn try_start<S: StateMachine + Default>(config: ConfigBuilder) -> Result<Node<S>, String> {
    let builder = Node::builder(config.build().expect("a whole configuration"))
        .state_machine("shop", S::default());
    builder.start().await.map_err(|error| format!("{error:?}"))
}

async fn start<S: StateMachine + Default>(
    directory: &Path,
    id: &str,
    seed: Option<SocketAddr>,
) -> Node<S> {
    try_start(member(directory, id, seed)).await.expect("it starts")
}

/// Starts the voters `a`, `b` and `c` with the first build. `with` changes their configuration.
async fn three_voters(
    directory: &Path,
    with: fn(ConfigBuilder) -> ConfigBuilder,
) -> [Node<Old>; 3] {
    let start = async |id, seed| {
        try_start::<Old>(with(member(directory, id, seed))).await.expect("it starts")
    };
    let a = start("a", None).await;
    let b = start("b", Some(a.address())).await;
    let c = start("c", Some(a.address())).await;
    until("three voters", || a.cluster().info().voters == 3).await;
    [a, b, c]
}

/// Replaces `node` with another build, and waits until it is connected to `peers` others.
async fn redeploy<Before, S: StateMachine + Default>(node: Node<Before>, peers: usize) -> Node<S> {
    let config = node.config().clone();
    node.shutdown().await;
    let node =
        Node::builder(config).state_machine("shop", S::default()).start().await.expect("it starts");
    until("its peers", || node.status().connected.len() == peers && node.status().leader.is_some())
        .await;
    node
}

fn shop<S: StateMachine>(node: &Node<S>) -> StateMachineHandle<S> {
    node.machine().within(PATIENCE)
}

fn ids(names: &[&str]) -> Vec<NodeId> {
    names.iter().map(|name| NodeId::new(name).expect("an id")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_can_be_rolled_back_until_it_is_finalized() {
    let directory = tempfile::tempdir().unwrap();
    let [a, b, c] = three_voters(directory.path(), with_lasting_leader).await;
    assert_eq!(shop(&a).apply(OldOrder::Pay { amount: 100 }).await, Ok(100));

    let c = redeploy::<_, New>(c, 2).await;
    let mut sum = 100;
    for leader in ["c", "a"] {
        let to = NodeId::new(leader).unwrap();
        while [a.status(), c.status()].iter().any(|status| status.leader.as_ref() != Some(&to)) {
            let _ = c.cluster().transfer_leadership(Some(to.clone()), PATIENCE).await;
        }
        let refused =
            Err(ApplyError::Failed(Failure::StateMachineMissing { members: ids(&["a", "b"]) }));
        for order in [pay(Some(7)), pay(Some(0)), Order::Audit] {
            assert_eq!(shop(&c).apply(order).await, refused, "led by {leader}");
        }
        sum += 100;
        assert_eq!(
            shop(&c).apply(pay(None)).await,
            Ok(sum),
            "`days` is at its default, and there is no fee yet"
        );
    }
    let pending = Err(ApplyError::Failed(Failure::UpgradePending { required: 2, active: 1 }));
    assert_eq!(shop(&c).apply(Order::Refund).await, pending);
    let blocked = |members| {
        Err(ApplyError::Failed(Failure::UpgradeBlocked { version: 2, members: ids(members) }))
    };
    assert_eq!(shop(&c).finalize_upgrade().await, blocked(&["a", "b"]));

    let b = redeploy::<_, New>(b, 2).await;
    let b = redeploy::<_, Old>(b, 2).await;
    assert_eq!(shop(&b).read(|shop| shop.sum).await.unwrap(), 300);
    let b = redeploy::<_, New>(b, 2).await;
    until("c reaches b", || c.status().connected.len() == 2).await;
    assert_eq!(shop(&c).finalize_upgrade().await, blocked(&["a"]));
    let a = redeploy::<_, New>(a, 2).await;
    until("c reaches a", || c.status().connected.len() == 2).await;
    until_advised(&c.untyped(), "call `finalize_upgrade`").await;
    for node in [&c, &a] {
        assert_eq!(shop(node).finalize_upgrade().await, Ok(2));
    }
    assert_eq!(shop(&a).apply(pay(Some(7))).await, Ok(399), "only later payments have the fee");
    assert_eq!(shop(&b).apply(Order::Refund).await, Ok(0));

    b.shutdown().await;
    let refused =
        try_start::<Old>(member(directory.path(), "b", Some(a.address()))).await.unwrap_err();
    assert!(refused.contains("`shop` is at version 2, but this program supports 1"), "{refused}");
    let b = start::<New>(directory.path(), "b", Some(a.address())).await;
    assert_eq!(shop(&b).read(|shop| (shop.fee, shop.tips)).await.unwrap(), (1, 7));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_starts_at_its_version_and_a_witness_learns_it() {
    let directory = tempfile::tempdir().unwrap();
    let a = start::<New>(directory.path(), "a", None).await;
    assert_eq!(shop(&a).apply(Order::Refund).await, Ok(0));
    let witness = member(directory.path(), "w", Some(a.address())).flag("cluster.witness", "true");
    let _b = start::<New>(directory.path(), "b", Some(a.address())).await;
    let witness = try_start::<New>(witness).await.unwrap();
    until("the witness is a member", || {
        witness.status().configuration.member(witness.id()).is_some()
    })
    .await;
    assert_eq!(shop(&witness).apply(Order::Refund).await, Ok(0));
    assert_eq!(shop(&witness).apply(pay(None)).await, Ok(99));
}

#[tokio::test]
async fn a_restart_does_not_replay_old_commands_under_a_new_rule() {
    let directory = tempfile::tempdir().unwrap();
    let node = start::<Old>(directory.path(), "a", None).await;
    assert_eq!(shop(&node).apply(OldOrder::Pay { amount: 100 }).await, Ok(100));
    let node = redeploy::<_, Old<1>>(node, 0).await;
    assert_eq!(shop(&node).apply(OldOrder::Pay { amount: 100 }).await, Ok(199));
}

/// The first build with more fields.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Noted {
    sum: u64,
    #[serde(default)]
    note: String,
    #[serde(skip_deserializing)]
    cache: BTreeMap<String, u8>,
    /// Without `default`, an empty list cannot be read back.
    #[serde(skip_serializing_if = "Option::is_none")]
    list: Option<List>,
}

#[derive(Clone, Serialize, Deserialize)]
struct List {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    items: Vec<u8>,
}

impl StateMachine for Noted {
    type Command = Option<String>;
    type Reply = ();
    fn apply(&mut self, _: Applied, note: Option<String>) {
        match note {
            Some(note) => (self.cache, self.note) = ([(note.clone(), 1)].into(), note),
            None => self.list = Some(List { items: Vec::new() }),
        }
    }
}

#[tokio::test]
async fn a_build_that_would_drop_a_field_needs_permission_unless_the_data_is_from_an_earlier_release()
 {
    for is_earlier_release in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let config = || member(directory.path(), "a", None);
        let node = try_start::<Noted>(config()).await.unwrap();
        shop(&node).apply(Some("keep".to_owned())).await.unwrap();
        node.shutdown().await;
        try_start::<Noted>(config())
            .await
            .expect("a build accepts its own snapshot")
            .shutdown()
            .await;
        let refused = try_start::<Old>(config()).await.unwrap_err();
        assert!(refused.contains("the field `note`"), "{refused}");
        let allowed = if is_earlier_release {
            std::fs::remove_file(directory.path().join("a/state-machine-checked")).unwrap();
            config()
        } else {
            config().flag("state_machine.drop_fields", "note")
        };
        let node = try_start::<Old>(allowed).await.unwrap();
        assert_eq!(shop(&node).read(|shop| shop.sum).await.unwrap(), 0);
        node.shutdown().await;
        try_start::<Old>(config())
            .await
            .expect("the last snapshot no longer has the field")
            .shutdown()
            .await;
    }
}

#[tokio::test]
async fn a_state_that_cannot_be_read_back_does_not_replace_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let config = || member(directory.path(), "a", None).flag("storage.compact_bytes", "65536");
    let node = try_start::<Noted>(config()).await.unwrap();
    shop(&node).apply(None).await.unwrap();
    for _ in 0..10 {
        node.state().within(PATIENCE).set("filler", vec![0; 30_000]).await.unwrap();
    }
    until_advised(&node.untyped(), "cannot be saved and read back").await;
    node.shutdown().await;
    let node = try_start::<Noted>(config()).await.unwrap();
    assert!(shop(&node).read(|shop| shop.list.is_some()).await.unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_waits_for_the_dry_run_of_a_quorum() {
    let directory = tempfile::tempdir().unwrap();
    // Two of them stop, and return at the same address.
    let [a, b, c] = three_voters(directory.path(), |config| config.bind(own_address())).await;
    assert_eq!(shop(&c).apply(OldOrder::Pay { amount: 100 }).await, Ok(100));
    let c = redeploy::<_, New>(c, 2).await;
    assert_eq!(shop(&c).apply(pay(None)).await, Ok(200), "this opens the session");
    let configs = [&a, &b].map(|node| node.config().clone());
    a.shutdown().await;
    b.shutdown().await;
    until("c is alone", || c.status().connected.is_empty()).await;

    // No member can object yet. Without the quorum, the command would be queued and reach the log once they are back.
    let machine = shop(&c);
    let mut tipping = std::pin::pin!(machine.apply(pay(Some(7))));
    assert!(tokio::time::timeout(std::time::Duration::ZERO, &mut tipping).await.is_err());
    let mut back = Vec::new();
    for mut config in configs {
        config.cluster.seeds = vec![c.address().to_string()];
        back.push(
            Node::builder(config).state_machine("shop", Old::<0>::default()).start().await.unwrap(),
        );
    }
    let refused = tipping.await;
    assert!(
        matches!(refused, Err(ApplyError::Failed(Failure::StateMachineMissing { .. }))),
        "{refused:?}"
    );
    assert_eq!(shop(&c).read(|shop| (shop.sum, shop.tips)).await.unwrap(), (200, 0));
    assert_eq!(c.status().states_differ, 0);
}

#[tokio::test]
async fn a_restored_backup_has_the_version_at_which_it_was_taken() {
    let directory = tempfile::tempdir().unwrap();
    let node = start::<Old>(directory.path(), "a", None).await;
    assert_eq!(shop(&node).apply(OldOrder::Pay { amount: 100 }).await, Ok(100));
    let node = redeploy::<_, New>(node, 0).await;
    let before = node.backup(PATIENCE).await.unwrap();
    assert_eq!(shop(&node).finalize_upgrade().await, Ok(2));
    let after = node.backup(PATIENCE).await.unwrap();
    let restore = |id: &str, backup, own| {
        let restored = quorate::offline::restore_with(
            directory.path().join(id),
            ids(&[id]).remove(0),
            backup,
            0,
            Some(own),
        );
        restored.and_then(quorate::offline::Recovery::carry_out)
    };
    let refused =
        restore("old", &after, NamedStateMachine::new("shop", Old::<0>::default())).unwrap_err();
    assert!(format!("{refused:?}").contains("is at version 2"), "{refused:?}");
    for (id, backup, sum) in [("before", &before, 200), ("after", &after, 199)] {
        restore(id, backup, NamedStateMachine::new("shop", New::default())).unwrap();
        assert_eq!(
            shop(&start::<New>(directory.path(), id, None).await).apply(pay(None)).await,
            Ok(sum)
        );
    }
}

#[tokio::test]
async fn an_older_program_drops_no_field_in_a_recovery_or_after_a_restore() {
    let directory = tempfile::tempdir().unwrap();
    let node = start::<Old>(directory.path(), "a", None).await;
    assert_eq!(shop(&node).apply(OldOrder::Pay { amount: 1 }).await, Ok(1));
    let node = redeploy::<_, New>(node, 0).await;
    assert_eq!(shop(&node).apply(pay(Some(7))).await, Ok(101));
    let backup = node.backup(PATIENCE).await.unwrap();
    node.shutdown().await;

    let old = Some(NamedStateMachine::new("shop", Old::<0>::default()));
    let disk = quorate::offline::lock(directory.path().join("a")).unwrap();
    let refused = quorate::offline::Recovery::prepare_with(disk, 0, old).unwrap_err();
    assert!(format!("{refused:?}").contains("would drop a field"), "{refused:?}");

    let new = Some(NamedStateMachine::new("shop", New::default()));
    let id = ids(&["b"]).remove(0);
    let restore = quorate::offline::restore_with(directory.path().join("b"), id, &backup, 0, new);
    restore.unwrap().carry_out().unwrap();
    let refused = try_start::<Old>(member(directory.path(), "b", None)).await.unwrap_err();
    assert!(refused.contains("has the field `tips`"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_joins_a_cluster_whose_old_data_has_a_removed_field() {
    let directory = tempfile::tempdir().unwrap();
    let node = start::<Old>(directory.path(), "a", None).await;
    assert_eq!(shop(&node).apply(OldOrder::Pay { amount: 1 }).await, Ok(1));
    let node = redeploy::<_, New>(node, 0).await;
    assert_eq!(shop(&node).apply(pay(Some(7))).await, Ok(101));
    node.shutdown().await;
    std::fs::remove_file(directory.path().join("a/state-machine-checked")).unwrap();
    let a = start::<Old>(directory.path(), "a", None).await;
    let applied = shop(&a).read(|shop| shop.sum).await;
    let saved = || {
        quorate::offline::inspect(directory.path().join("a"))
            .unwrap()
            .snapshot
            .map(|(last, _)| last.term)
    };
    until("a new snapshot", || saved() == Some(a.status().term)).await;
    let b = start::<Old>(directory.path(), "b", Some(a.address())).await;
    assert_eq!([applied.unwrap(), shop(&b).read(|shop| shop.sum).await.unwrap()], [101, 101]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_sides_say_why_an_older_program_cannot_join() {
    let directory = tempfile::tempdir().unwrap();
    let a = start::<New>(directory.path(), "a", None).await;
    assert_eq!(shop(&a).apply(Order::Refund).await, Ok(0));
    let config = member(directory.path(), "late", Some(a.address())).bind(own_address());
    let late = try_start::<Old>(config).await.unwrap();
    until_advised(&a.untyped(), r#"late has the state machine "shop, version 1""#).await;
    until_advised(&late.untyped(), r#"a has the state machine "shop, version 2""#).await;
    let refused = shop(&late).apply(OldOrder::Pay { amount: 1 }).await.unwrap_err();
    assert!(refused.to_string().contains("shop, version 2"), "{refused}");

    let _upgraded = redeploy::<_, New>(late, 1).await;
    let is_reported =
        || cluster_advice(&a.cluster()).iter().any(|advice| advice.contains("version 1"));
    until("the report ends", || !is_reported()).await;
}

/// A state machine whose commands replace its state.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Cell<T>(T);

impl<T: Clone + Serialize + DeserializeOwned + Send + Sync + 'static> StateMachine for Cell<T> {
    type Command = T;
    type Reply = ();
    fn apply(&mut self, _: Applied, value: T) {
        self.0 = value;
    }
}

#[tokio::test]
async fn a_node_does_not_start_with_an_initial_state_that_cannot_be_read_back() {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Account {
        Basic { name: String },
        Prepaid { name: String, credit: u32 },
    }

    #[derive(Clone, Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct User {
        paid_until: Option<u64>,
    }

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Folder(Vec<Self>);

    async fn refusal<T>(initial: Cell<T>) -> String
    where
        Cell<T>: StateMachine,
    {
        let directory = tempfile::tempdir().unwrap();
        let config = member(directory.path(), "a", None).build().unwrap();
        let started = Node::builder(config).state_machine("shop", initial).start().await;
        started.map(drop).unwrap_err().to_string()
    }
    assert!(refusal(Cell(List { items: Vec::new() })).await.contains("missing field `items`"));
    assert!(refusal(Cell(Some(()))).await.contains("decoded as `None`"));
    let user = User { paid_until: Some(2030) };
    assert!(refusal(Cell(user)).await.contains("loses the field `paidUntil`"));
    let deep = (0..300).fold(Folder::default(), |inner, _| Folder(vec![inner]));
    assert!(refusal(Cell(deep)).await.contains("256 levels"));
    let account = Account::Prepaid { name: "ann".to_owned(), credit: 500 };
    assert!(refusal(Cell(account)).await.contains("loses the field `credit`"));
}

#[tokio::test]
async fn a_command_that_would_change_or_overflow_a_stack_is_refused() {
    #[derive(Clone, Default, Serialize, Deserialize)]
    enum Filter {
        #[default]
        All,
        Mail(Option<Option<String>>),
        Not(Box<Self>),
    }

    let directory = tempfile::tempdir().unwrap();
    let node = try_start::<Cell<Filter>>(member(directory.path(), "a", None)).await.unwrap();
    let nested = |depth| (0..depth).fold(Filter::All, |inner, _| Filter::Not(Box::new(inner)));
    shop(&node).apply(nested(256)).await.unwrap();
    for command in [nested(257), Filter::Mail(Some(None))] {
        assert!(matches!(shop(&node).apply(command).await, Err(ApplyError::Encoding(_))));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_just_started_asks_the_members_before_its_first_command() {
    let directory = tempfile::tempdir().unwrap();
    let [_a, _b, c] = three_voters(directory.path(), with_lasting_leader).await;
    assert_eq!(shop(&c).apply(OldOrder::Pay { amount: 1 }).await, Ok(1));
    let c = redeploy::<_, New>(c, 2).await;
    while c.status().leader.as_ref() != Some(c.id()) {
        let _ = c.cluster().transfer_leadership(Some(c.id().clone()), PATIENCE).await;
    }
    let config = with_lasting_leader(member(directory.path(), "d", Some(c.address())));
    let d = try_start::<New>(config).await.unwrap();
    let refused = shop(&d).apply(Order::Audit).await;
    assert!(
        matches!(refused, Err(ApplyError::Failed(Failure::StateMachineMissing { .. }))),
        "{refused:?}"
    );
}

#[tokio::test]
async fn a_state_machine_that_was_added_later_is_checked_after_a_crash() {
    let directory = tempfile::tempdir().unwrap();
    let plain = crate::common::started(member(directory.path(), "a", None)).await;
    plain.state().within(PATIENCE).set("k", "v").await.unwrap();
    plain.shutdown().await;
    let node = start::<Old>(directory.path(), "a", None).await;
    assert_eq!(shop(&node).apply(OldOrder::Pay { amount: 1 }).await, Ok(1));
    assert!(directory.path().join("a/state-machine-checked").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_voter_can_stop_while_another_one_drains() {
    let directory = tempfile::tempdir().unwrap();
    let [a, b, c] = three_voters(directory.path(), with_lasting_leader).await;
    let until_it_can_stop = async |expected: bool| {
        let cluster = a.cluster();
        let can_stop = async || stop_guards(&cluster, b.id(), PATIENCE).await.unwrap().is_empty();
        let wait = async {
            while can_stop().await != expected {
                tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(PATIENCE, wait).await.unwrap();
    };
    until_it_can_stop(true).await;
    let _request = c.state().lifecycle().delay_stop(PATIENCE * 2);
    c.untyped().stop();
    until_it_can_stop(false).await;
    assert_eq!(a.status().connected.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_does_not_merge_the_keys_of_a_map() {
    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    struct OldKey {
        item: u8,
    }

    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    struct Key {
        item: u8,
        site: Option<u8>,
    }

    for (sites, is_lost) in [(&[Some(1)][..], true), (&[None, Some(0)], true), (&[None], false)] {
        let directory = tempfile::tempdir().unwrap();
        let node = start::<Cell<BTreeMap<Key, u8>>>(directory.path(), "a", None).await;
        let stock = sites.iter().map(|&site| (Key { item: 1, site }, 5)).collect();
        shop(&node).apply(stock).await.unwrap();
        node.shutdown().await;
        let config = member(directory.path(), "a", None);
        match try_start::<Cell<BTreeMap<OldKey, u8>>>(config).await {
            Ok(_) => assert!(!is_lost, "{sites:?}"),
            Err(error) => assert!(is_lost && error.contains("`<key>.site`"), "{error}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_member_holds_a_command_back_but_a_hanging_one_does_not() {
    static RELEASED: std::sync::OnceLock<()> = std::sync::OnceLock::new();

    /// Decoding a 7 hangs until it is released.
    #[derive(Clone, Default, Serialize, Deserialize)]
    #[serde(from = "u8")]
    struct Slow(u8);

    impl From<u8> for Slow {
        fn from(value: u8) -> Self {
            if value == 7 {
                RELEASED.wait();
            }
            Self(value)
        }
    }

    let directory = tempfile::tempdir().unwrap();
    let config = |id, seed| with_lasting_leader(member(directory.path(), id, seed));
    let a = try_start::<Cell<u8>>(config("a", None)).await.unwrap();
    let _b = try_start::<Cell<u8>>(config("b", Some(a.address()))).await.unwrap();
    let _c = try_start::<Cell<Slow>>(config("c", Some(a.address()))).await.unwrap();
    until("three voters", || a.cluster().info().voters == 3).await;
    shop(&a).apply(1).await.unwrap();

    let while_late = a.machine().within(std::time::Duration::from_secs(1)).apply(7).await;
    let while_hanging = shop(&a).apply(2).await;
    // A slow machine may need several tries.
    let hurried = a.machine().within(std::time::Duration::from_millis(450));
    let tries = async { while hurried.apply(3).await.is_err() {} };
    let in_a_hurry = tokio::time::timeout(PATIENCE, tries).await;
    RELEASED.set(()).unwrap();
    assert_eq!(in_a_hurry, Ok(()));
    assert_eq!(while_late, Err(ApplyError::Failed(Failure::Overloaded)));
    assert_eq!(while_hanging, Ok(()));
}

#[test]
fn a_dry_run_has_enough_stack_for_a_deep_command() {
    /// Each level is 8 KiB wide.
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Chain {
        fields: [[u64; 32]; 32],
        next: Option<Box<Self>>,
    }

    let extend = |next, _| Chain { next: Some(Box::new(next)), ..Chain::default() };
    let command = quorate_raft::encode(&(0..250).fold(Chain::default(), extend)).unwrap();
    let machine = NamedStateMachine::new("shop", Cell(Chain::default()));
    assert_eq!(recode_command(&machine, &command).unwrap().len(), command.len());
}
