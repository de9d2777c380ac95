//! The names of the nodes: seat 0 is `a`, seat 1 is `b`, and so on.

use quorate_core::NodeId;

pub(crate) fn ids(nodes: u8) -> Vec<NodeId> {
    let ids = (0..nodes).map(|seat| NodeId::new(&name(seat).to_string()));
    ids.collect::<Result<_, _>>().expect("letters are node ids")
}

/// The letter that names a seat.
pub(crate) fn name(seat: u8) -> char {
    char::from(b'a' + seat)
}

/// The seat that a letter names.
pub(crate) fn seat(id: &NodeId) -> u8 {
    id.as_str().bytes().next().map_or(0, |letter| letter.saturating_sub(b'a'))
}
