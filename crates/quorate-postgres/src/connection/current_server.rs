//! [`CurrentServer`]: keeps the connections to a database on the same server.
//!
//! A former primary that is still running keeps responding to reads, so nothing else would move that connection after
//! the one for writes has reached the new primary.

use std::time::SystemTime;

use parking_lot::Mutex;

use super::fault::Fault;
use super::schema::respond;
use super::session::Session;

/// The server that the newest connection has reached.
#[derive(Default)]
pub(super) struct CurrentServer(Mutex<Option<ServerId>>);

/// When a server was started. Its address may be a proxy's, and its standbys share its system identifier.
///
/// A connection to a pooler can outlive its server. It is then replaced once without need, which is harmless.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ServerId(SystemTime);

impl ServerId {
    pub(super) async fn of(session: &Session) -> Result<Self, Fault> {
        let query = session.client().query_typed_one("SELECT pg_postmaster_start_time()", &[]);
        Ok(Self(respond(query).await?.get(0)))
    }
}

impl CurrentServer {
    /// Makes the server of a new `session` the current one.
    pub(super) async fn follow(&self, session: &Session) -> Result<ServerId, Fault> {
        let server = ServerId::of(session).await?;
        *self.0.lock() = Some(server);
        Ok(server)
    }

    pub(super) fn is(&self, server: ServerId) -> bool {
        *self.0.lock() == Some(server)
    }
}
