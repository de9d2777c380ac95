//! `/v1/keyring`: the keys with which this node encrypts and decrypts gossip.

use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use quorate::config::PlainGossip;
use quorate::internal::{KeyStatus, Keyring, KeyringError};
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::http::body;
use crate::http::meta::ok;
use crate::http::problem::Problem;

/// The keyring, without the keys themselves.
#[derive(Debug, Serialize)]
struct KeyringBody {
    keys: Vec<KeyBody>,
    plain: PlainGossip,
    /// Whether changes are written to the keyring file and so survive a restart.
    kept: bool,
}

#[derive(Debug, Serialize)]
struct KeyBody {
    id: String,
    in_use: bool,
}

impl From<&Keyring> for KeyringBody {
    fn from(keyring: &Keyring) -> Self {
        let key = |KeyStatus { id, in_use }| KeyBody { id, in_use };
        Self {
            keys: keyring.keys().into_iter().map(key).collect(),
            plain: keyring.plain(),
            kept: keyring.is_persistent(),
        }
    }
}

/// This has no `Debug`, because it contains a key.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct InstallBody {
    key: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct IdBody {
    id: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct PlainBody {
    plain: PlainGossip,
}

/// `GET /v1/keyring`
pub(crate) async fn show(State(app): State<App>) -> Result<Response, Problem> {
    let keyring = keyring(&app)?;
    Ok(ok(&app, KeyringBody::from(&keyring)))
}

/// `POST /v1/keyring/install`
pub(crate) async fn install(State(app): State<App>, body: Bytes) -> Result<Response, Problem> {
    // serde's error message is dropped, because it may contain the key.
    let InstallBody { key } = body::json(&app, &body)
        .map_err(|_| Problem::bad_request(&app, "the body must be `{ \"key\": \"..\" }`"))?;
    change(app, Box::new(move |keyring| keyring.install(&key).map(drop))).await
}

/// `POST /v1/keyring/use`
pub(crate) async fn use_key(State(app): State<App>, body: Bytes) -> Result<Response, Problem> {
    let IdBody { id } = body::json(&app, &body)?;
    change(app, Box::new(move |keyring| keyring.use_key(&id))).await
}

/// `POST /v1/keyring/remove`
pub(crate) async fn remove(State(app): State<App>, body: Bytes) -> Result<Response, Problem> {
    let IdBody { id } = body::json(&app, &body)?;
    change(app, Box::new(move |keyring| keyring.remove(&id))).await
}

/// `POST /v1/keyring/plain`
pub(crate) async fn plain(State(app): State<App>, body: Bytes) -> Result<Response, Problem> {
    let PlainBody { plain } = body::json(&app, &body)?;
    change(
        app,
        Box::new(move |keyring| {
            keyring.set_plain(plain);
            Ok(())
        }),
    )
    .await
}

fn keyring(app: &App) -> Result<Keyring, Problem> {
    quorate::internal::keyring(&app.node).ok_or_else(|| {
        let hint = "start the node with cluster.keyring_file (--keyring-file)".to_owned();
        Problem::no_keyring(app).with_hint(Some(hint))
    })
}

type Change = dyn FnOnce(&Keyring) -> Result<(), KeyringError> + Send;

/// Changes the keyring, and responds with its new state.
async fn change(app: App, change: Box<Change>) -> Result<Response, Problem> {
    let keyring = keyring(&app)?;
    let ring = keyring.clone();
    // The change writes a file, which would block a thread of the runtime.
    let changed = tokio::task::spawn_blocking(move || change(&ring)).await;
    match changed {
        Ok(Ok(())) => Ok(ok(&app, KeyringBody::from(&keyring))),
        Ok(Err(error)) => Err(Problem::of_keyring(&app, &error)),
        Err(error) => Err(Problem::internal(&app, error.to_string())),
    }
}
