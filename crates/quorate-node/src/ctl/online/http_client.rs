//! Calls to the HTTP API of a node.

use std::convert::Infallible;
use std::io::{BufRead, BufReader};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser as _};
use hyper_util::client::proxy::matcher::Matcher;
use quorate_core::{BootClock, Clock as _, bare};
use serde_json::Value;
use ureq::http::uri::Authority;
use ureq::http::{HeaderValue, Response, StatusCode, Uri};
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Body, Proxy, Timeout};

use crate::exit::CommandError;
use crate::output::Output;

/// The node to query.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "The running node to query")]
pub(crate) struct Api {
    /// The API address of any running node; with a comma-separated list, the first reachable one is used
    #[arg(long, value_name = "HOST:PORT", global = true, default_value = LOCAL, env = "QUORATE_API",
        value_parser = plain)]
    api: String,
    /// The node's `api.token`; prefer `QUORATE_TOKEN`, because other users can see arguments
    #[arg(long, global = true, env = "QUORATE_TOKEN", hide_env_values = true, value_parser = plain)]
    token: Option<String>,
    /// Use HTTPS, and trust the CA certificates in this PEM file
    #[arg(long, value_name = "FILE", global = true, env = "QUORATE_CA",
        value_parser = OsStringValueParser::new().map(|file| match file.to_str() {
            Some(text) => PathBuf::from(bare(text)),
            None => PathBuf::from(file),
        }))]
    ca: Option<PathBuf>,
    /// The place of the address that answered last, for all clones.
    #[arg(skip)]
    current: Arc<AtomicUsize>,
    #[command(flatten)]
    pub(crate) output: Output,
}

const LOCAL: &str = "127.0.0.1:8080";

/// Removes the white space and quotes that files and container tools add to a variable.
fn plain(text: &str) -> Result<String, Infallible> {
    Ok(bare(text).to_owned())
}

impl Api {
    /// The command line of another command for the same node, to show it to the user.
    pub(crate) fn command(&self, rest: &str) -> String {
        let usual = std::env::var("QUORATE_API").unwrap_or_default();
        if self.addresses().eq(addresses(bare(&usual))) {
            return format!("quoratectl {rest}");
        }
        let addresses: Vec<&str> = self.addresses().collect();
        format!("quoratectl --api {} {rest}", addresses.join(","))
    }

    /// A step of the operator, with `--api` in the commands that change the cluster: without it they could change
    /// another one.
    pub(crate) fn complete(&self, step: &str) -> String {
        let changes = ["add", "remove", "resume", "switchover"].into_iter();
        changes.fold(step.to_owned(), |step, change| {
            step.replace(&format!("`quoratectl {change}"), &format!("`{}", self.command(change)))
        })
    }

    fn addresses(&self) -> impl Iterator<Item = &str> {
        addresses(&self.api)
    }

    /// Each of the nodes alone.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = Self> {
        self.addresses().map(|address| self.at(address))
    }

    fn ca(&self) -> Option<&PathBuf> {
        self.ca.as_ref().filter(|file| !file.as_os_str().is_empty())
    }

    /// Another node, with the same token and CAs.
    pub(crate) fn at(&self, address: &str) -> Self {
        Self { api: address.to_owned(), current: Arc::default(), ..self.clone() }
    }

    /// The answer to a request without a body.
    pub(crate) fn get(&self, path: &str) -> Result<Value, CommandError> {
        self.call("GET", path, None, Duration::from_secs(5))
    }

    /// Sends a request, and reads the answer as JSON. The call ends within `wait`.
    pub(crate) fn call(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
        wait: Duration,
    ) -> Result<Value, CommandError> {
        self.send(method, path, body, wait).map(|answer| parse(&answer))
    }

    /// Sends a request. The call ends within `wait`.
    pub(crate) fn send(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
        wait: Duration,
    ) -> Result<Vec<u8>, CommandError> {
        let body = body.map(Value::to_string).unwrap_or_default();
        self.send_bytes(method, path, body.as_bytes(), wait)
    }

    /// Like [`call`](Self::call), for a POST request whose body is a file.
    pub(crate) fn upload(
        &self,
        path: &str,
        file: &[u8],
        wait: Duration,
    ) -> Result<Value, CommandError> {
        self.send_bytes("POST", path, file, wait).map(|answer| parse(&answer))
    }

    fn send_bytes(
        &self,
        method: &str,
        path: &str,
        body: &[u8],
        wait: Duration,
    ) -> Result<Vec<u8>, CommandError> {
        let mut answer = self.request(method, path, body, wait, Some(wait))?;
        let body = answer.with_config().limit(ANSWER_MAX).read_to_vec();
        let ended = |error| {
            format!(
                "the response was cut short ({error}): the node has stopped, or the network failed"
            )
        };
        body.map_err(|error| match method {
            "GET" => {
                CommandError::Failed(format!("{}. Try again, or query another node", ended(error)))
            }
            _ => CommandError::Unknown(ended(error)),
        })
    }

    /// The lines of an answer that does not end.
    pub(crate) fn follow(&self, path: &str) -> Result<impl BufRead + use<>, CommandError> {
        let answer = self.request("GET", path, &[], Duration::from_secs(5), None)?;
        Ok(BufReader::new(answer.into_reader()))
    }

    /// Sends a request. The answer begins within `wait`, and ends within `whole`. As long as nothing was changed, the
    /// next node is asked, for a change within the same time.
    fn request(
        &self,
        method: &str,
        path: &str,
        body: &[u8],
        wait: Duration,
        whole: Option<Duration>,
    ) -> Result<Body, CommandError> {
        let addresses: Vec<String> = self.addresses().flat_map(with_ports).collect();
        let current = self.current.load(Ordering::Relaxed);
        let mut first_error = None;
        let end = BootClock.now() + wait;
        let order = (current..addresses.len()).chain(0..current);
        for (place, others) in order.zip((0..addresses.len() as u32).rev()) {
            // A question may take this long at each node, because one that hangs uses up its time.
            let left = if method == "GET" { wait } else { end.since(BootClock.now()) };
            let connect = if others > 0 { CONNECT_WITHIN.min(left / (others + 1)) } else { left };
            let times = (connect, left, whole.map(|_| left));
            match self.ask(&addresses[place], method, path, body, times) {
                Err(error @ CommandError::Later(_)) => first_error.get_or_insert(error),
                answer => {
                    self.current.store(place, Ordering::Relaxed);
                    return answer;
                }
            };
        }
        Err(first_error.unwrap_or_else(|| CommandError::Usage("--api names no node".to_owned())))
    }

    /// Sends a request to one node.
    fn ask(
        &self,
        address: &str,
        method: &str,
        path: &str,
        body: &[u8],
        (connect, wait, whole): (Duration, Duration, Option<Duration>),
    ) -> Result<Body, CommandError> {
        let mut request = ureq::http::Request::builder();
        if let Some(token) = self.token.as_ref().filter(|token| !token.is_empty()) {
            let header = HeaderValue::from_str(&format!("Bearer {token}")).ok();
            let wrong = "QUORATE_TOKEN (--token) contains a line break or a non-ASCII character: give only \
                         the `api.token` of the node, and choose one of ASCII letters and digits";
            let header = header.filter(|it| it.to_str().is_ok());
            let header = header.ok_or_else(|| CommandError::Usage(wrong.to_owned()))?;
            request = request.header("authorization", header);
        }
        let base = self.base(address)?;
        let proxy = Proxy::try_from_env().filter(|proxy| !is_direct(&base, proxy));
        let request = request
            .method(method)
            .uri(format!("{base}{path}"))
            // The rest of the time is for the network.
            .header("quorate-deadline-ms", (wait * 4 / 5).as_millis().to_string())
            .body(body)
            .map_err(|error| CommandError::Usage(format!("--api {address}: {error}")))?;
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .timeout_resolve(Some(connect))
            .timeout_connect(Some(connect))
            .timeout_recv_response(Some(wait))
            .timeout_global(whole)
            .tls_config(self.tls()?)
            .proxy(proxy.clone())
            .build();
        let answer = Agent::new_with_config(config).run(request);
        accept(answer.map_err(|error| self.unanswered(address, method, &error, proxy))?)
    }

    /// The address of the API with its scheme.
    fn base(&self, address: &str) -> Result<String, CommandError> {
        let base = address.trim_end_matches('/');
        if base.starts_with("https:") && self.ca().is_none() {
            let text = "https needs --ca FILE, such as /etc/ssl/certs/ca-certificates.crt";
            return Err(CommandError::Usage(text.to_owned()));
        }
        if base.contains(":/") && !base.contains("://") {
            return Err(CommandError::Usage(format!("--api {base}: write http://HOST:PORT")));
        }
        let scheme = if self.ca().is_some() { "https" } else { "http" };
        Ok(if base.contains("://") { base.to_owned() } else { format!("{scheme}://{base}") })
    }

    fn unanswered(
        &self,
        address: &str,
        method: &str,
        error: &ureq::Error,
        proxy: Option<Proxy>,
    ) -> CommandError {
        let api = match proxy {
            None => address.to_owned(),
            // Without the password of the proxy.
            Some(proxy) => format!(
                "{address} through the proxy {}://{}:{} (add the node to NO_PROXY to connect directly)",
                proxy.uri().scheme_str().unwrap_or("http"),
                proxy.host(),
                proxy.port()
            ),
        };
        if method != "GET" && !is_unsent(error) {
            return CommandError::Unknown(format!(
                "no response from {api}: {error}. The change may have taken effect: see `{}`",
                self.command("status")
            ));
        }
        // Errors of `ureq` have no source.
        let tls = match error {
            ureq::Error::Io(error) => quorate_tls::fix(error),
            ureq::Error::Rustls(error) => quorate_tls::fix(error),
            _ => None,
        };
        let fix = match error {
            ureq::Error::Protocol(_) if self.ca().is_none() => {
                "The port may use HTTPS: pass its CA certificate with --ca FILE"
            }
            ureq::Error::Timeout(Timeout::Global | Timeout::RecvResponse) => {
                "The node accepts connections but does not respond: restart it, or query another one"
            }
            _ => tls.unwrap_or(
                "Start the node there (an embedded node needs the crate quorate-api), or query another \
                 one: `quoratectl --api HOST:PORT status`",
            ),
        };
        CommandError::Later(format!("no response from {api}: {error}. {fix}"))
    }

    /// The CA certificates from `--ca`. A proxy may use TLS even if the node does not.
    fn tls(&self) -> Result<TlsConfig, CommandError> {
        let authorities = self.ca().map_or_else(|| Ok(Vec::new()), quorate_tls::authorities);
        let authorities =
            authorities.map_err(|error| CommandError::Usage(format!("--ca: {error}")))?;
        let authorities = authorities.iter().map(|der| Certificate::from_der(der).to_owned());
        Ok(TlsConfig::builder()
            .root_certs(RootCerts::Specific(Arc::new(authorities.collect())))
            .unversioned_rustls_crypto_provider(quorate_tls::provider())
            .build())
    }
}

/// The addresses in a text. Service files pass an unset variable as an empty one.
fn addresses(text: &str) -> impl Iterator<Item = &str> {
    let text = if text.is_empty() { LOCAL } else { text };
    text.split(',').map(str::trim).filter(|address| !address.is_empty())
}

/// `address`, and without a port also the one with the port of [`LOCAL`]: a host name alone means port 80.
fn with_ports(address: &str) -> impl Iterator<Item = String> {
    let has_no_port = address.parse::<Authority>().is_ok_and(|address| address.port().is_none());
    let usual = has_no_port.then(|| format!("{address}:8080"));
    std::iter::once(address.to_owned()).chain(usual)
}

/// The body of an answer, unless the node reports an error.
fn accept(mut answer: Response<Body>) -> Result<Body, CommandError> {
    if answer.status().as_u16() < 400 {
        return Ok(answer.into_body());
    }
    let status = answer.status();
    if status == StatusCode::UNAUTHORIZED {
        let text = "no valid token: set QUORATE_TOKEN (--token) to the `api.token` of the node";
        return Err(CommandError::Failed(text.to_owned()));
    }
    let problem = answer.body_mut().read_to_vec().map_or(Value::Null, |body| parse(&body));
    let part = |name: &str| problem[name].as_str().map(str::to_owned);
    // A probe answers with plain text.
    let detail = part("detail").or_else(|| problem.as_str().map(str::to_owned));
    let detail = detail.filter(|text| !text.is_empty());
    let detail = detail.unwrap_or_else(|| format!("the node responded with {status}"));
    let hint = part("hint").map_or_else(String::new, |hint| format!("; {hint}"));
    let text = format!("{detail}{hint}");
    match problem["outcome"].as_str() {
        Some("unknown") => Err(CommandError::Unknown(text)),
        _ if problem["code"] == "lock_held" => Err(CommandError::Held(text)),
        _ if problem["retry_after_ms"].is_u64() || problem["code"] == "stopping" => {
            Err(CommandError::Later(text))
        }
        _ => Err(CommandError::Failed(text)),
    }
}

/// Whether the node at `url` is asked without the proxy. `NO_PROXY` lists host names, addresses, networks such as
/// `10.0.0.0/8`, and any of them with a port.
fn is_direct(url: &str, proxy: &Proxy) -> bool {
    let Ok(uri) = url.parse::<Uri>() else { return false };
    let list = ["NO_PROXY", "no_proxy"].iter().find_map(|name| std::env::var(name).ok());
    // A proxy cannot reach the loopback addresses of this machine, and must not see the token.
    is_loopback(url) || proxy.is_no_proxy(&uri) || is_listed(&uri, &list.unwrap_or_default())
}

fn is_listed(uri: &Uri, list: &str) -> bool {
    let usual = if uri.scheme_str() == Some("https") { 443 } else { 80 };
    let port = format!(":{}", uri.port_u16().unwrap_or(usual));
    let host = |entry| {
        // The last part of an IPv6 address without brackets is no port.
        let host =
            str::strip_suffix(entry, &port).filter(|it| !it.contains(':') || it.ends_with(']'));
        host.unwrap_or(entry).trim_matches(['[', ']'])
    };
    let hosts = list.split([',', ' ']).map(host).collect::<Vec<_>>().join(",");
    // It intercepts each request that `no` does not except.
    Matcher::builder().all("http://proxy").no(hosts).build().intercept(uri).is_none()
}

/// Whether a URL leads to this machine.
fn is_loopback(url: &str) -> bool {
    let url = url.parse::<Uri>().ok();
    let host = url.as_ref().and_then(Uri::host).unwrap_or_default().to_ascii_lowercase();
    match host.trim_matches(['[', ']']).parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(address) => address.is_loopback() || address.is_unspecified(),
        Err(_) => host == "localhost" || host.ends_with(".localhost"),
    }
}

/// Whether no connection was made, so that the node cannot have received the request.
fn is_unsent(error: &ureq::Error) -> bool {
    match error {
        ureq::Error::HostNotFound
        | ureq::Error::ConnectionFailed
        | ureq::Error::Timeout(Timeout::Resolve | Timeout::Connect) => true,
        ureq::Error::Io(error) => {
            use std::io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable};
            // A name without an address has no kind of its own.
            [ConnectionRefused, HostUnreachable, NetworkUnreachable].contains(&error.kind())
                || error.to_string().starts_with("failed to lookup address")
        }
        _ => false,
    }
}

fn parse(answer: &[u8]) -> Value {
    let text = || Value::String(String::from_utf8_lossy(answer).into_owned());
    serde_json::from_slice(answer).unwrap_or_else(|_| text())
}

/// How long a connection to a node may take if another one can be asked.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);

/// The largest answer is a backup.
const ANSWER_MAX: u64 = 2 << 30;

/// `text` as one part of a path.
pub(crate) fn encode(text: &str) -> String {
    let byte = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => {
            char::from(byte).to_string()
        }
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(byte).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_is_asked_without_a_proxy() {
        for (url, expected) in [
            ("http://127.0.0.1:8080", true),
            ("http://127.8.9.1:8080/cluster", true),
            ("https://localhost:8080", true),
            ("http://LocalHost", true),
            ("http://n1.localhost:80", true),
            ("http://[::1]:8080", true),
            ("http://[::ffff:127.0.0.1]:8080", true),
            ("http://0.0.0.0:8080", true),
            ("http://10.0.0.1:8080", false),
            ("http://127.0.0.1.example:8080", false),
            ("http://localhost.example", false),
            ("http://[2001:db8::1]:8080", false),
        ] {
            assert_eq!(is_loopback(url), expected, "{url}");
        }
    }

    #[test]
    fn no_proxy_may_have_each_usual_form() {
        for (list, expected) in [
            ("10.0.0.0/8", true),
            ("localhost, 10.9.9.1", true),
            ("localhost 10.9.9.1", true),
            ("10.9.9.1:8201", true),
            ("10.9.9.1:80", false),
            ("10.9.9.11", false),
            ("192.168.0.0/16, example.org", false),
            ("", false),
        ] {
            assert_eq!(
                is_listed(&Uri::from_static("http://10.9.9.1:8201"), list),
                expected,
                "{list}"
            );
        }
        let v6 = Uri::from_static("http://[2001:db8::1]:8201");
        assert!(is_listed(&v6, "[2001:db8::1]:8201") && is_listed(&v6, "2001:db8::/32"));
        assert!(is_listed(&Uri::from_static("https://n1.example.org"), ".example.org:443"));
    }

    #[test]
    fn a_host_without_a_port_is_also_asked_at_the_usual_one() {
        let ports = |address| with_ports(address).collect::<Vec<_>>().join(" ");
        for (address, expected) in [
            ("localhost", "localhost localhost:8080"),
            ("[::1]", "[::1] [::1]:8080"),
            ("10.0.0.1:80", "10.0.0.1:80"),
            ("http://10.0.0.1", "http://10.0.0.1"),
        ] {
            assert_eq!(ports(address), expected);
        }
    }

    #[test]
    fn an_error_names_the_proxy_without_its_password() {
        let output = Output::default();
        let current = Arc::default();
        let api = Api { api: "10.0.0.1:80".to_owned(), token: None, ca: None, current, output };
        let proxy = Proxy::new("http://me:secret@proxy.example:3128").ok();
        let error = api.unanswered(&api.api, "GET", &ureq::Error::ConnectionFailed, proxy);
        let text = error.text();
        assert!(text.contains("10.0.0.1:80 through the proxy http://proxy.example:3128"), "{text}");
        assert!(text.contains("NO_PROXY") && !text.contains("secret"), "{text}");
    }
}
