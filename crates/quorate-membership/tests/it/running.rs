//! Running memberships on loopback, with sockets, tasks and data directories. Each test waits for a
//! condition, with a generous deadline.

use std::future::Future;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use quorate_core::NodeId;
use quorate_membership::{
    Config, End, Event, LeaveError, Membership, MembershipStartError, Notification, Options,
    RequestError, Running, State, Tags,
};
use quorate_tokio::{Key, Keyring};
use tokio::net::UdpSocket;

use crate::clocks::without_stalls;
use crate::loopback::own_address;

/// The deadline. Only a failing test reaches it.
const PATIENCE: Duration = Duration::from_secs(60);

async fn patiently<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, future).await.expect("within the deadline")
}

fn id(name: &str) -> NodeId {
    NodeId::new(name).expect("a letter is a valid id")
}

fn options(name: &str) -> Options {
    // Timeouts that tolerate a machine busy with other tests.
    let pause_tolerance = Duration::from_secs(2);
    let leave_timeout = Duration::from_secs(30);
    let pace = Config { pause_tolerance, leave_timeout, ..Config::local() };
    Options::new("test").id(id(name)).bind(own_address()).pace(pace)
}

async fn start(options: Options) -> Running {
    patiently(Membership::start(options)).await.expect("it starts")
}

fn at(node: &Running) -> String {
    node.local_addr().to_string()
}

/// Waits until `wanted` is true for `node`.
async fn until(node: &Running, wanted: impl Fn(&Running) -> bool) {
    let mut events = node.events();
    let seen = async {
        while !wanted(node) {
            // Some changes cause no event.
            let _ = tokio::time::timeout(Duration::from_millis(20), events.next()).await;
        }
    };
    let waited = tokio::time::timeout(PATIENCE, seen).await;
    assert!(waited.is_ok(), "{} sees {:#?}\n{:#?}", node.id(), node.members(), node.metrics());
}

async fn sees(node: &Running, other: &str, state: State) {
    until(node, |node| node.members().state(&id(other)) == Some(state)).await;
}

/// Waits until all `nodes` see each other as alive.
async fn all_see_all(nodes: &[&Running]) {
    for node in nodes {
        for other in nodes {
            sees(node, other.id().as_str(), State::Alive).await;
        }
    }
}

/// Starts three nodes and waits until they see each other. `with` changes their options.
async fn three(with: impl Fn(Options) -> Options) -> [Running; 3] {
    let a = start(with(options("a"))).await;
    let b = start(with(options("b").seeds([at(&a)]))).await;
    let c = start(with(options("c").seeds([at(&a)]))).await;
    all_see_all(&[&a, &b, &c]).await;
    [a, b, c]
}

#[test]
fn three_nodes_join_and_agree_on_the_view() {
    without_stalls(async {
        let [a, b, c] = three(|options| options).await;
        until(&a, |a| {
            let hash = a.metrics().view_hash;
            hash == b.metrics().view_hash && hash == c.metrics().view_hash
        })
        .await;
        let metrics = a.metrics();
        assert!(metrics.transfers.datagrams_sent > 0 && metrics.counters.sent > 0);
        assert_eq!(metrics.undecodable, 0);
        assert!(metrics.transfers.rejected_frames.is_empty(), "{metrics:?}");
        let members = a.members();
        assert_eq!(members.me(), a.id());
        assert_eq!(members.get(b.id()).unwrap().info.address, at(&b));
        until(&a, |a| a.members().get(b.id()).is_some_and(|b| b.rtt.is_some())).await;
        until(&a, |a| a.metrics().health_multiplier == 1).await;
    });
}

#[test]
fn a_crashed_node_is_unreachable_first_and_then_dead() {
    without_stalls(async {
        let [a, b, c] = three(|options| options).await;
        let mut events = a.events();
        drop(c);
        let mut seen = Vec::new();
        patiently(async {
            while !seen.contains(&Event::Dead { id: id("c") }) {
                let notification = events.next().await.expect("it runs");
                let Notification::Event(event) = notification else { panic!("nothing was missed") };
                if event == (Event::Dead { id: id("c") }) {
                    assert_eq!(
                        a.members().state(&id("c")),
                        Some(State::Dead),
                        "the snapshot is updated first"
                    );
                }
                seen.push(event);
            }
        })
        .await;
        assert_eq!(seen, [Event::Unreachable { id: id("c") }, Event::Dead { id: id("c") }]);
        sees(&b, "c", State::Dead).await;
        all_see_all(&[&a, &b]).await;
    });
}

#[test]
fn a_node_can_leave_and_join_again_at_the_same_port() {
    without_stalls(async {
        let [a, b, c] = three(|options| options).await;
        let port = c.local_addr();
        let events = c.events();
        assert_eq!(patiently(c.leave()).await, Ok(()));
        for node in [&a, &b] {
            sees(node, "c", State::Left).await;
        }
        // The membership has ended and reports it.
        assert_eq!(patiently(c.ended()).await, End::Asked);
        assert_eq!(patiently(c.leave()).await, Err(LeaveError::Ended));
        assert_eq!(c.set_tags(Tags::default()).await, Err(RequestError::Ended));
        let mut events = events;
        patiently(async { while events.next().await.is_some() {} }).await;
        assert_eq!(c.events().next().await, None);

        let again = start(options("c").bind(port).seeds([at(&a)])).await;
        assert_eq!(again.local_addr(), port);
        all_see_all(&[&a, &b, &again]).await;
    });
}

#[tokio::test]
async fn dropping_the_last_handle_ends_the_membership() {
    let a = start(options("a")).await;
    let other = a.clone();
    let port = a.local_addr();
    drop(a);
    assert_eq!(other.members().alive().count(), 1);
    let mut events = other.events();
    drop(other);
    patiently(async { while events.next().await.is_some() {} }).await;
    // The port is free: the end is reported after all sockets are closed.
    UdpSocket::bind(port).await.unwrap();
}

#[tokio::test]
async fn changed_tags_reach_all_members() {
    let [a, b, c] = three(|options| options).await;
    let tags = Tags { zone: "north".to_owned(), ..Tags::default() };
    b.set_tags(tags).await.unwrap();
    for node in [&a, &b, &c] {
        until(node, |node| node.members().get(b.id()).unwrap().info.tags.zone == "north").await;
    }
    let long = Tags { zone: "x".repeat(65), ..Tags::default() };
    assert!(matches!(b.set_tags(long).await, Err(RequestError::Tags(_))));
}

#[test]
fn a_broadcast_reaches_each_member_once() {
    without_stalls(async {
        let nodes = three(|options| options).await;
        let mut events = nodes.each_ref().map(Running::events);
        nodes[1].broadcast(b"deploy 7".to_vec()).await.unwrap();
        nodes[1].broadcast(b"deploy 8".to_vec()).await.unwrap();
        // The author does not receive its own message.
        for at in [0, 2] {
            let events = &mut events[at];
            let mut received = Vec::new();
            while received.len() < 2 {
                match patiently(events.next()).await.expect("it runs") {
                    Notification::Event(Event::Broadcast { from, payload }) => {
                        assert_eq!(from, id("b"));
                        received.push(payload);
                    }
                    other => panic!("{other:?}"),
                }
            }
            received.sort_unstable();
            assert_eq!(received, [b"deploy 7", b"deploy 8"]);
        }
        let long = nodes[0].broadcast(vec![0; 513]).await;
        assert_eq!(long, Err(RequestError::TooLong { bytes: 513 }));
    });
}

#[test]
fn a_second_process_with_the_same_id_is_rejected_while_the_first_answers() {
    without_stalls(async {
        let [a, b, c] = three(|options| options).await;
        let duplicate = start(options("b").seeds([at(&a), at(&c)])).await;
        assert_eq!(patiently(duplicate.ended()).await, End::DuplicateId);
        all_see_all(&[&a, &b, &c]).await;
        assert_eq!(a.members().get(b.id()).unwrap().info.address, at(&b));
    });
}

/// Starts a second process with the ID of `original` in a separate group, and joins that group to `member`. No node has
/// checked the duplicate when the original hears of it. Returns the duplicate and the two other new nodes.
async fn duplicate_by_hearsay(original: &Running, member: &Running) -> [Running; 3] {
    let seed = start(options("seed")).await;
    let duplicate = start(options(original.id().as_str()).seeds([at(&seed)])).await;
    all_see_all(&[&seed, &duplicate]).await;
    let mut events = original.events();
    let bridge = start(options("bridge").seeds([at(&seed), at(member)])).await;
    loop {
        let notification = patiently(events.next()).await.expect("the original runs");
        if let Notification::Event(Event::DuplicateId { .. } | Event::ClockBehind { .. }) =
            notification
        {
            return [duplicate, seed, bridge];
        }
    }
}

#[test]
fn gossip_about_a_duplicate_that_has_ended_does_not_stop_the_original() {
    without_stalls(async {
        let [a, b, _c] = three(|options| options).await;
        let [duplicate, seed, _bridge] = duplicate_by_hearsay(&b, &a).await;
        drop(duplicate);
        let is_back = |seed: &Running| {
            seed.members().get(b.id()).is_some_and(|member| member.info.address == at(&b))
        };
        tokio::select! {
            biased;
            end = b.ended() => panic!("the original has ended: {end:?}"),
            () = until(&seed, is_back) => {}
        }
    });
}

#[test]
#[ignore = "slow"]
fn one_of_two_processes_ends_although_nobody_has_checked_the_later_one() {
    without_stalls(async {
        let [a, b, _c] = three(|options| options).await;
        let [duplicate, _seed, _bridge] = duplicate_by_hearsay(&b, &a).await;
        let end = tokio::select! {
            biased;
            end = patiently(b.ended()) => end,
            end = duplicate.ended() => end,
        };
        assert_eq!(end, End::DuplicateId);
    });
}

fn keys() -> [Key; 2] {
    [1, 2].map(|of| {
        let mut bytes = [of; Key::BYTES];
        bytes[0] = !of;
        Key::from_bytes(bytes).expect("not all bytes are equal")
    })
}

#[test]
fn keys_can_be_changed_without_losing_members() {
    without_stalls(async {
        let [old, new] = keys();
        let nodes = three(|options| options.keyring(Keyring::new(&old))).await;
        let mut events = nodes.each_ref().map(Running::events);
        let rings = || nodes.iter().map(|node| node.keyring().expect("the node has keys"));
        let steps: [&dyn Fn(&Keyring); 3] = [
            &|ring| assert_eq!(ring.install(&new), Ok(new.id())),
            &|ring| assert_eq!(ring.use_key(new.id()), Ok(())),
            &|ring| assert_eq!(ring.remove(old.id()), Ok(())),
        ];
        for step in steps {
            for ring in rings() {
                step(ring);
                // All nodes exchange packets at each step of the key change.
                let before = nodes.each_ref().map(|node| node.metrics().counters.received);
                for (node, before) in nodes.iter().zip(before) {
                    until(node, |node| node.metrics().counters.received > before + 5).await;
                }
            }
        }
        assert!(rings().all(|ring| ring.ids() == [new.id()]));
        for (node, events) in nodes.iter().zip(&mut events) {
            assert!(node.metrics().transfers.rejected_frames.is_empty(), "{:?}", node.metrics());
            let received = tokio::time::timeout(Duration::ZERO, events.next()).await;
            assert!(received.is_err(), "no member was suspected: {received:?}");
        }
    });
}

#[tokio::test]
async fn nodes_with_different_keys_reject_and_count_each_others_packets() {
    let [one, other] = keys();
    let a = start(options("a").keyring(Keyring::new(&one))).await;
    let b = start(options("b").keyring(Keyring::new(&other)).seeds([at(&a)])).await;
    let plain = start(options("c").seeds([at(&a), at(&b)])).await;
    let refused = |why: &'static str| {
        move |node: &Running| node.metrics().transfers.rejected_frames.contains_key(why)
    };
    until(&a, refused("unknown_key")).await;
    until(&a, refused("plain")).await;
    until(&b, refused("plain")).await;
    // So far only `b` has contacted `a`. Here a node with the other key contacts `b`.
    let c = start(options("d").keyring(Keyring::new(&one)).seeds([at(&b)])).await;
    until(&b, refused("unknown_key")).await;
    for node in [&a, &b, &plain, &c] {
        assert_eq!(node.members().iter().count(), 1, "itself");
    }
}

#[test]
fn a_cluster_works_over_tcp_alone() {
    without_stalls(async {
        let [a, b, c] = three(|options| options.datagrams(false)).await;
        for node in [&a, &b, &c] {
            UdpSocket::bind(node.local_addr()).await.expect("the UDP port is free");
            let transfers = node.metrics().transfers;
            assert_eq!((transfers.datagrams_sent, transfers.datagrams_received), (0, 0));
            assert_eq!(transfers.datagrams_dropped, 0, "no datagram was sent");
            assert!(transfers.stream_packets_sent > 0 && transfers.stream_packets_received > 0);
        }
        until(&a, |a| a.members().get(b.id()).is_some_and(|b| b.rtt.is_some())).await;
        drop(c);
        sees(&a, "c", State::Dead).await;
        sees(&b, "c", State::Dead).await;
        assert_eq!(patiently(b.leave()).await, Ok(()));
        sees(&a, "b", State::Left).await;
    });
}

#[test]
fn a_node_without_udp_is_a_member() {
    without_stalls(async {
        let a = start(options("a")).await;
        let b = start(options("b").datagrams(false).seeds([at(&a)])).await;
        all_see_all(&[&a, &b]).await;
        until(&a, |a| a.members().get(b.id()).is_some_and(|b| b.by_stream)).await;
        let probed = a.metrics().counters.probes;
        until(&a, |a| a.metrics().counters.probes > probed + 10).await;
        all_see_all(&[&a, &b]).await;
        assert_eq!(a.metrics().counters.deaths + b.metrics().counters.deaths, 0);
    });
}

fn with_data_dir(name: &str, directory: &Path) -> Options {
    options(name).data_dir(directory)
}

#[tokio::test]
async fn a_data_directory_serves_one_process_and_one_node() {
    let directory = tempfile::tempdir().unwrap();
    let a = start(with_data_dir("a", directory.path())).await;
    let second = Membership::start(with_data_dir("a", directory.path())).await.unwrap_err();
    assert!(matches!(second, MembershipStartError::DataDir(_)), "{second:?}");
    assert!(second.to_string().contains("locked by another process"), "{second}");
    patiently(a.leave()).await.unwrap();
    let other = Membership::start(with_data_dir("b", directory.path())).await.unwrap_err();
    assert!(matches!(other, MembershipStartError::OtherNode { .. }), "{other:?}");
    // Without a configured id, the node takes the id in the data directory, with a higher boot
    // epoch.
    let unnamed = Options::new("test").data_dir(directory.path());
    let again = start(unnamed).await;
    assert_eq!(again.id(), a.id());
    let life = |node: &Running| node.members().get(node.id()).unwrap().info.incarnation.boot;
    assert!(life(&again) > life(&a));
}

#[test]
#[ignore = "slow"]
fn m11_a_restarted_node_rejoins_through_known_peers_when_its_seed_is_gone() {
    without_stalls(async {
        let directory = tempfile::tempdir().unwrap();
        let a = start(options("a")).await;
        let b = start(options("b").seeds([at(&a)])).await;
        let c = start(with_data_dir("c", directory.path()).seeds([at(&a)])).await;
        all_see_all(&[&a, &b, &c]).await;
        let seed = at(&a);
        // The seed crashes, then `c`. Only `b` is left, and `b` is not a seed of `c`.
        drop(a);
        sees(&c, "a", State::Dead).await;
        let mut events = c.events();
        drop(c);
        patiently(async { while events.next().await.is_some() {} }).await;
        sees(&b, "c", State::Dead).await;
        let c = start(with_data_dir("c", directory.path()).seeds([seed])).await;
        assert!(c.damaged().is_empty());
        all_see_all(&[&b, &c]).await;
    });
}

#[tokio::test]
async fn a_node_starts_and_reports_damaged_files() {
    let directory = tempfile::tempdir().unwrap();
    let a = start(with_data_dir("a", directory.path())).await;
    patiently(a.leave()).await.unwrap();
    for file in ["node", "peers"] {
        std::fs::write(directory.path().join(file), b"noise").unwrap();
    }
    let again = start(with_data_dir("a", directory.path())).await;
    assert_eq!(again.damaged(), ["node", "peers"]);
}

#[tokio::test]
async fn m12_listening_beyond_loopback_needs_keys_or_insecure() {
    let everywhere: SocketAddr = "0.0.0.0:0".parse().unwrap();
    let open = || options("a").bind(everywhere).advertise("127.0.0.1:0");
    let refused = Membership::start(open()).await.unwrap_err();
    assert!(matches!(refused, MembershipStartError::NoKeyring { .. }), "{refused:?}");
    let text = refused.to_string();
    assert!(
        text.contains("keyring") && text.contains("insecure(true)"),
        "the text names both fixes: {text}"
    );
    let [key, _] = keys();
    let sealed = start(open().keyring(Keyring::new(&key))).await;
    let plain = start(open().insecure(true)).await;
    for node in [&sealed, &plain] {
        let port = node.local_addr().port();
        assert_eq!(node.advertised(), format!("127.0.0.1:{port}"), "the bound port");
        assert_ne!(port, 0);
    }
    let nowhere = options("a").bind(everywhere).insecure(true);
    let refused = Membership::start(nowhere).await.unwrap_err();
    assert!(matches!(refused, MembershipStartError::NoAdvertise { .. }), "{refused:?}");
    let refused = Membership::start(options("a").advertise("nowhere")).await.unwrap_err();
    assert!(matches!(refused, MembershipStartError::Config(_)), "{refused:?}");
}

#[cfg(not(feature = "srv"))]
#[tokio::test]
async fn an_srv_seed_without_the_feature_is_an_error_that_names_the_feature() {
    let refused = Membership::start(options("a").seeds(["_quorate._tcp.example.org"])).await;
    let error = refused.unwrap_err();
    assert!(matches!(error, MembershipStartError::NoSrv { .. }), "{error:?}");
    assert!(error.to_string().contains("feature `srv`"), "{error}");
}

#[cfg(feature = "srv")]
#[tokio::test]
async fn seeds_are_found_through_dns_srv() {
    let a = start(options("a")).await;
    let names = crate::dns_server::NameServer::start(a.local_addr()).await;
    let seeds = ["_quorate._tcp.example.org"];
    let b = start(options("b").seeds(seeds).name_servers([names.at])).await;
    all_see_all(&[&a, &b]).await;
}
