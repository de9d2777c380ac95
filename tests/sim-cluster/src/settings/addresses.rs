//! The network addresses of the nodes. A fault can move a node to an address that another one had.

use std::cell::RefCell;
use std::net::{Ipv4Addr, SocketAddr};

use quorate_core::Rng;
use quorate_sim_engine::Seat;

/// The address of every seat, shared by all nodes of a run.
#[derive(Debug, Clone)]
pub(crate) struct AddressBook(RefCell<Book>);

#[derive(Debug, Clone)]
struct Book {
    /// The host number of each seat.
    hosts: Vec<u8>,
    /// Host numbers that a node gave up.
    free: Vec<u8>,
    next: u8,
}

/// The cluster port of all nodes.
pub(crate) const PORT: u16 = 7946;

impl AddressBook {
    pub(crate) fn new(nodes: u8) -> Self {
        Self(RefCell::new(Book { hosts: (0..nodes).collect(), free: Vec::new(), next: nodes }))
    }

    /// The first address of a seat.
    pub(crate) fn first(seat: Seat) -> SocketAddr {
        host(seat.0)
    }

    /// The current address of a seat.
    pub(crate) fn of(&self, seat: Seat) -> SocketAddr {
        host(self.0.borrow().hosts[seat.index()])
    }

    /// The seat at an address.
    pub(crate) fn seat_at(&self, address: SocketAddr) -> Option<Seat> {
        let book = self.0.borrow();
        let place = book.hosts.iter().position(|number| host(*number) == address);
        place.map(|place| Seat(place as u8))
    }

    /// Gives a seat another address: one that another node gave up, or a new one. Other nodes may
    /// take over the old address only if `is_free`.
    pub(crate) fn renew(
        &self,
        seat: Seat,
        rng: &mut Rng,
        is_free: impl FnOnce(SocketAddr) -> bool,
    ) {
        let mut book = self.0.borrow_mut();
        let number = if !book.free.is_empty() && (rng.chance(500_000) || book.next == u8::MAX) {
            let place = rng.index(book.free.len());
            book.free.swap_remove(place)
        } else {
            book.next += 1;
            book.next - 1
        };
        let old = std::mem::replace(&mut book.hosts[seat.index()], number);
        if is_free(host(old)) {
            book.free.push(old);
        }
    }
}

fn host(number: u8) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::new(10, 0, 0, number.wrapping_add(1)), PORT))
}
