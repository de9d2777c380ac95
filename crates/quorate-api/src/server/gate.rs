//! [`Gate`]: the routes of a server, behind its tokens and its audit log.

use std::fmt::Display;

use axum::Router;
use axum::body::HttpBody;
use axum::extract::Request;
use axum::http::header;
use axum::response::Response;
use bytes::Bytes;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;

use super::audit::AuditLog;
use super::{auth, header_checks};
use crate::http::body;
use crate::http::caller::Caller;
use crate::http::responder::Responder;
use crate::routes::access::{Audit, RouteClass, RouteClasses};

/// The only way to a handler leads through [`admit`](Self::admit) and then [`call`](Self::call).
pub(super) struct Gate {
    routes: TowerToHyperService<Router>,
    classes: RouteClasses,
    log: AuditLog,
}

/// The proof that a request was admitted.
pub(super) struct Pass {
    caller: Caller,
    audit: Audit,
}

impl Gate {
    pub(super) fn new(routes: Router, classes: RouteClasses) -> Self {
        Self { routes: TowerToHyperService::new(routes), classes, log: AuditLog::default() }
    }

    /// Passes on a request that has the token that it needs, or else a `Host` that needs none.
    pub(super) async fn admit<B>(
        &self,
        app: &dyn Responder,
        request: hyper::Request<B>,
    ) -> Result<(hyper::Request<B>, Pass), Response>
    where
        B: HttpBody<Data = Bytes> + Unpin,
        B::Error: Display,
    {
        let RouteClass { access, audit } = self.classes.of(request.uri());
        let refused = match auth::admit(app, access, &request) {
            Ok(token) => match header_checks::refuse_foreign_host(app, access, &request) {
                Some(refused) => refused,
                None => {
                    let caller = Caller::of(&request, token);
                    return Ok((request, Pass { caller, audit }));
                }
            },
            Err(refusal) => {
                if let Some(token) = refusal.sent {
                    self.log.refused(&request, token);
                }
                refusal.response
            }
        };
        // With `Expect: 100-continue` the client waits for this response, and sends no body after it.
        if !request.headers().contains_key(header::EXPECT) {
            body::discard(app, request.into_body()).await;
        }
        Err(refused)
    }

    /// Runs the handler of a request whose body has been read.
    pub(super) async fn call(
        &self,
        mut request: Request,
        Pass { caller, audit }: Pass,
    ) -> Response {
        request.extensions_mut().insert(caller);
        let (request, logged) = self.log.record(audit, caller, request).await;
        let Ok(response) = self.routes.call(request).await;
        if let Some(logged) = logged {
            logged.conclude(response.status());
        }
        response
    }
}
