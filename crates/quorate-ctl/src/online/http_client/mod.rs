//! The client for the HTTP API of a node, with the options `--api`, `--token` and `--ca`. If a node is unavailable, it
//! tries the next one.

mod connector;
mod event_stream;
mod proxy;
mod response;
mod url;

use std::convert::Infallible;
use std::io::{BufRead, BufReader, Read};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser as _};
use quorate_core::{BootClock, Clock as _, bare};
use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::http::{HeaderValue, Response};
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::{Agent, AsSendBody, Body, Proxy, SendBody, Timeout};

use self::connector::Connections;
pub(crate) use self::event_stream::{Received, lines_until_silent, next_event};
use self::proxy::{is_direct, is_loopback};
pub(crate) use self::response::cut_short;
use self::response::{accept, not_from_a_node, read_json, read_whole};
pub(crate) use self::url::encode;
use self::url::{LOCAL, addresses, with_ports};
use crate::exit::CommandError;
use crate::output::Output;

/// The node to query.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "The running node to query")]
pub(crate) struct Api {
    /// The API address of any running node; with a comma-separated list, the first one that responds is used
    #[arg(long, value_name = "HOST:PORT", global = true, default_value = LOCAL, env = "QUORATE_API",
        value_parser = plain)]
    api: String,
    /// The node's `api.token`, or another of its tokens; prefer `QUORATE_TOKEN`, because other users can see arguments
    #[arg(long, global = true, env = "QUORATE_TOKEN", hide_env_values = true, value_parser = plain)]
    token: Option<String>,
    /// Use HTTPS, and trust the CA certificates in this PEM file
    #[arg(long, value_name = "FILE", global = true, env = "QUORATE_CA",
        value_parser = OsStringValueParser::new().map(|file| match file.to_str() {
            Some(text) => PathBuf::from(bare(text)),
            None => PathBuf::from(file),
        }))]
    ca: Option<PathBuf>,
    /// The index of the address that responded last. All clones share it.
    #[arg(skip)]
    current: Arc<AtomicUsize>,
    /// Set if requests share their connections.
    #[arg(skip)]
    agent: Option<Agent>,
    #[command(flatten)]
    pub(crate) output: Output,
}

/// The timeouts of a request to one node.
#[derive(Clone, Copy)]
struct Timeouts {
    connect: Duration,
    /// Until the response begins.
    response: Duration,
    /// Until the response ends; `None` for a stream.
    whole: Option<Duration>,
}

const TRY_HTTPS: &str = "The port may use HTTPS: pass its CA certificate with --ca FILE";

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

    /// Adds `--api` to the commands in a suggested step that change the cluster. Without it, they could change another
    /// cluster.
    pub(crate) fn complete(&self, step: &str) -> String {
        let mut step = step.to_owned();
        for change in ["add", "init", "promote", "remove", "resume", "switchover"] {
            step = step
                .replace(&format!("`quoratectl {change}"), &format!("`{}", self.command(change)));
        }
        step
    }

    fn addresses(&self) -> impl Iterator<Item = &str> {
        addresses(&self.api)
    }

    /// A separate client for each address.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = Self> {
        self.addresses().map(|address| self.at(address))
    }

    /// Refuses a list of addresses, for a command that would mean something else at each node.
    pub(crate) fn require_one_node(&self) -> Result<(), CommandError> {
        if self.has_several_nodes() {
            let text = "this command applies to a single node: give only its address with --api";
            return Err(CommandError::Usage(text.to_owned()));
        }
        Ok(())
    }

    fn has_several_nodes(&self) -> bool {
        self.addresses().nth(1).is_some()
    }

    fn ca(&self) -> Option<&PathBuf> {
        self.ca.as_ref().filter(|file| !file.as_os_str().is_empty())
    }

    fn token(&self) -> Option<&str> {
        self.token.as_deref().filter(|token| !token.is_empty())
    }

    /// A client for another node, with the same token and CAs.
    fn at(&self, address: &str) -> Self {
        Self { api: address.to_owned(), current: Arc::default(), ..self.clone() }
    }

    /// A client that keeps its connections open, for many requests that are safe to repeat. Over a connection that the node
    /// has just closed, any other write would end as unknown.
    pub(crate) fn persistent(&self) -> Result<Self, CommandError> {
        Ok(Self { agent: Some(self.new_agent()?), ..self.clone() })
    }

    /// A client for a member whose address the cluster has named; `None` if the token must not go there. If `--api`
    /// says `http://`, that holds for the whole cluster.
    #[cfg(target_os = "linux")]
    pub(crate) fn member(&self, address: &str) -> Option<Self> {
        let is_plain = self.ca().is_none() && self.addresses().any(|it| it.starts_with("http://"));
        let scheme = if is_plain { "http://" } else { "" };
        let member = self.at(&format!("{scheme}{address}"));
        member.check_addresses().is_ok().then_some(member)
    }

    /// Fails if any address is unusable, so that a mistake shows at once, and not when the first node is down.
    pub(crate) fn check_addresses(&self) -> Result<(), CommandError> {
        self.addresses().try_for_each(|address| self.base(address).map(drop))
    }

    /// Sends a GET request, and reads the response as JSON.
    pub(crate) fn get(&self, path: &str) -> Result<Value, CommandError> {
        self.call("GET", path, None, READ_WITHIN)
    }

    /// The ID of the node's cluster. Addresses are reused, so it may not be the same as before.
    pub(crate) fn cluster_id(&self, wait: Duration) -> Result<String, CommandError> {
        let found = self.call("GET", "/v1/cluster/id", None, wait)?;
        let id = found["cluster_id"].as_str().map(str::to_owned);
        id.ok_or_else(|| CommandError::Later("the node has not joined a cluster yet".to_owned()))
    }

    /// Sends a request, and reads the response as JSON. With a single address, the call ends within `wait`.
    pub(crate) fn call(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
        wait: Duration,
    ) -> Result<Value, CommandError> {
        let body = body.map_or_default(Value::to_string);
        read_json(method, self.request(method, path, body.as_bytes(), wait, Some(wait))?)
    }

    /// Like [`call`](Self::call), for large bodies. `T` must need a field that only a node's response has.
    pub(crate) fn call_typed<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        body: &[u8],
        wait: Duration,
    ) -> Result<T, CommandError> {
        let json = read_whole(method, self.request(method, path, body, wait, Some(wait))?)?;
        serde_json::from_slice(&json).map_err(|_| not_from_a_node(method))
    }

    /// Sends a GET request for a probe, which passes with one of the texts `passed`. Returns that text.
    pub(crate) fn probe(
        &self,
        path: &str,
        passed: &[&'static str],
    ) -> Result<&'static str, CommandError> {
        let wait = READ_WITHIN;
        let text = read_whole("GET", self.request("GET", path, &[], wait, Some(wait))?)?;
        passed
            .iter()
            .copied()
            .find(|it| it.as_bytes() == text)
            .ok_or_else(|| not_from_a_node("GET"))
    }

    /// Like [`call`](Self::call), for a POST request whose body is a file of any size. The file can be read only once, so
    /// it goes to the first node that is running.
    pub(crate) fn upload(
        &self,
        path: &str,
        mut file: impl Read,
        wait: Duration,
    ) -> Result<Value, CommandError> {
        self.get("/v1/status")?;
        let addresses: Vec<String> = self.addresses().flat_map(with_ports).collect();
        let address = &addresses[self.current.load(Ordering::Relaxed)];
        let timeouts = Timeouts { connect: wait, response: wait, whole: Some(wait) };
        let body = SendBody::from_reader(&mut file);
        let answer = self.request_one(address, "POST", path, body, timeouts)?;
        read_json("POST", answer)
    }

    /// Sends a GET request for a file of any size. It must be read within `wait`. After any error, the next node is
    /// tried, because not every node has the data. Returns the file, and the node that sends it.
    pub(crate) fn download(
        &self,
        path: &str,
        wait: Duration,
    ) -> Result<(Response<Body>, Self), CommandError> {
        self.check_addresses()?;
        let mut unreachable = None;
        let mut refusal = None;
        for node in self.nodes() {
            // A node that hangs would otherwise get all the time of a download.
            if self.has_several_nodes()
                && let Err(error) = node.get("/v1/status")
            {
                unreachable.get_or_insert(error);
                continue;
            }
            match node.request("GET", path, &[], RESPONSE_MAX, Some(wait)) {
                Ok(response) => return Ok((response, node)),
                Err(error) => refusal = Some(error),
            }
        }
        Err(refusal.or(unreachable).unwrap_or_else(no_address))
    }

    /// Sends a GET request for an endless stream of lines, and ends it after `whole`.
    pub(crate) fn follow(
        &self,
        path: &str,
        whole: Option<Duration>,
    ) -> Result<impl BufRead + use<>, CommandError> {
        let answer = self.request("GET", path, &[], READ_WITHIN, whole)?;
        Ok(BufReader::new(answer.into_body().into_reader()))
    }

    /// Sends a request. The response must begin within `wait`, and end within `whole`. If a node fails without having
    /// changed anything, the next one is tried. For a write, all attempts share the same `wait`.
    fn request(
        &self,
        method: &str,
        path: &str,
        body: &[u8],
        wait: Duration,
        whole: Option<Duration>,
    ) -> Result<Response<Body>, CommandError> {
        self.check_addresses()?;
        let addresses: Vec<String> = self.addresses().flat_map(with_ports).collect();
        let current = self.current.load(Ordering::Relaxed);
        let mut first_error = None;
        let mut declined = None;
        let mut end = BootClock.now() + wait;
        let order = (current..addresses.len()).chain(0..current);
        for (index, others) in order.zip((0..addresses.len() as u32).rev()) {
            if method != "GET" && self.has_several_nodes() {
                let began = BootClock.now();
                let checked = self.check_responds(&addresses[index]);
                end += BootClock.now().since(began);
                if let Err(error) = checked {
                    first_error.get_or_insert(error);
                    continue;
                }
            }
            // A read gets the full time at each node, because a node that hangs uses all of it.
            let left = if method == "GET" { wait } else { end.since(BootClock.now()) };
            let connect = if others > 0 { CONNECT_WITHIN.min(left / (others + 1)) } else { left };
            let whole = if method == "GET" { whole } else { Some(left) };
            let timeouts = Timeouts { connect, response: left, whole };
            match self.request_one(&addresses[index], method, path, body, timeouts) {
                Err(error @ CommandError::Later(_)) => {
                    first_error.get_or_insert(error);
                }
                Err(error @ CommandError::Declined(_)) => declined = Some(error),
                answer => {
                    self.current.store(index, Ordering::Relaxed);
                    return answer;
                }
            }
        }
        Err(declined.or(first_error).unwrap_or_else(no_address))
    }

    /// Fails if a write should go to another node. Once it is sent to a node that hangs, its outcome is unknown, and it
    /// must not be sent again.
    fn check_responds(&self, address: &str) -> Result<(), CommandError> {
        let timeouts =
            Timeouts { connect: CONNECT_WITHIN, response: READ_WITHIN, whole: Some(READ_WITHIN) };
        match self.request_one(address, "GET", "/v1/status", (), timeouts) {
            Err(error @ CommandError::Later(_)) => Err(error),
            // A refusal is a response too: a service that only runs jobs lacks this route.
            _ => Ok(()),
        }
    }

    /// Sends a request to one node.
    fn request_one(
        &self,
        address: &str,
        method: &str,
        path: &str,
        body: impl AsSendBody,
        timeouts: Timeouts,
    ) -> Result<Response<Body>, CommandError> {
        let mut request = ureq::http::Request::builder();
        if let Some(token) = self.token() {
            let header = HeaderValue::from_str(&format!("Bearer {token}")).ok();
            let wrong = "QUORATE_TOKEN (--token) contains a line break or a non-ASCII character: give only \
                         the `api.token` of the node, and choose one of ASCII letters and digits";
            let header = header.filter(|header| header.to_str().is_ok());
            let header = header.ok_or_else(|| CommandError::Usage(wrong.to_owned()))?;
            request = request.header("authorization", header);
        }
        let base = self.base(address)?;
        let proxy = Proxy::try_from_env().filter(|_| !is_direct(&base));
        let request = request
            .method(method)
            .uri(format!("{base}{path}"))
            // The rest of the time is for the network.
            .header("quorate-deadline-ms", (timeouts.response * 4 / 5).as_millis().to_string())
            .body(body)
            .map_err(|error| CommandError::Usage(format!("--api {address}: {error}")))?;
        let agent = self.agent.clone().map_or_else(|| self.new_agent(), Ok)?;
        let request = agent
            .configure_request(request)
            .timeout_resolve(Some(timeouts.connect))
            .timeout_connect(Some(timeouts.connect))
            .timeout_recv_response(Some(timeouts.response))
            .timeout_global(timeouts.whole)
            .proxy(proxy.clone())
            .build();
        let answer = agent.run(request);
        accept(method, answer.map_err(|error| self.unanswered(address, method, &error, proxy))?)
    }

    fn new_agent(&self) -> Result<Agent, CommandError> {
        let config = Agent::config_builder()
            .http_status_as_error(false)
            // A node never redirects, and a redirected write would be repeated as a GET, which succeeds.
            .max_redirects(0)
            .tls_config(self.tls()?);
        Ok(Agent::with_parts(config.build(), Connections::default(), DefaultResolver::default()))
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
        if base.contains("://") {
            return Ok(base.to_owned());
        }
        if self.ca().is_some() {
            return Ok(format!("https://{base}"));
        }
        let url = format!("http://{base}");
        if self.token().is_some() && !is_loopback(&url) {
            return Err(CommandError::Usage(format!(
                "the token would travel to {base} in clear text, so nothing was sent: use TLS with --ca FILE \
                 (QUORATE_CA), or write the address as {url} in a network that you trust"
            )));
        }
        Ok(url)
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
        let may_use_https = matches!(error, ureq::Error::Protocol(_)) && self.ca().is_none();
        if method != "GET" && !is_unsent(error) {
            let hint = if may_use_https { format!(". {TRY_HTTPS}") } else { String::new() };
            return CommandError::Unknown(format!(
                "no response from {api}: {error}. The change may have taken effect: see `{}`{hint}",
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
            _ if may_use_https => TRY_HTTPS,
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

pub(super) fn no_address() -> CommandError {
    CommandError::Usage("--api names no node".to_owned())
}

/// Whether no connection was made, so that the node cannot have received the request.
fn is_unsent(error: &ureq::Error) -> bool {
    match error {
        ureq::Error::HostNotFound
        | ureq::Error::ConnectionFailed
        | ureq::Error::Timeout(Timeout::Resolve | Timeout::Connect) => true,
        ureq::Error::Io(error) => {
            use std::io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable};
            // A failed DNS lookup has no error kind of its own, nor has a certificate that the TLS handshake refuses.
            let text = error.to_string();
            [ConnectionRefused, HostUnreachable, NetworkUnreachable].contains(&error.kind())
                || text.starts_with("failed to lookup address")
                || text.starts_with("invalid peer certificate")
        }
        _ => false,
    }
}

/// How long a connection to a node may take if there is another node to try.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);

/// How long a node may take to respond to an ordinary read.
pub(crate) const READ_WITHIN: Duration = Duration::from_secs(5);

/// How long a node may take to prepare the download of the largest state.
const RESPONSE_MAX: Duration = Duration::from_secs(600);

#[cfg(test)]
mod tests {
    use super::*;

    fn with_token(addresses: &str, ca: &str) -> Api {
        let token = Some("a-token".to_owned());
        let ca = Some(ca.into());
        Api {
            api: addresses.to_owned(),
            token,
            ca,
            current: Arc::default(),
            agent: None,
            output: Output::default(),
        }
    }

    #[test]
    fn a_token_leaves_this_machine_only_over_tls_or_an_explicit_http() {
        for (addresses, ca, is_allowed) in [
            ("10.0.0.1:8080", "", false),
            ("n1.invalid", "", false),
            ("localhost:8080,10.0.0.1:8080", "", false),
            ("localhost:8080,[::1]:8080,127.0.0.2", "", true),
            ("http://10.0.0.1:8080", "", true),
            ("10.0.0.1:8080", "ca.pem", true),
        ] {
            assert_eq!(
                with_token(addresses, ca).check_addresses().is_ok(),
                is_allowed,
                "{addresses}"
            );
        }
        assert!(Api { token: None, ..with_token("10.0.0.1:8080", "") }.check_addresses().is_ok());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn other_members_are_reached_as_the_given_address_allows() {
        for (given, ca, expected) in [
            ("localhost:8080", "", None),
            ("http://localhost:8080", "", Some("http://10.0.0.2:8080")),
            ("localhost:8080", "ca.pem", Some("https://10.0.0.2:8080")),
        ] {
            let member = with_token(given, ca).member("10.0.0.2:8080");
            let url = member.and_then(|member| member.base(&member.api).ok());
            assert_eq!(url.as_deref(), expected, "{given}");
        }
    }

    #[test]
    fn an_error_names_the_proxy_without_its_password() {
        let output = Output::default();
        let current = Arc::default();
        let api = Api {
            api: "10.0.0.1:80".to_owned(),
            token: None,
            ca: None,
            current,
            agent: None,
            output,
        };
        let proxy = Proxy::new("http://me:secret@proxy.example:3128").ok();
        let error = api.unanswered(&api.api, "GET", &ureq::Error::ConnectionFailed, proxy);
        let text = error.text();
        assert!(text.contains("10.0.0.1:80 through the proxy http://proxy.example:3128"), "{text}");
        assert!(text.contains("NO_PROXY") && !text.contains("secret"), "{text}");
    }
}
