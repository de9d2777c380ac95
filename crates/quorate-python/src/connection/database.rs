//! [`Database`]: connects to PostgreSQL once for all threads, and waits for a server that is restarting.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use pyo3::prelude::*;
use quorate::ErrorKind;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::bridge::call::Call;
use crate::bridge::fork_safety::{Owned, lock};
use crate::bridge::value::{Raise, Value};
use crate::connection::Connection;
use crate::state::{State, seconds};

#[pyclass(frozen)]
pub(crate) struct Database(Owned<Arc<Connector>>);

struct Connector {
    url: String,
    wait: Duration,
    progress: tokio::sync::Mutex<Progress>,
    last_error: Mutex<Option<quorate::Error>>,
}

#[derive(Default)]
struct Progress {
    /// At most one. It outlasts a caller's timeout, so that the next caller needn't start over.
    attempt: JoinSet<Result<quorate::State, quorate::Error>>,
    connection: Option<Arc<Connection>>,
}

#[pymethods]
impl Database {
    #[new]
    fn new(url: String, timeout: f64) -> Self {
        let progress = Progress::default().into();
        let wait = seconds(timeout);
        Self(Owned::new(Arc::new(Connector { url, wait, progress, last_error: Mutex::default() })))
    }

    /// Every call gets the same connection.
    fn connect(&self) -> Result<Call, Raise> {
        let connector = self.0.get()?.clone();
        Ok(Call::new(async move {
            let connected = timeout(connector.wait, connector.connection()).await;
            Ok(Value::object(State::open(connected.map_err(|_| connector.why_late())??)))
        }))
    }
}

impl Connector {
    async fn connection(&self) -> Result<Arc<Connection>, Raise> {
        let Progress { attempt, connection } = &mut *self.progress.lock().await;
        loop {
            if let Some(connection) = connection {
                return Ok(connection.clone());
            }
            let Some(ended) = attempt.join_next().await else {
                let url = self.url.clone();
                attempt.spawn(async move { quorate::connect(&url).await });
                continue;
            };
            match ended.map_err(|_| Raise::panicked())? {
                Ok(state) => *connection = Some(Connection::open(state.within(self.wait), None)),
                Err(error) if error.kind() == ErrorKind::Rejected => return Err(error.into()),
                Err(error) => {
                    *lock(&self.last_error) = Some(error);
                    sleep(RETRY_AFTER).await;
                }
            }
        }
    }

    fn why_late(&self) -> Raise {
        if let Some(error) = lock(&self.last_error).clone() {
            return error.into();
        }
        let wait = self.wait;
        let text = format!(
            "could not connect to PostgreSQL within {wait:?}: raise the timeout, or let a lower connect_timeout in \
             the URL skip a host that doesn't respond"
        );
        Raise("Failed", text)
    }
}

const RETRY_AFTER: Duration = Duration::from_millis(250);
