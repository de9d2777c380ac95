//! Warns if the API is configured, but the program serves none.

use std::sync::Arc;
use std::time::Duration;

use quorate_config::internal::api_options;

use crate::runtime::handles::Node;
use crate::runtime::inner::Inner;

/// For the crate `quorate-api`: from now on the options of the API have an effect.
pub fn set_api_served<S>(node: &Node<S>) {
    node.inner.symptoms.set_api_served();
}

pub(crate) async fn warn(inner: Arc<Inner>) {
    let options = api_options(&inner.config);
    if options.is_empty() {
        return;
    }
    tokio::select! {
        biased;
        () = tokio::time::sleep(PATIENCE) => {}
        _ = inner.stop.ended().wait() => return,
    }
    if !inner.symptoms.has_api() {
        tracing::warn!(
            options = options.join(", "),
            "these options have no effect, because this program serves no API: add the crate `quorate-api`, and \
             start the node with `quorate_api::start(Node::builder(config))`"
        );
    }
}

/// How long a program may take to serve the API after the start of the node.
const PATIENCE: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use quorate_config::Config;
    use quorate_config::internal::api_options;

    #[test]
    fn only_options_that_are_set_cause_the_warning() {
        let config = Config::builder();
        assert!(api_options(&config.clone().build().unwrap()).is_empty());
        let config = config.api_bind("127.0.0.1:0".parse().unwrap()).build().unwrap();
        assert_eq!(api_options(&config), ["api.address", "api.port"]);
    }
}
