//! What the clients of `examples/deploy/haproxy.cfg` see when the primary's machine loses power.

use std::thread;
use std::time::Duration;

use quorate_tests::Authority;

use super::site::{SUBNET, Site};

const HAPROXY: &str = include_str!("../../../../../examples/deploy/haproxy.cfg");

/// Responds with the number of its machine. A request for `/slow` leaves a file, and gets no response.
const SERVER: &str = "import http.server, os, time
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == '/slow':
            open('open-request', 'w').close()
            time.sleep(600)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(os.environ['N'].encode())
http.server.HTTPServer.server_bind = http.server.socketserver.TCPServer.server_bind
http.server.ThreadingHTTPServer(('0.0.0.0', 3000), Page).serve_forever()
";

const CONFIG: &str = "failover.enabled = true\nfailover.command = 'exec python3 server.py'\n";

#[test]
fn no_request_outwaits_the_takeover_after_a_power_loss() {
    thread::scope(|threads| {
        for uses_tls in [false, true] {
            if let Some(site) = Site::new(&["haproxy", "python3"]) {
                threads.spawn(move || lose_power(site, uses_tls));
            }
        }
    });
}

fn lose_power(mut site: Site, uses_tls: bool) {
    site.write("server.py", SERVER);
    let mut haproxy = HAPROXY.replace("10.0.0", SUBNET);
    let mut config = CONFIG.to_owned();
    if uses_tls {
        Authority::create().issue(&site.path("."));
        haproxy = haproxy
            .replace("# default-server", "default-server")
            .replace("/etc/haproxy/quorate-ca", "ca");
        config.push_str("api.tls_cert = 'node.pem'\napi.tls_key = 'node.key'\n");
    }
    site.write("haproxy.cfg", &haproxy);
    site.start_nodes(&config);
    let _proxy = site.spawn(3, "haproxy.log", "exec haproxy -db -f haproxy.cfg");
    site.until(|| site.run(3, "curl -fs 127.0.0.1").filter(|machine| machine == "1"));

    let mut open_request = site.spawn(3, "curl.log", "exec curl -s 127.0.0.1/slow");
    site.until(|| site.path("open-request").exists().then_some(()));
    site.machines.configure("ip link set cable1 nomaster");
    // This request waits for the next primary. The open one must have had its error by then, and not after 30 s.
    assert_eq!(site.run(3, "curl -fsS 127.0.0.1").as_deref(), Some("2"), "{}", site.logs());
    assert!(open_request.wait_exit(Duration::from_secs(4)).is_some(), "{}", site.logs());
}

#[test]
fn a_request_that_no_primary_takes_ends_with_a_plain_503() {
    let Some(site) = Site::new(&["haproxy"]) else { return };
    site.write(
        "haproxy.cfg",
        &HAPROXY.replace("10.0.0", SUBNET).replace("retries 300", "retries 5"),
    );
    let _proxy = site.spawn(3, "haproxy.log", "exec haproxy -db -f haproxy.cfg");
    let response = site.until(|| site.run(3, "curl -si 127.0.0.1"));
    assert!(response.starts_with("HTTP/1.1 503") && !response.contains("425"), "{response}");
}
