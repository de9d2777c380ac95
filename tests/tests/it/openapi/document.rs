//! The `openapi.json` of `quorate-api`, and a client that checks each exchange against it.

use std::collections::BTreeSet;
use std::sync::{LazyLock, Mutex};

use quorate_tests::{Cluster, PATIENCE, RawHttp, Reply, Unavailable, wait_until};
use serde_json::Value;

use super::schema::{elements, fields, resolve, validate};

pub(super) static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    let text = include_str!("../../../../crates/quorate-api/src/routes/openapi.json");
    serde_json::from_str(text).expect("openapi.json is JSON")
});

/// A method of a path in the document.
pub(super) struct Operation {
    pub(super) method: String,
    pub(super) path: &'static str,
    pub(super) spec: &'static Value,
}

impl Operation {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        fields(&DOCUMENT["paths"]).flat_map(|(path, item)| {
            let methods = fields(item).filter(|(name, _)| *name != "parameters");
            methods.map(move |(method, spec)| Self { method: method.to_uppercase(), path, spec })
        })
    }

    pub(super) fn of(method: &str, target: &str) -> Self {
        let path = target.split_once('?').map_or(target, |(path, _)| path);
        let matches = |template: &str| {
            let mut pairs = template.split('/').zip(path.split('/'));
            template.split('/').count() == path.split('/').count()
                && pairs.all(|(wanted, given)| wanted == given || wanted.starts_with('{'))
        };
        let found = Self::all().find(|it| it.method == method && matches(it.path));
        found.unwrap_or_else(|| panic!("openapi.json lacks {method} {path}"))
    }

    pub(super) fn name(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    pub(super) fn query_parameters(&self) -> BTreeSet<&'static str> {
        let all = elements(&self.spec["parameters"]).map(|it| resolve(&DOCUMENT, it));
        all.filter(|it| it["in"] == "query").filter_map(|it| it["name"].as_str()).collect()
    }

    /// The schema of the JSON request body; null without one.
    pub(super) fn body(&self) -> &'static Value {
        resolve(&DOCUMENT, &self.spec["requestBody"]["content"]["application/json"]["schema"])
    }

    /// Returns the first difference between the document and the parameters in `target` or a JSON `body`.
    pub(super) fn validate_request(&self, target: &str, body: &str) -> Result<(), String> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let shared = elements(&DOCUMENT["paths"][self.path]["parameters"]);
        for parameter in shared.chain(elements(&self.spec["parameters"])) {
            let parameter = resolve(&DOCUMENT, parameter);
            let name = parameter["name"].as_str().expect("a parameter has a name");
            let text = if parameter["in"] == "path" {
                let position = self.path.split('/').position(|it| it == format!("{{{name}}}"));
                position.and_then(|position| path.split('/').nth(position))
            } else {
                query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
            };
            let Some(text) = text else { continue };
            let schema = resolve(&DOCUMENT, &parameter["schema"]);
            let value = match serde_json::from_str::<Value>(text) {
                Ok(value) if schema["type"] == "integer" || schema["type"] == "boolean" => value,
                _ => Value::from(text),
            };
            validate(&DOCUMENT, schema, &value)?;
        }
        match serde_json::from_str::<Value>(body) {
            Ok(body) => validate(&DOCUMENT, self.body(), &body),
            Err(_) => Ok(()),
        }
    }

    /// What the document says about the status and the media type of `reply`.
    fn content(&self, reply: &Reply) -> &'static Value {
        let responses = &self.spec["responses"];
        let response =
            responses.get(reply.status.to_string()).unwrap_or_else(|| &responses["default"]);
        let kind = reply.header("content-type").and_then(|it| it.split(';').next());
        let content = kind.and_then(|kind| resolve(&DOCUMENT, response)["content"].get(kind));
        content.unwrap_or_else(|| panic!("{} lacks {} as {kind:?}", self.name(), reply.status))
    }

    fn check(&self, schema: &Value, value: &Value) {
        if let Err(error) = validate(&DOCUMENT, schema, value) {
            panic!("{} differs from openapi.json: {error}\n{value}", self.name());
        }
    }
}

/// The operations that have returned a valid success.
#[derive(Default)]
pub(super) struct Coverage(Mutex<BTreeSet<String>>);

impl Coverage {
    pub(super) fn client(&self, cluster: &Cluster, node: usize) -> Checked<'_> {
        Checked { coverage: self, address: cluster.api_address(node).to_owned(), head: "" }
    }

    pub(super) fn missing(&self) -> Vec<String> {
        let seen = self.0.lock().expect("no panic under the lock");
        Operation::all().map(|it| it.name()).filter(|name| !seen.contains(name)).collect()
    }

    fn add(&self, operation: &Operation) {
        self.0.lock().expect("no panic under the lock").insert(operation.name());
    }
}

/// A client of one node that panics at any difference from the document.
///
/// A request is written as `METHOD TARGET BODY`, and the body is optional.
pub(super) struct Checked<'a> {
    coverage: &'a Coverage,
    address: String,
    head: &'static str,
}

impl Checked<'_> {
    /// The same client with additional header lines.
    pub(super) fn with(&self, head: &'static str) -> Self {
        Self { coverage: self.coverage, address: self.address.clone(), head }
    }

    /// Repeats a request until it returns 200.
    pub(super) fn ok(&self, request: &str) -> Value {
        self.expect(200, request)
    }

    /// Repeats a change while the node refuses it. After an unknown outcome it cannot be repeated.
    pub(super) fn change(&self, request: &str) -> Result<(), Unavailable> {
        let may_have_effect = |reply: &Reply| reply.json()["outcome"] != "failed";
        let response = self.until(request, may_have_effect);
        Unavailable::check(&response)?;
        assert!(response["outcome"].is_null(), "{request}: {response}");
        Ok(())
    }

    /// Repeats a request until it returns `status`.
    pub(super) fn expect(&self, status: u16, request: &str) -> Value {
        self.until(request, |reply| reply.status == status)
    }

    /// Repeats a request until the response has a value other than null at the JSON `pointer`.
    pub(super) fn until_set(&self, request: &str, pointer: &str) -> Value {
        self.until(request, |reply| reply.json().pointer(pointer).is_some_and(|it| !it.is_null()))
    }

    fn until(&self, request: &str, is_wanted: impl Fn(&Reply) -> bool) -> Value {
        let mut last = None;
        let found = wait_until(PATIENCE, || {
            last = self.call(request);
            last.as_ref().filter(|reply| is_wanted(reply)).map(Reply::json)
        });
        found.unwrap_or_else(|| panic!("{request}: {:?}", last.map(|it| (it.status, it.json()))))
    }

    /// Sends a request once; `None` if the connection fails.
    pub(super) fn call(&self, request: &str) -> Option<Reply> {
        let (method, rest) = request.split_once(' ').expect("a method and a target");
        let (target, body) = rest.split_once(' ').unwrap_or((rest, ""));
        let mut wire = RawHttp::connect(&self.address).ok()?;
        let reply = wire.call(method, target, self.head, body.as_bytes()).ok()?;
        let operation = Operation::of(method, target);
        if let Some(schema) = operation.content(&reply).get("schema")
            && schema["format"] != "binary"
        {
            operation.check(schema, &reply.json());
        }
        if reply.status < 300 {
            // The document must allow what the node accepts.
            if let Err(error) = operation.validate_request(target, body) {
                panic!("openapi.json forbids {request}: {error}");
            }
            self.coverage.add(&operation);
        }
        Some(reply)
    }

    /// Reads server-sent events up to the first one of the type `last`.
    pub(super) fn stream(&self, target: &str, last: &str) {
        let mut wire = RawHttp::connect(&self.address).expect("a connection");
        wire.ask("GET", target, self.head, b"").expect("the node reads");
        let operation = Operation::of("GET", target);
        let content = operation.content(&wire.receive_head().expect("a response"));
        let found = wait_until(PATIENCE, || {
            let line = wire.line().expect("the stream continues");
            let event: Value = serde_json::from_str(line.strip_prefix("data: ")?).expect("JSON");
            operation.check(&content["x-data"], &event);
            (event["type"] == last).then_some(())
        });
        assert!(found.is_some(), "{target} sends no `{last}`");
        self.coverage.add(&operation);
    }
}
