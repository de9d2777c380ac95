//! [`Threads`]: the threads that keep a node apart from its program and from its clients.

use std::io;

use quorate_tokio::RuntimeThread;

pub(super) struct Threads {
    /// Serves the clients of the cluster port, whose responses must not delay heartbeats.
    pub(super) clients: RuntimeThread,
    /// Runs the transport and the node's loop. It polls the clients' sockets too, so it ends last.
    pub(super) node: RuntimeThread,
}

impl Threads {
    /// Returns `None` in a simulated process, which has only one thread.
    pub(super) fn start() -> io::Result<Option<Self>> {
        let clients = RuntimeThread::start("quorate-clients")?;
        let node = RuntimeThread::start("quorate-node")?;
        Ok(clients.zip(node).map(|(clients, node)| Self { clients, node }))
    }

    /// Ends the threads after the connections have had a turn to send their last responses.
    pub(super) async fn end(self) {
        // An error means that the thread has ended already.
        let _ = self.clients.handle().spawn(tokio::task::yield_now()).await;
    }
}
