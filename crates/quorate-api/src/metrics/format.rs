//! The two text formats in which collectors ask for metrics.

use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use prometheus_client::encoding::{prometheus_text, text};
use prometheus_client::registry::Registry;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Format {
    OpenMetrics,
    /// The older format, which all collectors read.
    Prometheus,
}

impl Format {
    pub(crate) fn accepted(headers: &HeaderMap) -> Self {
        let mut accepted = headers.get_all(header::ACCEPT).iter().filter_map(|it| it.to_str().ok());
        if accepted.any(|it| it.to_ascii_lowercase().contains("application/openmetrics-text")) {
            Self::OpenMetrics
        } else {
            Self::Prometheus
        }
    }

    pub(crate) fn encode(self, registry: &Registry) -> String {
        let mut page = String::new();
        // Writing to a `String` cannot fail.
        let _ = match self {
            Self::OpenMetrics => text::encode(&mut page, registry),
            Self::Prometheus => prometheus_text::encode(&mut page, registry),
        };
        page
    }

    pub(crate) fn response(self, page: String) -> Response {
        let content_type = match self {
            Self::OpenMetrics => OPEN_METRICS,
            Self::Prometheus => prometheus_text::CONTENT_TYPE,
        };
        ([(header::CONTENT_TYPE, content_type)], page).into_response()
    }
}

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
