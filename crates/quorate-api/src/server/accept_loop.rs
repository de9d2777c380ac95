//! Accepts API connections, and limits their number, their idle time and slow readers.

use std::convert::Infallible;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use quorate_tls::ServerTls;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::connection_limit::{Activity, Connections, Slot};
use super::idle_tracking::{Responding, TrackedBody, TrackedStream};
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
    let graceful = GracefulShutdown::new();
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
            () = &mut stop => break,
            slot = connections.admit() => slot,
        };
        // Each response is written at once, so Nagle's algorithm would only delay it.
        let _ = stream.set_nodelay(true);
        let stream = WriteTimeout::new(stream, PIECE_MAX);
        tokio::spawn(serve_connection(
            stream,
            from,
            slot,
            api.clone(),
            tls.clone(),
            graceful.watcher(),
        ));
    }
    drop((listener, bound));
    graceful.shutdown().await;
}

/// Serves one connection until it ends or has to make room for another one.
async fn serve_connection(
    stream: WriteTimeout<TcpStream>,
    from: SocketAddr,
    slot: Slot,
    api: impl Answer,
    tls: Option<ServerTls>,
    watcher: Watcher,
) {
    let activity = slot.activity();
    let served = async {
        let Some(tls) = tls else { return serve_http(stream, api, activity, watcher).await };
        match timeout(HANDSHAKE_MAX, tls.accept(stream)).await {
            Ok(Ok(stream)) => serve_http(stream, api, activity, watcher).await,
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

/// Answers the requests of one connection.
async fn serve_http<S>(stream: S, api: impl Answer, activity: &Arc<Activity>, watcher: Watcher)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(IDLE_MAX).max_buf_size(BUFFER_MAX);
    let service = service_fn(|request| {
        activity.requested();
        let api = api.clone();
        let activity = Arc::clone(activity);
        async {
            let response = api.answer(request).await;
            Ok::<_, Infallible>(response.map(|body| TrackedBody::new(body, Responding(activity))))
        }
    });
    let stream = TrackedStream::new(stream, Arc::clone(activity));
    // Errors are the client's fault: it closed the connection or sent invalid HTTP.
    let _ = watcher.watch(http.serve_connection(TokioIo::new(stream), service)).await;
}

/// How long the TLS handshake may take.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// How long a connection may be idle, or may take to send the head of a request. Common clients
/// close idle connections after 90 s, and load balancers after 600 s. The longer limit here lets them
/// close first.
const IDLE_MAX: Duration = Duration::from_secs(620);

/// The buffer of a connection, which counts towards no other limit. The head of a request must fit into it.
const BUFFER_MAX: usize = 64 << 10;

/// How long a client may take to read 256 KiB of a response. The limit also applies to a terminal
/// pager that waits for its user.
const PIECE_MAX: Duration = Duration::from_secs(30);

const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
