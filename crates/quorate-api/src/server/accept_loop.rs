//! Accepts API connections, and limits their number, their idle time and slow readers.

use std::convert::Infallible;
use std::future::Future;
use std::iter;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::ConnectInfo;
use axum::http::{HeaderValue, header};
use axum::response::Response;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_tls::ServerTls;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::timeout;

use super::connection_limit::{Activity, Connections, Slot};
use super::idle_tracking::{Responding, TrackedBody, TrackedStream};
use super::oversized_head::{self, HEAD_MAX};
use super::write_timeout::WriteTimeout;

/// What a server does with each request.
pub(crate) trait Answer: Clone + Send + Sync + 'static {
    fn answer(self, request: Request<Incoming>) -> impl Future<Output = Response> + Send;
}

/// Serves the API until `stop`. Then it closes the port, drops `bound`, and completes the open requests.
///
/// At most `connections_max` connections are served, because each uses a file descriptor that the journal may need for
/// its next segment. Further ones replace idle connections, or wait in the kernel's queue.
pub(crate) async fn serve(
    (listener, bound): (TcpListener, oneshot::Sender<()>),
    api: impl Answer,
    tls: Option<ServerTls>,
    connections_max: usize,
    stop: impl Future<Output = ()>,
) {
    let mut connections = Connections::new(connections_max);
    // Each connection has a receiver until it ends.
    let draining = watch::Sender::new(());
    let start = |(stream, from): (TcpStream, SocketAddr), slot| {
        // Each response is written at once, so Nagle's algorithm would only delay it.
        let _ = stream.set_nodelay(true);
        let stream = WriteTimeout::new(stream, PIECE_MAX);
        let draining = draining.subscribe();
        tokio::spawn(serve_connection(stream, from, slot, api.clone(), tls.clone(), draining));
    };
    let mut stop = pin!(stop);
    loop {
        let accepted = tokio::select! {
            biased;
            () = &mut stop => break,
            accepted = listener.accept() => accepted,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                // The connection stays in the queue, so an immediate retry would spin.
                tracing::warn!(%error, "cannot accept an API connection; trying again");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        quorate_core::descriptors::note(&stream);
        let slot = tokio::select! {
            biased;
            slot = connections.admit() => slot,
            () = &mut stop => break,
        };
        start((stream, from), slot);
    }
    let queued = close(listener);
    drop(bound);
    for accepted in queued {
        let Ok(slot) = timeout(Duration::ZERO, connections.admit()).await else { break };
        start(accepted, slot);
    }
    draining.send_replace(());
    draining.closed().await;
}

/// Closes the port, and returns the connections in its queue. Their clients couldn't tell a reset from a lost response.
fn close(listener: TcpListener) -> Vec<(TcpStream, SocketAddr)> {
    // Unlike tokio, this asks the kernel even if it hasn't reported a connection yet.
    let Ok(listener) = listener.into_std() else { return Vec::new() };
    let accept = || {
        let (stream, from) = listener.accept().ok()?;
        stream.set_nonblocking(true).ok()?;
        quorate_core::descriptors::note(&stream);
        Some((TcpStream::from_std(stream).ok()?, from))
    };
    iter::from_fn(accept).take(QUEUED_MAX).collect()
}

/// Serves one connection until it ends or has to make room for another one.
async fn serve_connection(
    stream: WriteTimeout<TcpStream>,
    from: SocketAddr,
    slot: Slot,
    api: impl Answer,
    tls: Option<ServerTls>,
    draining: watch::Receiver<()>,
) {
    let activity = slot.activity();
    let served = async {
        let Some(tls) = tls else { return serve_http(stream, from, api, activity, draining).await };
        match timeout(HANDSHAKE_MAX, tls.accept(stream)).await {
            Ok(Ok(stream)) => serve_http(stream, from, api, activity, draining).await,
            Ok(Err(error)) => tracing::debug!(%from, %error, "an API connection without TLS"),
            Err(_) => {}
        }
    };
    tokio::select! {
        // A request that has just arrived keeps the connection open.
        biased;
        () = served => {}
        () = activity.must_close() => {}
    }
}

/// Answers the requests of one connection. Once `draining` changes, it completes only the open one, or the first.
async fn serve_http<S>(
    stream: S,
    from: SocketAddr,
    api: impl Answer,
    activity: &Arc<Activity>,
    mut draining: watch::Receiver<()>,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(IDLE_MAX).max_buf_size(HEAD_MAX);
    let has_request = Notify::new();
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(ConnectInfo(from));
        has_request.notify_one();
        activity.requested();
        let api = api.clone();
        let activity = Arc::clone(activity);
        async {
            let mut response = api.answer(request).await;
            if activity.gives_way() {
                response
                    .headers_mut()
                    .insert(header::CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, Infallible>(response.map(|body| TrackedBody::new(body, Responding(activity))))
        }
    });
    let stream = TrackedStream::new(stream, Arc::clone(activity));
    let mut connection = http.serve_connection(TokioIo::new(stream), service);
    let must_end = async {
        let _ = draining.changed().await;
        // Clients expect an idle connection to be closed, but repeat no write that fails on a new one.
        let _ = timeout(FIRST_REQUEST_MAX, has_request.notified()).await;
    };
    // Errors are the client's fault: it closed the connection or sent invalid HTTP.
    let is_draining = tokio::select! {
        biased;
        _ = &mut connection => false,
        () = must_end => true,
    };
    if is_draining {
        Pin::new(&mut connection).graceful_shutdown();
        let _ = (&mut connection).await;
    }
    let stream = connection.into_parts().io.into_inner();
    if let Some(stream) = stream.with_oversized_head() {
        let _ = oversized_head::explain(stream).await;
    }
}

/// How long the TLS handshake may take.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// How long a connection may be idle, or may take to send the head of a request. Common clients
/// close idle connections after 90 s, and load balancers after 600 s. The longer limit here lets them
/// close first.
const IDLE_MAX: Duration = Duration::from_secs(620);

/// How long a client may take to read 256 KiB of a response. The limit also applies to a terminal
/// pager that waits for its user.
const PIECE_MAX: Duration = Duration::from_secs(30);

/// How long a stopping server waits for the first request of a connection.
const FIRST_REQUEST_MAX: Duration = Duration::from_secs(3);

/// How many queued connections a stopping server still accepts. Each needs a file descriptor.
const QUEUED_MAX: usize = 32;

const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
