//! Tests of name resolution, by the system and by a test name server.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_tokio::{ResolveError, Resolver};
use tokio::runtime::Runtime;

use crate::net::patiently;

fn own() -> SocketAddr {
    "127.0.0.1:7946".parse().unwrap()
}

#[tokio::test]
async fn a_host_resolves_to_all_reachable_addresses() {
    let found = patiently(Resolver::new(own()).resolve("localhost:17")).await.unwrap();
    assert!(found.contains(&"127.0.0.1:17".parse().unwrap()));
    assert!(found.iter().all(SocketAddr::is_ipv4));
    let literal = Resolver::new(own()).resolve("10.1.2.3:4").await.unwrap();
    assert_eq!(literal, ["10.1.2.3:4".parse().unwrap()]);
    let six = Resolver::new(own()).resolve("[::1]:4").await;
    assert!(matches!(six, Err(ResolveError::NoAddress)), "{six:?}");
    let none = patiently(Resolver::new(own()).resolve("no port")).await;
    assert!(matches!(none, Err(ResolveError::Failed(_))), "{none:?}");
}

#[cfg(not(feature = "srv"))]
#[tokio::test]
async fn srv_names_without_the_feature_return_an_error() {
    let error = Resolver::new(own()).resolve("_quorate._tcp.example.org").await.unwrap_err();
    assert!(matches!(error, ResolveError::NoSrv));
    assert!(error.to_string().contains("feature `srv`"), "{error}");
}

/// A runtime on which the system resolves only one name at a time.
fn runtime_with_one_blocking_thread() -> Runtime {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.max_blocking_threads(1).enable_all().build().unwrap()
}

async fn until_found(resolver: &Resolver) {
    while resolver.resolve("localhost:1").await.is_err() {
        // If too many lookups are running, the error returns at once.
        tokio::task::yield_now().await;
    }
}

/// If the first name server is dead, the system asks the next one only after seconds.
#[test]
fn a_late_answer_is_used_for_the_next_lookup() {
    let runtime = runtime_with_one_blocking_thread();
    let (free, held) = std::sync::mpsc::channel::<()>();
    let (free_again, held_again) = std::sync::mpsc::channel::<()>();
    runtime.block_on(async {
        tokio::task::spawn_blocking(move || held.recv());
        let resolver = Resolver::new(own()).within(Duration::from_millis(20));
        let late = patiently(resolver.resolve("localhost:1")).await;
        assert!(matches!(late, Err(ResolveError::TimedOut { .. })), "{late:?}");
        drop(free);
        // From here on lookups by the system hang, too.
        let (begun, begins) = tokio::sync::oneshot::channel();
        tokio::task::spawn_blocking(move || {
            begun.send(()).unwrap();
            held_again.recv()
        });
        patiently(begins).await.unwrap();
        patiently(until_found(&resolver)).await;
        drop(free_again);
    });
}

/// A hanging name server: lookups wait for a thread that is never free.
#[test]
fn t10_a_hanging_lookup_times_out_and_too_many_are_refused() {
    let runtime = runtime_with_one_blocking_thread();
    let (free, held) = std::sync::mpsc::channel::<()>();
    runtime.block_on(async {
        // Ends when the sender is dropped.
        tokio::task::spawn_blocking(move || held.recv());
        let resolver = Resolver::new(own()).within(Duration::from_millis(20));
        for _ in 0..Resolver::LOOKUPS_MAX {
            let error = patiently(resolver.resolve("localhost:1")).await.unwrap_err();
            assert!(matches!(error, ResolveError::TimedOut { .. }), "{error:?}");
        }
        // The lookups are still running, because they cannot be cancelled.
        let error = patiently(resolver.resolve("localhost:1")).await.unwrap_err();
        assert!(matches!(error, ResolveError::Busy), "{error:?}");
        drop(free);
        patiently(until_found(&resolver)).await;
    });
}

#[cfg(feature = "srv")]
mod srv {
    use std::collections::BTreeMap;
    use std::sync::{Arc, Mutex};

    use tokio::net::UdpSocket;
    use tokio::task::JoinHandle;

    use super::*;

    /// A name server that knows only these names.
    struct NameServer {
        at: SocketAddr,
        known: Arc<Mutex<BTreeMap<&'static str, Vec<Record>>>>,
        task: JoinHandle<()>,
    }

    #[derive(Clone)]
    enum Record {
        A([u8; 4]),
        Aaaa([u8; 16]),
        Srv { port: u16, target: &'static str },
    }

    impl Record {
        const fn kind(&self) -> u16 {
            match self {
                Self::A(_) => 1,
                Self::Aaaa(_) => 28,
                Self::Srv { .. } => 33,
            }
        }

        fn data(&self) -> Vec<u8> {
            match self {
                Self::A(ip) => ip.to_vec(),
                Self::Aaaa(ip) => ip.to_vec(),
                Self::Srv { port, target } => {
                    let mut data = vec![0, 1, 0, 1];
                    data.extend(port.to_be_bytes());
                    data.extend(spelled(target));
                    data
                }
            }
        }
    }

    /// A name in the DNS wire format.
    fn spelled(name: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        for label in name.split('.') {
            bytes.push(u8::try_from(label.len()).unwrap());
            bytes.extend(label.bytes());
        }
        bytes.push(0);
        bytes
    }

    /// The requested name and type, and the length of the question in bytes.
    fn question(packet: &[u8]) -> (String, u16, usize) {
        let mut at = 12;
        let mut labels = Vec::new();
        while packet[at] != 0 {
            let length = usize::from(packet[at]);
            labels.push(String::from_utf8_lossy(&packet[at + 1..=at + length]).to_lowercase());
            at += 1 + length;
        }
        (labels.join("."), u16::from_be_bytes([packet[at + 1], packet[at + 2]]), at + 5 - 12)
    }

    fn answer(packet: &[u8], known: &BTreeMap<&str, Vec<Record>>) -> Vec<u8> {
        let (name, kind, length) = question(packet);
        let records: Vec<_> = (known.get(name.as_str()).into_iter().flatten())
            .filter(|record| record.kind() == kind)
            .collect();
        let code = if known.contains_key(name.as_str()) { 0 } else { 3 };
        let mut reply = packet[..2].to_vec();
        reply.extend([0x84, code, 0, 1]);
        reply.extend(u16::try_from(records.len()).unwrap().to_be_bytes());
        reply.extend([0, u8::from(code == 3), 0, 0]);
        reply.extend(&packet[12..12 + length]);
        if code == 3 {
            // The start of authority (SOA) allows resolvers to remember for a day that the name is missing.
            reply.extend([0xc0, 12, 0, 6, 0, 1, 0, 1, 0x51, 0x80, 0, 22, 0, 0]);
            reply.extend([0; 16]);
            reply.extend(86_400_u32.to_be_bytes());
        }
        for record in records {
            // A pointer to the name at byte 12.
            reply.extend([0xc0, 12]);
            reply.extend(record.kind().to_be_bytes());
            reply.extend([0, 1, 0, 0, 0, 60]);
            let data = record.data();
            reply.extend(u16::try_from(data.len()).unwrap().to_be_bytes());
            reply.extend(data);
        }
        reply
    }

    impl NameServer {
        async fn start(known: BTreeMap<&'static str, Vec<Record>>) -> Self {
            let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let at = socket.local_addr().unwrap();
            let known = Arc::new(Mutex::new(known));
            let names = Arc::clone(&known);
            let task = tokio::spawn(async move {
                let mut buffer = [0; 1_500];
                while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
                    let answer = answer(&buffer[..length], &names.lock().unwrap());
                    let _ = socket.send_to(&answer, from).await;
                }
            });
            Self { at, known, task }
        }
    }

    impl Drop for NameServer {
        fn drop(&mut self) {
            self.task.abort();
        }
    }

    #[tokio::test]
    async fn an_srv_name_resolves_to_all_hosts_with_their_ports() {
        let six = [0x20, 1, 0xd, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 7];
        let server = NameServer::start(BTreeMap::from([
            (
                "_quorate._tcp.example.org",
                vec![
                    Record::Srv { port: 7946, target: "a.example.org" },
                    Record::Srv { port: 7950, target: "b.example.org" },
                    Record::Srv { port: 1, target: "gone.example.org" },
                ],
            ),
            ("a.example.org", vec![Record::A([10, 0, 0, 1]), Record::A([10, 0, 0, 9])]),
            ("b.example.org", vec![Record::A([10, 0, 0, 2]), Record::Aaaa(six)]),
        ]))
        .await;
        let four = Resolver::new(own()).name_servers(&[server.at]);
        let found = patiently(four.resolve("_quorate._tcp.example.org")).await.unwrap();
        let expected = ["10.0.0.1:7946", "10.0.0.2:7950", "10.0.0.9:7946"];
        assert_eq!(found, expected.map(|text| text.parse::<SocketAddr>().unwrap()));
        let both = Resolver::new("[::]:7946".parse().unwrap()).name_servers(&[server.at]);
        let found = patiently(both.resolve("_quorate._tcp.example.org")).await.unwrap();
        assert!(found.contains(&"[2001:db8::7]:7950".parse().unwrap()), "{found:?}");
        let nobody = patiently(four.resolve("_other._tcp.example.org")).await;
        assert!(matches!(nobody, Err(ResolveError::Failed(_))), "{nobody:?}");
    }

    #[tokio::test]
    async fn a_node_that_appears_in_dns_is_found_at_once() {
        let server = NameServer::start(BTreeMap::new()).await;
        let resolver = Resolver::new(own()).name_servers(&[server.at]);
        let name = "_quorate._tcp.example.org";
        let add = |name, record| drop(server.known.lock().unwrap().insert(name, vec![record]));
        assert!(patiently(resolver.resolve(name)).await.is_err());
        add(name, Record::Srv { port: 7946, target: "a.example.org" });
        assert!(patiently(resolver.resolve(name)).await.is_err(), "its host is missing");
        add("a.example.org", Record::A([10, 0, 0, 1]));
        assert!(patiently(resolver.resolve(name)).await.is_ok());
    }

    #[tokio::test]
    async fn t10_srv_lookups_with_a_silent_name_server_time_out() {
        let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let resolver = Resolver::new(own())
            .name_servers(&[silent.local_addr().unwrap()])
            .within(Duration::from_millis(20));
        let error = patiently(resolver.resolve("_quorate._tcp.example.org")).await.unwrap_err();
        assert!(matches!(error, ResolveError::TimedOut { .. }), "{error:?}");
        // One more than the limit.
        let slow = resolver.within(Duration::from_secs(600));
        let mut asked = tokio::task::JoinSet::new();
        for _ in 0..=Resolver::LOOKUPS_MAX {
            let slow = slow.clone();
            asked.spawn(async move { slow.resolve("_quorate._tcp.example.org").await });
        }
        let first = patiently(asked.join_next()).await.unwrap().unwrap();
        assert!(matches!(first, Err(ResolveError::Busy)), "{first:?}");
    }
}
