//! A blocking client of the HTTP API, which distinguishes failed from unknown outcomes.

use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};
use ureq::Agent;
use ureq::http::Response;

use crate::clock::{PATIENCE, wait_until};
use crate::unavailable::Unavailable;

/// The outcome of a call.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome<T> {
    /// The call took effect.
    Ok(T),
    /// The call had no effect and will have none. Contains the error code and the whole answer.
    Failed(String, Value),
    /// The call may have had an effect, or may still have one.
    Unknown(String),
}

impl<T> Outcome<T> {
    /// The result of a call that took effect.
    pub fn ok(self) -> Option<T> {
        match self {
            Self::Ok(value) => Some(value),
            Self::Failed(..) | Self::Unknown(_) => None,
        }
    }

    /// The error code.
    #[must_use]
    pub fn code(&self) -> Option<&str> {
        match self {
            Self::Failed(code, _) | Self::Unknown(code) => Some(code),
            Self::Ok(_) => None,
        }
    }
}

/// The value and the revisions of a key.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Item {
    /// The value.
    pub value: String,
    /// The revision at which the key was created.
    pub create_revision: u64,
    /// The revision of its last change.
    pub mod_revision: u64,
    /// How often the key was written since its creation.
    pub version: u64,
}

/// A client of one node, with its own connection.
#[derive(Debug, Clone)]
pub struct Client {
    agent: Agent,
    base: String,
    deadline: Duration,
    headers: Vec<(String, String)>,
}

impl Client {
    /// A client of the API at `address` (`host:port`).
    #[must_use]
    pub fn new(address: &str) -> Self {
        let config = Agent::config_builder().http_status_as_error(false).build();
        Self {
            agent: config.new_agent(),
            base: format!("http://{address}"),
            deadline: Duration::from_secs(15),
            headers: Vec::new(),
        }
    }

    /// The same client with another deadline for its calls.
    #[must_use]
    pub const fn within(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }

    /// The same client with a header on every call.
    #[must_use]
    pub fn with_header(mut self, name: &str, value: impl ToString) -> Self {
        self.headers.push((name.to_owned(), value.to_string()));
        self
    }

    /// Calls `method` on `path` with a body. Returns the status and the answer as JSON (other
    /// answers as a string), or `None` if the connection ended without an answer.
    pub fn call(&self, method: &str, path: &str, body: Option<&Value>) -> Option<(u16, Value)> {
        let url = format!("{}{path}", self.base);
        let mut request = ureq::http::Request::builder()
            .method(method)
            .uri(&url)
            .header("quorate-deadline-ms", self.deadline.as_millis().to_string());
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let body = body.map_or_else(Vec::new, |body| body.to_string().into_bytes());
        let request = request.body(body).ok()?;
        // The server answers within the deadline. The margin is for a pause of the machine.
        let configured = self
            .agent
            .configure_request(request)
            .timeout_global(Some(self.deadline + Duration::from_secs(5)))
            .build();
        let mut response: Response<ureq::Body> = self.agent.run(configured).ok()?;
        let status = response.status().as_u16();
        let text = response.body_mut().read_to_string().ok()?;
        Some((status, serde_json::from_str(&text).unwrap_or(Value::String(text))))
    }

    /// Like [`call`](Self::call), but returns only a final response.
    ///
    /// # Errors
    ///
    /// If there is no response, no leader, or the outcome is unknown.
    pub fn try_call(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(u16, Value), Unavailable> {
        let Some((status, response)) = self.call(method, path, body) else {
            return Err(Unavailable(format!("no response to {method} {path}")));
        };
        Unavailable::check(&response)?;
        Ok((status, response))
    }

    /// Repeats an idempotent request while the cluster is [`Unavailable`], and returns the first final
    /// response.
    ///
    /// # Panics
    ///
    /// If there is none within a minute.
    #[track_caller]
    pub fn call_with_retry(&self, method: &str, path: &str, body: Option<&Value>) -> (u16, Value) {
        let call = || self.try_call(method, path, body);
        match wait_until(PATIENCE, || call().ok()).map_or_else(call, Ok) {
            Ok(response) => response,
            Err(error) => panic!("{method} {path}: {error}"),
        }
    }

    /// Checks that this node is the leader. Call it before judging a response that is right only
    /// under this leader.
    ///
    /// # Errors
    ///
    /// If the node does not lead.
    pub fn still_leads(&self) -> Result<(), Unavailable> {
        if self.probe("/leader") {
            return Ok(());
        }
        Err(Unavailable(format!("{} is no longer the leader", self.base)))
    }

    /// Repeats a request that can succeed only once, until it is known to have taken effect. After
    /// an unknown outcome a 404 proves that.
    ///
    /// # Panics
    ///
    /// If the request does not take effect within a minute.
    pub fn retry_until_done(&self, method: &str, path: &str) -> Value {
        let mut in_doubt = false;
        let mut last = None;
        let done = wait_until(PATIENCE, || {
            let answer = self.call(method, path, Some(&json!({})));
            let is_done =
                matches!(answer, Some((200, _))) || in_doubt && matches!(answer, Some((404, _)));
            in_doubt |= answer.as_ref().is_none_or(|(_, body)| body["outcome"] == "unknown");
            last = answer;
            if is_done { last.take() } else { None }
        });
        done.unwrap_or_else(|| panic!("{method} {path}: {last:?}")).1
    }

    fn outcome<T>(
        answer: Option<(u16, Value)>,
        good: impl FnOnce(&Value) -> Option<T>,
        lost_is_unknown: bool,
    ) -> Outcome<T> {
        let lost = |what: &str| {
            if lost_is_unknown {
                Outcome::Unknown(what.to_owned())
            } else {
                Outcome::Failed(what.to_owned(), Value::Null)
            }
        };
        match answer {
            None => lost("connection_lost"),
            Some((200, body)) => good(&body).map_or_else(|| lost("unreadable"), Outcome::Ok),
            Some((_, body)) => {
                let code = body["code"].as_str().unwrap_or("none").to_owned();
                match body["outcome"].as_str() {
                    Some("failed") => Outcome::Failed(code, body),
                    Some(_) => Outcome::Unknown(code),
                    None => lost("unreadable"),
                }
            }
        }
    }

    /// Reads a key linearizably; `None` if it is absent.
    #[must_use]
    pub fn get(&self, key: &str) -> Outcome<Option<Item>> {
        let answer = self.call("GET", &path(key), None);
        if let Some((404, body)) = &answer
            && body["code"] == "key_not_found"
        {
            return Outcome::Ok(None);
        }
        Self::outcome(answer, |body| serde_json::from_value(body.clone()).ok().map(Some), false)
    }

    /// Writes a key, and returns the new revision.
    #[must_use]
    pub fn put(&self, key: &str, value: &str) -> Outcome<u64> {
        let answer = self.call("PUT", &path(key), Some(&json!({ "value": value })));
        Self::outcome(answer, |body| body["mod_revision"].as_u64(), true)
    }

    /// Writes a key, repeating the write while the cluster is [`Unavailable`]. Returns the new
    /// revision.
    ///
    /// # Panics
    ///
    /// If the write is refused, or does not succeed within a minute.
    #[track_caller]
    pub fn put_with_retry(&self, key: &str, value: &str) -> u64 {
        let body = json!({ "value": value });
        let (_, response) = self.call_with_retry("PUT", &path(key), Some(&body));
        let Some(revision) = response["mod_revision"].as_u64() else { panic!("{response}") };
        revision
    }

    /// Reads a key, repeating the read while the cluster is [`Unavailable`]; `None` if it is absent.
    ///
    /// # Panics
    ///
    /// If the read is refused, or does not succeed within a minute.
    #[must_use]
    #[track_caller]
    pub fn get_with_retry(&self, key: &str) -> Option<Item> {
        let (_, response) = self.call_with_retry("GET", &path(key), None);
        if response["code"] == "key_not_found" {
            return None;
        }
        let Ok(item) = Item::deserialize(&response) else { panic!("{response}") };
        Some(item)
    }

    /// Deletes a key, and returns whether it existed.
    #[must_use]
    pub fn delete(&self, key: &str) -> Outcome<bool> {
        Self::outcome(self.call("DELETE", &path(key), None), |body| body["deleted"].as_bool(), true)
    }

    /// Sets a key to `new` if its value is `expected`. `None` stands for an absent key.
    #[must_use]
    pub fn compare_and_swap(
        &self,
        key: &str,
        expected: Option<&str>,
        new: Option<&str>,
    ) -> Outcome<bool> {
        let body = json!({ "expected": expected, "value": new });
        let answer = self.call("POST", &format!("{}/cas", path(key)), Some(&body));
        Self::outcome(answer, |body| body["swapped"].as_bool(), true)
    }

    /// The leader that this node knows.
    #[must_use]
    pub fn leader(&self) -> Option<String> {
        let (_, body) = self.call("GET", "/v1/cluster", None)?;
        body["leader_node"]["node_id"].as_str().map(str::to_owned)
    }

    /// The value of the metric `name` with `label` among its labels.
    #[must_use]
    pub fn metric(&self, name: &str, label: &str) -> Option<f64> {
        let (_, text) = self.call("GET", "/metrics", None)?;
        let is_named = |line: &str| line.split(['{', ' ']).next() == Some(name);
        let mut lines = text.as_str()?.lines();
        let line = lines.find(|line| is_named(line) && line.contains(label))?;
        line.rsplit_once(' ')?.1.parse().ok()
    }

    /// Whether a probe such as `/readyz` answers with 200.
    #[must_use]
    pub fn probe(&self, path: &str) -> bool {
        self.call("GET", path, None).is_some_and(|(status, _)| status == 200)
    }
}

fn path(key: &str) -> String {
    format!("/v1/kv/{}", utf8_percent_encode(key, NON_ALPHANUMERIC))
}
