//! Labels of metrics, and the names of states.

use prometheus_client::encoding::EncodeLabelSet;
use quorate::GossipState;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Peer {
    pub(crate) node: String,
}

/// Escapes the value of a label. `prometheus_client` doesn't, and Prometheus rejects a page with an
/// unescaped quote.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n")
}

/// The name of a gossip state in the API.
pub(crate) const fn gossip_state(state: GossipState) -> &'static str {
    match state {
        GossipState::Alive => "alive",
        GossipState::Suspect => "suspect",
        GossipState::Dead => "dead",
        GossipState::Left => "left",
    }
}

#[cfg(test)]
mod tests {
    use super::escaped;

    #[test]
    fn quotes_backslashes_and_newlines_in_labels_are_escaped() {
        assert_eq!(escaped("my \"own\"\\\n"), r#"my \"own\"\\\n"#);
    }
}
