//! Superseded calls, so that programs written for them keep working.

use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};

use super::{Connection, endpoint_for};

#[doc(hidden)]
impl Connection {
    /// Spreads calls over the nodes at `urls`, and connects when the first call needs it.
    ///
    /// # Errors
    ///
    /// The first address that is not an `http://` URL.
    #[deprecated(note = "calls that meet a node that is down fail: use `open` for one node")]
    pub fn balanced(urls: impl IntoIterator<Item = String>) -> Result<Self, String> {
        let endpoints = urls.into_iter().map(|url| endpoint_for("http", &url));
        let endpoints: Vec<Endpoint> = endpoints.collect::<Result<_, _>>()?;
        Ok(Self { grpc: Grpc::new(Channel::balance_list(endpoints.into_iter())), check: None })
    }
}
