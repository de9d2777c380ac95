//! Encodes and decodes gossip packets, plain or sealed.

use bytes::Bytes;
use quorate_core::ClusterId;
use quorate_wire::{DecodeError, EncodeError, Frame, FrameHeader, FrameKind, Limit};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::keyring::Keyring;
use crate::keyring::encryption::SealError;
use crate::transport::framing;

/// Encodes a value as the content of a packet.
///
/// # Errors
///
/// [`EncodeError`] if it is above 64 KiB or cannot be encoded. For a datagram it should have at
/// most [`PACKET_BYTES_MAX`](crate::PACKET_BYTES_MAX) bytes.
pub fn encode_packet<T: Serialize>(value: &T) -> Result<Vec<u8>, EncodeError> {
    Limit::Datagram.encode(value)
}

/// Decodes the content of a packet. Anyone may have sent it.
///
/// # Errors
///
/// [`DecodeError`]. Count it and drop the packet.
pub fn decode_packet<T: DeserializeOwned>(content: &[u8]) -> Result<T, DecodeError> {
    Limit::Datagram.decode(content)
}

/// Seals and opens packets for one cluster.
#[derive(Debug)]
pub(crate) struct Packets {
    keyring: Option<Keyring>,
    /// The purpose of the seal. It contains the cluster name, so that packets of another cluster
    /// with the same key do not open.
    purpose: Vec<u8>,
}

/// The name of an error in counters.
pub(crate) type Reason = &'static str;

impl Packets {
    pub(crate) fn new(keyring: Option<Keyring>, cluster_name: &str) -> Self {
        let purpose = [b"quorate packet of ", cluster_name.as_bytes()].concat();
        Self { keyring, purpose }
    }

    /// Whether only sealed packets are accepted.
    pub(crate) fn are_sealed(&self) -> bool {
        self.keyring.as_ref().is_some_and(|ring| !ring.accepts_plain())
    }

    /// The keyring for outgoing packets; `None` if they are sent plain.
    fn sealing(&self) -> Option<&Keyring> {
        self.keyring.as_ref().filter(|ring| !ring.sends_plain())
    }

    /// A datagram with `content`. A sealed datagram has no frame around it: the seal replaces
    /// checksum and magic, and space is scarce.
    pub(crate) fn datagram(&self, content: &[u8]) -> Result<Vec<u8>, Reason> {
        match self.sealing() {
            Some(ring) => ring.seal(&self.purpose, content).map_err(unsealed),
            // The frame names no cluster. An announcement must reach the nodes of another cluster,
            // so that they can answer with a refusal.
            None => framing::datagram(content).ok_or(TOO_LARGE),
        }
    }

    /// The content of a datagram, or the name of the broken rule.
    pub(crate) fn read_datagram(&self, bytes: &[u8]) -> Result<Bytes, Reason> {
        if Keyring::is_sealed(bytes) {
            return self.open(bytes);
        }
        let content = framing::read_datagram(bytes)?;
        self.admit_plain().map(|()| content)
    }

    /// The frame for a packet on a stream.
    pub(crate) fn frame(&self, content: &[u8]) -> Result<Bytes, Reason> {
        let mut frame = Vec::new();
        let framed = match self.sealing() {
            Some(ring) => {
                let sealed = ring.seal(&self.purpose, content).map_err(unsealed)?;
                FrameHeader::new(FrameKind::Sealed, ClusterId::NONE).encode_raw(&sealed, &mut frame)
            }
            None => FrameHeader::new(FrameKind::Datagram, ClusterId::NONE)
                .encode_raw(content, &mut frame),
        };
        framed.map(|()| Bytes::from(frame)).map_err(|_| TOO_LARGE)
    }

    /// The content of a frame on a stream, or the name of the broken rule.
    pub(crate) fn read_frame(&self, frame: Frame) -> Result<Bytes, Reason> {
        match frame.head.kind {
            FrameKind::Datagram => self.admit_plain().map(|()| frame.body),
            FrameKind::Sealed => self.open(&frame.body),
            _ => Err(framing::UNEXPECTED),
        }
    }

    fn open(&self, bytes: &[u8]) -> Result<Bytes, Reason> {
        let ring = self.keyring.as_ref().ok_or("no_key")?;
        let opened = ring.open(&self.purpose, bytes);
        opened.map(Bytes::from).map_err(|error| error.reason())
    }

    fn admit_plain(&self) -> Result<(), Reason> {
        let admitted = self.keyring.as_ref().is_none_or(Keyring::accepts_plain);
        if admitted { Ok(()) } else { Err("plain") }
    }
}

const fn unsealed(_: SealError) -> Reason {
    "no_randomness"
}

const TOO_LARGE: Reason = "too_large";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyring::{Key, Plain};

    fn ring(of: u8) -> Keyring {
        let mut bytes = [of; Key::BYTES];
        bytes[0] = !of;
        Keyring::new(&Key::from_bytes(bytes).unwrap())
    }

    fn read(to: &Packets, from: &Packets) -> Result<Bytes, Reason> {
        let datagram = to.read_datagram(&from.datagram(b"hi").unwrap());
        let mut decoder = quorate_wire::FrameDecoder::new(ClusterId(7));
        decoder.admit_gossip();
        decoder.push(&from.frame(b"hi").unwrap());
        let streamed = to.read_frame(decoder.next_frame().unwrap().unwrap());
        assert_eq!(datagram, streamed, "datagrams and streams follow the same rules");
        datagram
    }

    #[test]
    fn t8_each_reason_for_a_refused_packet_has_its_own_counter() {
        let hears = Ok(Bytes::from_static(b"hi"));
        let none = Packets::new(None, "shop");
        let with = |ring: &Keyring| Packets::new(Some(ring.clone()), "shop");
        let a = ring(1);
        let b = ring(2);
        assert_eq!(read(&none, &none), hears);
        assert_eq!(read(&with(&a), &with(&a)), hears);
        assert_eq!(read(&none, &with(&a)), Err("no_key"));
        assert_eq!(read(&with(&a), &none), Err("plain"));
        assert_eq!(read(&with(&a), &with(&b)), Err("unknown_key"));
        assert_eq!(read(&with(&a), &Packets::new(Some(a.clone()), "other")), Err("forged"));
        // Encryption is enabled in a running cluster. At each step all nodes accept each other's
        // packets.
        let mut before = none;
        let mut after = with(&a.clone().plain(Plain::Sent));
        for mode in [Plain::Accepted, Plain::Refused] {
            assert_eq!(read(&before, &after), hears);
            assert_eq!(read(&after, &before), hears);
            before = after;
            after = with(&ring(1).plain(mode));
        }
    }

    #[test]
    fn the_longest_packet_fits_the_smallest_ipv6_mtu() {
        let content = [7; crate::transport::PACKET_BYTES_MAX];
        let most = 1_280 - 40 - 8;
        assert_eq!(Packets::new(Some(ring(1)), "").datagram(&content).unwrap().len(), most);
        assert!(Packets::new(None, "").datagram(&content).unwrap().len() <= most);
    }
}
