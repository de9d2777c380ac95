//! [`forward!`]: the part that all wrappers of a link share.

/// Implements the named methods of `Link` by passing them to `self.link`, whose type is `L`.
///
/// A wrapper lists them, because the tests differ in which provided methods keep their defaults.
macro_rules! forward {
    (types) => {
        type WriteError = L::WriteError;
        type ReadError = L::ReadError;
        type Released = L::Released;
        type Watch = L::Watch;

        fn released(result: Result<bool, L::WriteError>) -> L::Released {
            L::released(result)
        }
    };
    (write) => {
        forward!(async fn write(
            command: quorate_kv::Command,
            level: Option<quorate_core::ConsistencyLevel>,
            wait: Duration
        ) -> Result<quorate_kv::WriteResponse, L::WriteError>);
    };
    (read) => {
        forward!(async fn read(
            query: quorate_kv::Query,
            level: quorate_kv::ReadLevel,
            wait: Duration
        ) -> Result<(quorate_kv::Found, quorate_kv::Revision), L::ReadError>);
    };
    (take_lock) => {
        forward!(async fn take_lock(call: quorate::parts::TakeLock)
            -> Result<quorate::parts::TakenLock, quorate_kv::LockError>);
    };
    (changed) => {
        forward!(async fn changed(prefix: &str, seen: u64, wait: Duration)
            -> Result<u64, quorate_core::Unanswered>);
    };
    (watch) => { forward!(fn watch(prefix: bytes::Bytes, seen: quorate_kv::Seen) -> L::Watch); };
    (seen) => { forward!(fn seen() -> quorate_kv::Revision); };
    (spawn) => { forward!(fn spawn(task: impl Future<Output = ()> + Send + 'static)); };
    (node_here) => { forward!(fn node_here() -> Option<&quorate_core::NodeId>); };
    (pools) => { forward!(fn pools() -> Option<&quorate::parts::Pools>); };
    (async fn $name:ident($($argument:ident: $type:ty),*) -> $output:ty) => {
        async fn $name(&self, $($argument: $type),*) -> $output {
            self.link.$name($($argument),*).await
        }
    };
    (fn $name:ident($($argument:ident: $type:ty),*) $(-> $output:ty)?) => {
        fn $name(&self, $($argument: $type),*) $(-> $output)? {
            self.link.$name($($argument),*)
        }
    };
    ($first:ident, $($others:ident),+) => {
        forward!($first);
        forward!($($others),+);
    };
}

pub(crate) use forward;
