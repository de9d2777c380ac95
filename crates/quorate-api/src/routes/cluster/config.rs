//! `/v1/config`: the options of this node, with their origins, and its size limits.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::Response;
use quorate::internal::current_config;
use quorate_config::ConfigOption;
use serde::Serialize;

use crate::app::App;
use crate::http::meta::ok;
use crate::request_limits::BODY_MAX;

#[derive(Debug, Serialize)]
struct ConfigBody {
    options: BTreeMap<&'static str, OptionBody>,
    limits: LimitsBody,
}

#[derive(Debug, Serialize)]
struct OptionBody {
    value: String,
    origin: String,
    about: &'static str,
}

#[derive(Debug, Serialize)]
struct LimitsBody {
    key_bytes: u64,
    value_bytes: u64,
    request_bytes: usize,
}

/// `GET /v1/config`
pub(crate) async fn config(State(app): State<App>) -> Response {
    let config = current_config(&app.node);
    let options = config.options().map(|ConfigOption { name, about, value, origin, .. }| {
        let origin = origin.map_or_else(|| "default".to_owned(), |origin| origin.to_string());
        (name, OptionBody { value, origin, about })
    });
    let limits = quorate_kv::Limits::default();
    let limits = LimitsBody {
        key_bytes: limits.key_bytes_max,
        value_bytes: limits.value_bytes_max,
        request_bytes: BODY_MAX,
    };
    ok(&app, ConfigBody { options: options.collect(), limits })
}
