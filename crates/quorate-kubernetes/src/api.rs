//! Requests to the API server: deadlines, throttling, conflicts and errors.

use std::error::Error;
use std::time::Duration;

use futures_util::Stream;
use http::header::RETRY_AFTER;
use http::{HeaderMap, StatusCode};
use kube::api::{
    DeleteParams, GetParams, ListParams, ObjectList, PostParams, Preconditions, WatchParams,
};
use kube::client::Body;
use kube::core::{Request, Status, WatchEvent};
use kube::{Client, Config, Resource, ResourceExt as _};
use parking_lot::Mutex;
use quorate_core::{BootClock, Clock as _, Instant, Unanswered};
use serde::Serialize;
use serde::de::DeserializeOwned;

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
    connections: Connections,
    /// The server has asked us to send nothing before this time.
    not_before: Mutex<Instant>,
    /// The same for lists. A server that is filling its cache throttles only those, which must not stop renewals.
    lists_not_before: Mutex<Instant>,
}

/// The body of a successful response, or the status of a failed one.
type Response = Result<Vec<u8>, Status>;

impl Api {
    pub(crate) fn new(mut config: Config) -> Result<Self, Unanswered> {
        // A write that is repeated after a timeout conflicts with itself, and would be reported as refused.
        config.default_retry = false;
        let client = Client::try_from(config.clone())
            .map_err(|error| Unanswered::Refused(describe(&error)))?;
        Ok(Self {
            connections: Connections::new(config, client),
            not_before: Mutex::default(),
            lists_not_before: Mutex::default(),
        })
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
        let response = self.send_after(&self.lists_not_before, request).await?;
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

    async fn send(
        &self,
        request: Result<http::Request<Vec<u8>>, impl Error>,
    ) -> Result<Response, Unanswered> {
        self.send_after(&self.not_before, request).await
    }

    /// Sends a request, and repeats it for as long as the server throttles it, because then it has had no effect.
    async fn send_after(
        &self,
        throttle: &Mutex<Instant>,
        request: Result<http::Request<Vec<u8>>, impl Error>,
    ) -> Result<Response, Unanswered> {
        let request = request.map_err(|error| Unanswered::Refused(describe(&error)))?;
        let deadline = BootClock.now() + RESPONSE_WITHIN;
        loop {
            let not_before = *throttle.lock();
            let now = BootClock.now();
            if not_before > now {
                if not_before >= deadline {
                    let why = "the Kubernetes API server is throttling requests (429)";
                    return Err(Unanswered::Unknown(why.to_owned()));
                }
                tokio::time::sleep(not_before.since(now)).await;
            }
            let exchange = tokio::time::timeout(
                deadline.since(BootClock.now()),
                self.exchange(throttle, request.clone()),
            );
            let late = |_| {
                Unanswered::Unknown("the Kubernetes API server did not respond in time".to_owned())
            };
            match exchange.await.map_err(late)?.map_err(|error| unanswered(&error))? {
                Err(status) if status.code == 429 => {}
                response => return Ok(response),
            }
        }
    }

    async fn exchange(
        &self,
        throttle: &Mutex<Instant>,
        request: http::Request<Vec<u8>>,
    ) -> kube::Result<Response> {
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
        if head.status.is_success() {
            return Ok(Ok(body.into()));
        }
        if head.status == StatusCode::TOO_MANY_REQUESTS {
            *throttle.lock() = BootClock.now() + throttle_pause(&head.headers, &body);
        }
        // A proxy in between may respond with anything.
        let text = || Status::failure(&String::from_utf8_lossy(&body[..body.len().min(200)]), "");
        let status: Status = serde_json::from_slice(&body).unwrap_or_else(|_| text());
        Ok(Err(status.with_code(head.status.as_u16())))
    }
}

/// How long to send nothing after a 429.
fn throttle_pause(headers: &HeaderMap, body: &[u8]) -> Duration {
    // A server that is shutting down asks for 5 s, but it also closes the connection, and the next one may reach
    // another server.
    if String::from_utf8_lossy(body).contains("shutting down") {
        return RECONNECT_PAUSE;
    }
    let seconds = headers.get(RETRY_AFTER).and_then(|it| it.to_str().ok()?.parse().ok());
    Duration::from_secs(seconds.unwrap_or(1).clamp(1, THROTTLE_SECONDS_MAX))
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
    let causes =
        std::iter::successors(error.source(), |cause| (*cause).source()).map(ToString::to_string);
    let mut text = format!("Kubernetes: {error}");
    for cause in causes {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    // These errors quote the output of the plugin, which may be a token.
    if text.contains("auth exec") {
        "Kubernetes: the credential plugin of the kubeconfig has failed".to_owned()
    } else {
        text
    }
}

const RESPONSE_WITHIN: Duration = Duration::from_secs(5);

/// A wrong `Retry-After` must not silence this process for longer.
const THROTTLE_SECONDS_MAX: u64 = 60;
