//! Requests to the API server: deadlines, throttling, conflicts and errors.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::Stream;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, StatusCode};
use kube::api::{
    DeleteParams, GetParams, ListParams, ObjectList, PostParams, Preconditions, WatchParams,
};
use kube::client::Body;
use kube::core::{Request, Status, WatchEvent};
use kube::{Client, Config, Resource, ResourceExt as _};
use quorate_core::internal::with_causes;
use quorate_core::{BootClock, Clock as _, Unanswered};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::connections::Connections;
use crate::objects::SELECTOR;

/// A Lease or a `ConfigMap`.
pub(crate) trait Object:
    Resource<DynamicType = ()> + Clone + Serialize + DeserializeOwned
{
}

impl<K: Resource<DynamicType = ()> + Clone + Serialize + DeserializeOwned> Object for K {}

/// One namespace of an API server.
pub(crate) struct Api {
    connections: Arc<Connections>,
    /// Bounds the concurrent requests, each of which needs a connection of its own.
    turns: Semaphore,
    /// How long a request may take from its turn on.
    wait: Duration,
}

/// The body of a successful response, or the status of a failed one.
type Response = Result<Vec<u8>, Box<Status>>;

impl Api {
    pub(crate) fn new(mut config: Config) -> Result<Self, Unanswered> {
        // A write that is repeated after a timeout conflicts with itself, and would be reported as refused.
        config.default_retry = false;
        // `kube` uses the default provider, and rustls panics if it has to choose between two, as it does beside
        // `reqwest`. An error means that the program has chosen one.
        let _ = Arc::unwrap_or_clone(quorate_tls::provider()).install_default();
        let client = Client::try_from(config.clone())
            .map_err(|error| Unanswered::Refused(describe(&error)))?;
        Ok(Self {
            connections: Arc::new(Connections::new(config, client)),
            turns: Semaphore::new(REQUESTS_MAX),
            wait: RESPONSE_WITHIN,
        })
    }

    /// The same server for one renewal, whose requests wait behind no others, and may take `wait`.
    pub(crate) fn for_renewal(&self, wait: Duration) -> Self {
        Self { connections: Arc::clone(&self.connections), turns: Semaphore::new(1), wait }
    }

    pub(crate) fn namespace(&self) -> &str {
        self.connections.namespace()
    }

    fn of<K: Object>(&self) -> Request {
        Request::new(K::url_path(&(), Some(self.namespace())))
    }

    /// Reads the current state of an object. Without a `resourceVersion`, the read is consistent.
    pub(crate) async fn get<K: Object>(&self, name: &str) -> Result<Option<K>, Unanswered> {
        match self.send(self.of::<K>().get(name, &GetParams::default())).await? {
            Ok(body) => parse(&body).map(Some),
            Err(status) if status.reason == "NotFound" => Ok(None),
            Err(status) => Err(failure(&status)),
        }
    }

    /// Replaces the version of the object that was read, or creates it if it is new. Returns `None` after a conflict.
    pub(crate) async fn put<K: Object>(&self, object: &K) -> Result<Option<K>, Unanswered> {
        let body =
            serde_json::to_vec(object).map_err(|error| Unanswered::Refused(describe(&error)))?;
        let is_new = object.meta().resource_version.is_none();
        let request = if is_new {
            self.of::<K>().create(&PostParams::default(), body)
        } else {
            self.of::<K>().replace(&object.name_any(), &PostParams::default(), body)
        };
        match self.send(request).await? {
            Ok(body) => parse(&body).map(Some),
            Err(status) if status.code == 409 || status.reason == "NotFound" && !is_new => Ok(None),
            Err(status) => Err(failure(&status)),
        }
    }

    /// Applies a JSON patch (RFC 6902) to the current version of an object. Returns `false` if the object is gone,
    /// a `test` has failed, or the result is invalid.
    pub(crate) async fn patch<K: Object>(
        &self,
        name: &str,
        patch: &serde_json::Value,
    ) -> Result<bool, Unanswered> {
        let request = http::Request::patch(format!("{}/{name}", self.of::<K>().url_path))
            .header(CONTENT_TYPE, "application/json-patch+json")
            .body(patch.to_string().into_bytes());
        match self.send(request).await? {
            Ok(_) => Ok(true),
            Err(status) if status.code == 422 || status.reason == "NotFound" => Ok(false),
            Err(status) => Err(failure(&status)),
        }
    }

    /// Deletes the version of the object that was read. Returns `false` after a conflict.
    pub(crate) async fn delete<K: Object>(&self, object: &K) -> Result<bool, Unanswered> {
        let preconditions =
            Preconditions { resource_version: object.resource_version(), uid: object.uid() };
        let params = DeleteParams { preconditions: Some(preconditions), ..DeleteParams::default() };
        match self.send(self.of::<K>().delete(&object.name_any(), &params)).await? {
            Ok(_) => Ok(true),
            Err(status) if status.code == 409 || status.reason == "NotFound" => Ok(false),
            Err(status) => Err(failure(&status)),
        }
    }

    pub(crate) async fn list<K: Object>(&self) -> Result<ObjectList<K>, Unanswered> {
        let request = self.of::<K>().list(&ListParams::default().labels(SELECTOR));
        let response = self.send(request).await?;
        parse(&response.map_err(|status| failure(&status))?)
    }

    /// The changes after `version`. The server ends the stream after `lasting`.
    pub(crate) async fn watch<K: Object>(
        &self,
        version: &str,
        lasting: Duration,
    ) -> Result<impl Stream<Item = kube::Result<WatchEvent<K>>> + use<K>, Unanswered> {
        let params = WatchParams::default().labels(SELECTOR).timeout(lasting.as_secs() as u32);
        let request = self.of::<K>().watch(&params, version);
        let request = request.map_err(|error| Unanswered::Refused(describe(&error)))?;
        let in_flight = self.connections.begin();
        let events =
            in_flight.client().request_events(request).await.map_err(|error| unanswered(&error))?;
        in_flight.answered();
        Ok(events)
    }

    /// Sends a request, and repeats it for as long as the server throttles it, because then it has had no effect.
    async fn send(
        &self,
        request: Result<http::Request<Vec<u8>>, impl Error>,
    ) -> Result<Response, Unanswered> {
        let request = request.map_err(|error| Unanswered::Refused(describe(&error)))?;
        let _turn = self.turns.acquire().await;
        let deadline = BootClock.now() + self.wait;
        let left = || deadline.since(BootClock.now());
        loop {
            let response = timeout(left(), self.exchange(request.clone())).await;
            let (head, body) = response.map_err(|_| late())?.map_err(|error| unanswered(&error))?;
            if head.status != StatusCode::TOO_MANY_REQUESTS {
                return Ok(response_of(head.status, body));
            }
            // Also a request that will fail keeps its turn, so that its caller's retries don't add to the overload.
            sleep(throttle_pause(&head.headers, &body).min(left())).await;
            if left().is_zero() {
                let why = "the Kubernetes API server is throttling requests (429)";
                return Err(Unanswered::Unknown(why.to_owned()));
            }
        }
    }

    async fn exchange(
        &self,
        request: http::Request<Vec<u8>>,
    ) -> kube::Result<(http::response::Parts, Vec<u8>)> {
        let in_flight = self.connections.begin();
        let response = in_flight.client().send(request.map(Body::from)).await;
        // An expired certificate gets a 401 from the API server, but fails the TLS handshake with a proxy. A client
        // whose plugin has failed to deliver a certificate is anonymous, and gets a 403.
        let (head, body) = response.inspect_err(|_| in_flight.rejected())?.into_parts();
        if matches!(head.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            in_flight.rejected();
        }
        let body = body.collect_bytes().await?;
        in_flight.answered();
        Ok((head, body.into()))
    }
}

fn response_of(code: StatusCode, body: Vec<u8>) -> Response {
    if code.is_success() {
        return Ok(body);
    }
    // A proxy in between may respond with anything.
    let text = || Status::failure(&String::from_utf8_lossy(&body[..body.len().min(200)]), "");
    let status: Status = serde_json::from_slice(&body).unwrap_or_else(|_| text());
    Err(Box::new(status.with_code(code.as_u16())))
}

pub(crate) fn late() -> Unanswered {
    Unanswered::Unknown("the Kubernetes API server did not respond in time".to_owned())
}

/// How long a request pauses after a 429.
fn throttle_pause(headers: &HeaderMap, body: &[u8]) -> Duration {
    // A server that is shutting down asks for 5 s, but it also closes the connection, and the next one may reach
    // another server.
    if String::from_utf8_lossy(body).contains("shutting down") {
        return RECONNECT_PAUSE;
    }
    let seconds = headers.get(RETRY_AFTER).and_then(|it| it.to_str().ok()?.parse().ok());
    Duration::from_secs(seconds.unwrap_or(1).max(1))
}

const RECONNECT_PAUSE: Duration = Duration::from_millis(200);

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Unanswered> {
    serde_json::from_slice(body).map_err(|error| Unanswered::Unknown(describe(&error)))
}

pub(crate) fn unanswered(error: &kube::Error) -> Unanswered {
    match error {
        kube::Error::Api(status) => failure(status),
        error => Unanswered::Unknown(describe(error)),
    }
}

/// The server's message names the missing verb or the invalid field.
pub(crate) fn failure(status: &Status) -> Unanswered {
    let text = format!("Kubernetes: {} ({})", status.message.trim(), status.code);
    match status.code {
        403 => Unanswered::Refused(format!(
            "{text}. If a permission is missing, grant those in `quorate_kubernetes::RBAC`"
        )),
        400 | 401 | 404 | 413 | 422 => Unanswered::Refused(text),
        _ => Unanswered::Unknown(text),
    }
}

/// An error with its causes, each once.
fn describe(error: &dyn Error) -> String {
    let text = format!("Kubernetes: {}", with_causes(error));
    // These errors quote the output of the plugin, which may be a token.
    if text.contains("auth exec") {
        "Kubernetes: the credential plugin of the kubeconfig has failed".to_owned()
    } else {
        text
    }
}

pub(crate) const RESPONSE_WITHIN: Duration = Duration::from_secs(5);

/// The concurrent requests of a process, beside its renewals and two watches.
const REQUESTS_MAX: usize = 16;
