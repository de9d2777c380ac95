//! [`Connections`]: tells a connection that was reset before its request from one that was reset afterwards.

use std::io::{self, ErrorKind};

use ureq::Error;
use ureq::unversioned::transport::{ConnectionDetails, Connector, DefaultConnector};

/// A stopping node resets a connection that arrives just as it closes its port. No request was sent if that happens in the
/// TLS handshake, so it counts as a refusal, and a write goes to the next node.
#[derive(Debug, Default)]
pub(super) struct Connections(DefaultConnector);

impl Connector for Connections {
    type Out = <DefaultConnector as Connector>::Out;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        chained: Option<()>,
    ) -> Result<Option<Self::Out>, Error> {
        self.0.connect(details, chained).map_err(|error| match error {
            Error::Io(error)
                if [ErrorKind::ConnectionReset, ErrorKind::BrokenPipe].contains(&error.kind()) =>
            {
                io::Error::new(ErrorKind::ConnectionRefused, error).into()
            }
            error => error,
        })
    }
}
