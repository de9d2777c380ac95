//! Tests of the proxy network of the harness: forwarding, loss, delay and partitions.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use quorate_core::{BootEpoch, ClusterId, NodeId};
use quorate_tests::{DatagramFaults, Network, Traffic, now, wait_until};
use quorate_wire::{FrameKind, Hello, Versions, encode_frame};

use super::PATIENCE;

/// How long to wait for data that a partition should stop. If the time is too short, the test may
/// miss a leak, but it never fails falsely.
const SILENCE_CHECK: Duration = Duration::from_millis(300);

/// The sockets of a fake node.
struct Node {
    udp: UdpSocket,
    tcp: TcpListener,
    /// The address that the other nodes use.
    advertised: SocketAddr,
}

fn node(network: &Network, name: &str) -> Node {
    // A port that is free for UDP is nearly always free for TCP.
    let (udp, tcp) = wait_until(PATIENCE, || {
        let udp = UdpSocket::bind("127.0.0.1:0").ok()?;
        let tcp = TcpListener::bind(udp.local_addr().ok()?).ok()?;
        Some((udp, tcp))
    })
    .expect("a port is free");
    udp.set_read_timeout(Some(PATIENCE)).expect("a socket takes a timeout");
    let bound = udp.local_addr().expect("the socket is bound");
    let advertised = network.attach(name, bound).expect("a place is free");
    Node { udp, tcp, advertised }
}

impl Node {
    fn receive(&self) -> Option<(Vec<u8>, SocketAddr)> {
        let mut buffer = [0; 2_000];
        let (length, from) = uninterrupted(|| self.udp.recv_from(&mut buffer)).ok()?;
        Some((buffer[..length].to_vec(), from))
    }

    /// Receives a datagram within `patience`.
    fn receive_within(&self, patience: Duration) -> Option<(Vec<u8>, SocketAddr)> {
        self.udp.set_read_timeout(Some(patience)).expect("a socket takes a timeout");
        let received = self.receive();
        self.udp.set_read_timeout(Some(PATIENCE)).expect("a socket takes a timeout");
        received
    }
}

/// Repeats a read if a pause of this process interrupts it, as Linux does for sockets with a timeout.
fn uninterrupted<T>(mut read: impl FnMut() -> std::io::Result<T>) -> std::io::Result<T> {
    loop {
        match read() {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

fn three_nodes(network: &Network) -> [Node; 3] {
    ["a", "b", "c"].map(|name| node(network, name))
}

/// The first frame of node `name` on a stream.
fn hello(name: &str) -> Vec<u8> {
    let hello = Hello {
        versions: Versions::SUPPORTED,
        cluster_name: "test".into(),
        cluster: ClusterId::NONE,
        node: NodeId::new(name).expect("a name"),
        boot: BootEpoch(1),
        disk: quorate_core::DiskId::NONE,
        instance: 1,
        lease: quorate_core::LeaseTiming::NONE,
        advertised: "127.0.0.1:1".into(),
        client: false,
        more: Vec::new().into(),
    };
    let mut frame = Vec::new();
    encode_frame(FrameKind::Hello, ClusterId::NONE, &hello, &mut frame).expect("it is small");
    frame
}

/// Both ends of a stream from `name` to `to`, after the `Hello`.
fn stream(name: &str, to: &Node) -> (TcpStream, TcpStream) {
    let mut dialler = TcpStream::connect(to.advertised).expect("the network listens");
    dialler.write_all(&hello(name)).expect("the hello is sent");
    let (mut dialled, _) = to.tcp.accept().expect("the network forwards the stream");
    let mut heard = vec![0; hello(name).len()];
    dialled.read_exact(&mut heard).expect("the hello comes through");
    assert_eq!(heard, hello(name));
    for end in [&dialler, &dialled] {
        end.set_read_timeout(Some(PATIENCE)).expect("a socket takes a timeout");
    }
    (dialler, dialled)
}

/// Reads from a stream within `patience`.
fn read_within(stream: &mut TcpStream, patience: Duration) -> std::io::Result<Vec<u8>> {
    stream.set_read_timeout(Some(patience))?;
    let mut buffer = [0; 100];
    let length = uninterrupted(|| stream.read(&mut buffer))?;
    Ok(buffer[..length].to_vec())
}

#[test]
fn answers_to_the_source_address_pass_through_the_network() {
    let network = Network::new(1).expect("the process starts");
    let [a, b, c] = three_nodes(&network);
    a.udp.send_to(b"to b", b.advertised).expect("sent");
    let (message, stands_for_a) = b.receive().expect("the data arrives");
    assert_eq!(message, b"to b");
    c.udp.send_to(b"also", b.advertised).expect("sent");
    let (_, stands_for_c) = b.receive().expect("the data arrives");
    assert_ne!(stands_for_a, stands_for_c, "each sender has its own address");
    b.udp.send_to(b"back", stands_for_a).expect("sent");
    // The answer comes from the advertised address of b.
    assert_eq!(a.receive(), Some((b"back".to_vec(), b.advertised)));
    // A partition stops requests and answers.
    network.split(&[&["a"], &["b", "c"]]);
    b.udp.send_to(b"cut", stands_for_a).expect("sent");
    a.udp.send_to(b"cut", b.advertised).expect("sent");
    c.udp.send_to(b"on", b.advertised).expect("sent");
    assert_eq!(b.receive().map(|(message, _)| message).as_deref(), Some(&b"on"[..]));
    wait_until(PATIENCE, || (network.traffic().cut == 2).then_some(()))
        .expect("the partition stops both");
    assert_eq!(a.receive_within(SILENCE_CHECK), None);
    network.heal();
    b.udp.send_to(b"healed", stands_for_a).expect("sent");
    assert_eq!(a.receive(), Some((b"healed".to_vec(), b.advertised)));
}

#[test]
fn datagrams_are_lost_and_delayed_as_configured() {
    let network = Network::new(1).expect("the process starts");
    let [a, b, _] = three_nodes(&network);
    let delay = Duration::from_millis(50);
    network.set_faults(DatagramFaults {
        loss_millionths: 300_000,
        delay_min: delay,
        delay_max: delay,
        ..DatagramFaults::default()
    });
    let mut lost = 0;
    let mut carried = 0;
    for n in 1..=100_u64 {
        let sent = now();
        a.udp.send_to(&n.to_le_bytes(), b.advertised).expect("sent");
        let traffic = wait_until(PATIENCE, || {
            let traffic = network.traffic();
            (traffic.carried + traffic.lost == n).then_some(traffic)
        })
        .expect("the datagram is forwarded or lost");
        if traffic.carried > carried {
            assert_eq!(b.receive().expect("the data arrives").0, n.to_le_bytes());
            assert!(now() - sent >= delay, "the datagram arrived too early");
        }
        Traffic { carried, lost, .. } = traffic;
    }
    assert!((15..45).contains(&lost), "{lost} of 100 lost");
}

#[test]
fn a_short_partition_delays_a_stream_and_a_long_one_closes_it() {
    let network = Network::new(1).expect("the process starts");
    let [_, b, c] = three_nodes(&network);
    let (mut from_a, mut at_b) = stream("a", &b);
    let (mut from_c, mut beside) = stream("c", &b);
    from_a.write_all(b"before").expect("sent");
    assert_eq!(read_within(&mut at_b, PATIENCE).expect("the data arrives"), b"before");
    network.split(&[&["a"], &["b", "c"]]);
    from_a.write_all(b"while cut").expect("the kernel takes it");
    let nothing = read_within(&mut at_b, SILENCE_CHECK).expect_err("nothing comes");
    assert!(matches!(nothing.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "{nothing}");
    from_c.write_all(b"beside").expect("sent");
    assert_eq!(read_within(&mut beside, PATIENCE).expect("the data arrives"), b"beside");
    network.heal();
    assert_eq!(read_within(&mut at_b, PATIENCE).expect("the data arrives"), b"while cut");
    // After a long partition both ends are closed.
    network.split(&[&["a"], &["b", "c"]]);
    from_a.write_all(b"never").expect("the kernel takes it");
    let end = |read: std::io::Result<Vec<u8>>| match read {
        Ok(bytes) => bytes.is_empty(),
        Err(error) => error.kind() == ErrorKind::ConnectionReset,
    };
    assert!(end(read_within(&mut at_b, PATIENCE)) && end(read_within(&mut from_a, PATIENCE)));
    // The partition also stops new streams from a, but not those of other nodes.
    let mut again = TcpStream::connect(b.advertised).expect("the kernel takes it");
    again.write_all(&hello("a")).expect("the kernel takes it");
    assert!(end(read_within(&mut again, PATIENCE)), "the stream is closed");
    drop(stream("c", &b));
    drop(stream("b", &c));
}

#[test]
fn a_moved_node_stays_partitioned_and_a_closed_address_refuses() {
    let network = Network::new(1).expect("the process starts");
    let [a, b, _] = three_nodes(&network);
    let moved = node(&network, "b");
    network.split(&[&["a"], &["b"]]);
    a.udp.send_to(b"cut", moved.advertised).expect("sent");
    wait_until(PATIENCE, || (network.traffic().cut == 1).then_some(()))
        .expect("the partition stops it");
    network.heal();
    a.udp.send_to(b"there", moved.advertised).expect("sent");
    assert_eq!(moved.receive().map(|(message, _)| message).as_deref(), Some(&b"there"[..]));
    network.close(b.advertised);
    // A connection that is under way when the address closes is reset.
    let refused = wait_until(PATIENCE, || {
        TcpStream::connect(b.advertised)
            .err()
            .filter(|it| it.kind() == ErrorKind::ConnectionRefused)
    });
    assert!(refused.is_some());
}
