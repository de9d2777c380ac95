//! Opens a client of a remote cluster.

use std::path::PathBuf;

use pyo3::prelude::*;
use quorate::internal::connect_within;

use quorate_client::Client;

use crate::bridge::call::Call;
use crate::bridge::value::{Raise, Value};
use crate::connection::Connection;
use crate::state::{State, seconds};

#[pyfunction]
pub(crate) fn connect(
    addresses: Vec<String>,
    cluster_name: String,
    token: Option<String>,
    tls_ca: Option<PathBuf>,
    timeout: f64,
) -> Call {
    let wait = seconds(timeout);
    let mut builder = Client::builder().connect_within(wait);
    if let Some(token) = token {
        builder = builder.token(token);
    }
    if let Some(file) = tls_ca {
        builder = builder.tls_ca(file);
    }
    Call::new(async move {
        let client = builder.cluster_name(cluster_name).connect(addresses).await;
        let client = client.map_err(|error| Raise::failed(&error))?;
        Ok(opened(client.state().within(wait)))
    })
}

#[pyfunction]
pub(crate) fn connect_url(url: String, timeout: f64) -> Call {
    let wait = seconds(timeout);
    Call::new(async move { Ok(opened(connect_within(&url, Some(wait)).await?.within(wait))) })
}

fn opened(state: quorate::State) -> Value {
    Value::object(State::open(Connection::open(state, None)))
}
