//! The answers of servers, as bytes from their protocol documents.

use std::time::Duration;

use quorate_health::{Check, Health, HealthStatus};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use crate::clocks::without_stalls;
use crate::running::until;
use HealthStatus::{Degraded, Healthy, Unhealthy};

/// Sends each client `answer` and reads until it leaves. Returns the address.
async fn server(answer: Vec<u8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let answer = answer.clone();
            tokio::spawn(async move {
                let _ = client.write_all(&answer).await;
                let _ = client.shutdown().await;
                let _ = client.read_to_end(&mut Vec::new()).await;
            });
        }
    });
    address
}

/// Checks a server with `answer` and expects a status and a part of the detail.
async fn expect(
    check: fn(&str, String) -> Check,
    answer: impl AsRef<[u8]>,
    status: HealthStatus,
    detail: &str,
) {
    let answer = answer.as_ref().to_vec();
    let health = Health::start();
    let check = check("server", server(answer.clone()).await);
    health.add(check.every(Duration::from_millis(20)).timeout(Duration::from_secs(60)));
    until(&health, "server", status).await;
    let found = health.component("server").unwrap().detail;
    assert!(found.contains(detail), "{}: {found}", answer.escape_ascii());
}

/// An error message of PostgreSQL.
fn postgres_error(code: &str) -> Vec<u8> {
    let fields = format!("SFATAL\0C{code}\0Mthe message\0\0");
    [&b"E"[..], &(fields.len() as u32 + 4).to_be_bytes(), fields.as_bytes()].concat()
}

#[tokio::test]
async fn postgres_answers() {
    let check = |name: &str, address| Check::postgres(name, address);
    expect(check, b"R\0\0\0\x08\0\0\0\x05", Healthy, "").await;
    expect(check, b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I", Healthy, "").await;
    let too_many = [&b"R\0\0\0\x08\0\0\0\0"[..], &postgres_error("53300")].concat();
    expect(check, too_many, Degraded, "the message").await;
    expect(check, postgres_error("57P03"), Degraded, "the message").await;
    let stopping = b"E\0\0\0\x39SFATAL\0C57P03\0Mthe database system is shutting down\0\0";
    expect(check, stopping, Unhealthy, "shutting down").await;
    // PgBouncer 1.18 at its limit, and without its database.
    let full = b"E\0\0\0BSFATAL\0C08P01\0Mno more connections allowed (max_client_conn)\0\0";
    expect(check, full, Degraded, "no more connections allowed").await;
    expect(check, postgres_error("08P01"), Unhealthy, "the message (08P01)").await;
    expect(check, b"E\0\0\0\x21SFATAL\0C08P01\0MSSL required\0\0", Healthy, "").await;
    for refusal in ["login rejected", "no such user", "no such database: postgres"] {
        let fields = format!("SFATAL\0C08P01\0M{refusal}\0\0");
        let error = [&[b'E', 0, 0, 0, fields.len() as u8 + 4], fields.as_bytes()].concat();
        expect(check, error, Healthy, "").await;
    }
    expect(check, postgres_error("28000"), Healthy, "").await;
    expect(check, postgres_error("3D000"), Healthy, "").await;
    expect(check, postgres_error("58030"), Unhealthy, "the message (58030)").await;
    expect(check, b"R\0\0\0\x01", Unhealthy, "not from a PostgreSQL").await;
    expect(check, b"R\xff\0\0\x08", Unhealthy, "not from a PostgreSQL").await;
    expect(check, b"HTTP/1.1 400", Unhealthy, "not from a PostgreSQL").await;
}

/// A packet of MariaDB.
fn packet(number: u8, body: &[u8]) -> Vec<u8> {
    [&[body.len() as u8, 0, 0, number], body].concat()
}

#[tokio::test]
async fn mariadb_answers() {
    let check = |name: &str, address| Check::mariadb(name, address);
    let error = |number, code: u16| {
        packet(number, &[&[0xff], &code.to_le_bytes()[..], b"#08004the message"].concat())
    };
    let then = |answer: Vec<u8>| [packet(0, b"\x0a10.11\0"), answer].concat();
    expect(check, then(packet(2, &[0])), Healthy, "").await;
    expect(check, then(error(2, 1045)), Healthy, "").await;
    let switch = [packet(2, b"\xfemysql_native_password\0"), error(4, 1045)].concat();
    expect(check, then(switch), Healthy, "").await;
    // The plugin `parsec` of MariaDB 11.6 sends a salt after the empty answer.
    let parsec = [packet(2, b"\xfeparsec\0scramble"), packet(4, b"P0salt")].concat();
    expect(check, then(parsec), Healthy, "").await;
    expect(check, then(packet(2, b"P0salt")), Unhealthy, "not from a MariaDB").await;
    expect(check, error(0, 1040), Degraded, "the message").await;
    expect(check, error(0, 1053), Unhealthy, "the message (1053)").await;
    expect(check, error(0, 1129), Unhealthy, "the message (1129)").await;
    expect(check, "SSH-2.0-x\r\n", Unhealthy, "not from a MariaDB").await;
}

/// The server counts an answer of another length towards the limit after which it blocks the host.
#[test]
fn an_account_with_ed25519_gets_a_signature() {
    without_stalls(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let health = Health::start();
        health.add(Check::mariadb("db", listener.local_addr().unwrap().to_string()));
        let (mut client, _) = listener.accept().await.unwrap();
        client.write_all(&packet(0, b"\x0a10.11\0")).await.unwrap();
        let mut header = [0; 4];
        client.read_exact(&mut header).await.unwrap();
        client.read_exact(&mut vec![0; header[0].into()]).await.unwrap();
        client.write_all(&packet(2, b"\xfeclient_ed25519\0scramble")).await.unwrap();
        client.read_exact(&mut header).await.unwrap();
        assert_eq!(header, [64, 0, 0, 3]);
    });
}

#[tokio::test]
async fn redis_answers() {
    let check = |name: &str, address| Check::redis(name, address);
    expect(check, "+PONG\r\n", Healthy, "").await;
    expect(check, "-NOAUTH Authentication required.\r\n", Healthy, "").await;
    expect(check, "-LOADING Redis is loading\r\n", Degraded, "is loading").await;
    expect(check, "-ERR max number of clients reached\r\n", Degraded, "max number").await;
    expect(check, "-DENIED Redis is running in protected mode\r\n", Unhealthy, "DENIED").await;
    expect(check, "x".repeat(5_000), Unhealthy, "not from a Redis").await;
    expect(check, "", Unhealthy, "closed the connection").await;
}

#[test]
fn queue_answers() {
    without_stalls(async {
        let rabbitmq = |name: &str, address| Check::rabbitmq(name, address);
        let start = b"\x01\0\0\0\0\x01\0\0\x0a\0\x0a\0\x09";
        expect(rabbitmq, start, Healthy, "").await;
        expect(rabbitmq, b"AMQP\0\x01\0\0 another", Unhealthy, "not from a RabbitMQ").await;
        let nats = |name: &str, address| Check::nats(name, address);
        expect(nats, "INFO {\"version\":\"2.9\"}\r\n", Healthy, "").await;
        let full = "INFO {\"version\":\"2.9\"} \r\n-ERR 'maximum connections exceeded'\r\n";
        expect(nats, full, Degraded, "maximum").await;
        let long =
            format!("INFO {{\"connect_urls\":\"{}\"}} \r\n-ERR 'maximum'\r\n", "x".repeat(5_000));
        expect(nats, long, Degraded, "maximum").await;
        expect(nats, "-ERR 'maximum connections exceeded'\r\n", Degraded, "maximum").await;
        expect(nats, "+OK\r\n", Unhealthy, "not from a NATS").await;
    });
}

#[test]
fn a_request_has_a_path_that_servers_accept() {
    without_stalls(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let health = Health::start();
        let url = format!("http://{}/a b/ü?x=1&y=%20", listener.local_addr().unwrap());
        health.add(Check::http("web", url));
        let (mut client, _) = listener.accept().await.unwrap();
        let mut line = vec![0; 36];
        client.read_exact(&mut line).await.unwrap();
        assert_eq!(line, b"GET /a%20b/%C3%BC?x=1&y=%20 HTTP/1.1");
    });
}

#[tokio::test]
async fn http_answers() {
    let check = |name: &str, address| Check::http(name, format!("http://{address}/health?deep"));
    expect(check, "HTTP/1.1 204 No Content\r\n\r\n", Healthy, "").await;
    expect(check, "HTTP/1.1 302 Found\r\n\r\n", Healthy, "").await;
    expect(check, "HTTP/1.0 503 Busy\r\n\r\n", Unhealthy, "503 Busy").await;
    let hints = "HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n";
    let then = |last: &str| format!("HTTP/1.1 100 Continue\r\n\r\n{hints}{last}");
    expect(check, then("HTTP/1.1 200 OK\r\n\r\n"), Healthy, "").await;
    expect(check, then("HTTP/1.1 503 Busy\r\n\r\n"), Unhealthy, "503 Busy").await;
    expect(check, "+PONG\r\n", Unhealthy, "not from a HTTP").await;
    let tcp = |name: &str, address| Check::tcp(name, address);
    expect(tcp, "", Healthy, "").await;
    let without_port = |name: &str, _| Check::tcp(name, "127.0.0.1");
    expect(without_port, "", Unhealthy, "write host:port").await;
}
