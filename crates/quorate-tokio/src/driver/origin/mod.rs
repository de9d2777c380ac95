//! [`Origin`]: keeps the members of a standalone election or log from forming or following a second cluster.
//!
//! A cluster's *origin* is a random ID that it gets when it is created. It is the cluster ID of the handshake, so the
//! transport refuses the members of any other origin. A member without data has none, and receives no message until its
//! `search` has found one, by the `rule`.

mod file;
mod rule;
mod search;

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_core::{ClusterId, NodeId, Term};
use serde::de::DeserializeOwned;

use self::file::OriginFile;
use self::rule::RELEASED_ORIGIN;
pub use self::rule::{Admission, Newcomer};
use self::rule::{Members, Report};
use self::search::Search;
use crate::boxed_future::BoxedFuture;
use crate::peer_events::{PeerEvent, PeerEvents};
use crate::transport::peers::query::{Querier, Reporter};
use crate::transport::{BindError, Transport, TransportConfig};

/// The origin of one member. Drop it before the data directory is released; that waits for a write in progress.
#[derive(Debug)]
pub struct Origin {
    report: Arc<Mutex<Report>>,
    file: Arc<OriginFile>,
    /// The cluster that this member had entered at an earlier start, although it has no data.
    stored: Option<Admission>,
}

impl Origin {
    /// For a locked `data_dir`. `term` is that of its ballot, and `None` if the member has no data. Blocks.
    pub fn open(data_dir: &Path, term: Option<Term>) -> io::Result<Self> {
        let stored = OriginFile::read(data_dir)?;
        let origin = match (term, stored) {
            (None, _) => ClusterId::NONE,
            (Some(_), Some(stored)) => stored.origin,
            (Some(_), None) => RELEASED_ORIGIN,
        };
        let report = Report { origin, term: term.unwrap_or_default(), members: None, backs: None };
        let file = Arc::new(OriginFile::in_directory(data_dir)?);
        Ok(Self { report: Arc::new(Mutex::new(report)), file, stored })
    }

    /// Binds the transport of this member. If it has no data, polling the events searches for its cluster.
    pub async fn bind<M: DeserializeOwned>(
        &self,
        config: TransportConfig,
        newcomer: Newcomer,
        listed: BTreeMap<NodeId, String>,
    ) -> Result<(Transport, MemberEvents<M>), BindError> {
        let me = config.me.clone();
        let cluster = self.report.lock().origin;
        let is_empty = cluster == ClusterId::NONE;
        if is_empty && newcomer != Newcomer::Joiner && self.stored.is_none() {
            self.set_members(listed.keys());
        }
        let report = Arc::clone(&self.report);
        let encoded = move || report.lock().encode();
        let config = TransportConfig { cluster, ..config };
        let (transport, events) = Transport::bind_reporting(config, Reporter::of(encoded)).await?;
        let mut events = MemberEvents {
            events: PeerEvents::new(events),
            admission: Box::pin(pending()),
            search: None,
        };
        if is_empty {
            let querier = Querier::of(&transport);
            let report = Arc::clone(&self.report);
            let file = Arc::clone(&self.file);
            let search =
                Search { me, newcomer, listed, querier, report, file, has_seen_cluster: false };
            events.admission = Box::pin(search.clone().run(self.stored));
            events.search = Some(search);
        }
        Ok((transport, events))
    }

    /// Sets the members that this one reports to empty ones. `names` must be sorted.
    pub fn set_members<'a>(&self, names: impl IntoIterator<Item = &'a NodeId>) {
        self.report.lock().members = Some(Members::of(names));
    }

    /// Whether this member is in a cluster, but has no configuration yet.
    #[must_use]
    pub fn is_waiting_for_log(&self) -> bool {
        let report = self.report.lock();
        report.is_in_cluster() && report.members.is_none()
    }

    /// Raises the term that this member reports to empty ones.
    pub fn raise_term(&self, term: Term) {
        let mut report = self.report.lock();
        report.term = report.term.max(term);
    }
}

impl Drop for Origin {
    fn drop(&mut self) {
        self.file.close();
    }
}

/// The events of a member's transport, without the messages that arrive before it is in a cluster.
#[expect(missing_debug_implementations, reason = "it holds a future")]
pub struct MemberEvents<M> {
    events: PeerEvents<M>,
    admission: BoxedFuture<io::Result<Admission>>,
    /// `None` once this member is in a cluster.
    search: Option<Search>,
}

/// An item of [`MemberEvents`].
#[derive(Debug)]
pub enum MemberEvent<M> {
    /// An event of a peer.
    Peer(PeerEvent<M>),
    /// This member had no data, and has entered a cluster. It is reported again if it proves to be a first member later.
    Admitted(Admission),
    /// The origin could not be stored. No message follows.
    DiskFailed(io::Error),
}

impl<M: DeserializeOwned> MemberEvents<M> {
    /// Waits for the next event; `None` once the transport is closed. Cancel safe.
    pub async fn next(&mut self) -> Option<MemberEvent<M>> {
        let found = loop {
            tokio::select! {
                // Messages from before the admission must not be left in the queue.
                biased;
                event = self.events.next() => match event? {
                    PeerEvent::Message { .. } if self.search.is_some() => {}
                    event => return Some(MemberEvent::Peer(event)),
                },
                found = &mut self.admission => break found,
            }
        };
        self.admission = Box::pin(pending());
        if found.is_ok()
            && let Some(search) = self.search.take()
        {
            self.admission = Box::pin(search.until_first_member());
        }
        Some(found.map_or_else(MemberEvent::DiskFailed, MemberEvent::Admitted))
    }
}
