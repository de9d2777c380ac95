//! [`Seat`]: the index of a node in a run, and sets of nodes.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The index of a node in a run, from 0. Written `n0`, `n1` and so on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Seat(pub u8);

impl Seat {
    /// The most nodes of a run.
    pub const COUNT_MAX: u8 = 64;

    /// The number of the seat, for indexing.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

impl fmt::Display for Seat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// The text is not the name of a node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a node: write `n` and a number from 0 to 63")]
pub struct InvalidSeat(String);

impl FromStr for Seat {
    type Err = InvalidSeat;

    fn from_str(text: &str) -> Result<Self, InvalidSeat> {
        let number = text.strip_prefix('n').and_then(|number| number.parse().ok());
        number
            .filter(|number| *number < Self::COUNT_MAX)
            .map(Self)
            .ok_or_else(|| InvalidSeat(text.chars().take(20).collect()))
    }
}

impl TryFrom<String> for Seat {
    type Error = InvalidSeat;

    fn try_from(text: String) -> Result<Self, InvalidSeat> {
        text.parse()
    }
}

impl From<Seat> for String {
    fn from(seat: Seat) -> Self {
        seat.to_string()
    }
}

/// A set of nodes.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(from = "Vec<Seat>", into = "Vec<Seat>")]
pub struct SeatSet(u64);

impl SeatSet {
    /// The empty set.
    pub const NONE: Self = Self(0);

    /// The first `count` nodes.
    #[must_use]
    pub const fn first(count: u8) -> Self {
        Self(if count >= Seat::COUNT_MAX { u64::MAX } else { (1 << count) - 1 })
    }

    /// Only `seat`.
    #[must_use]
    pub const fn only(seat: Seat) -> Self {
        Self(1 << (seat.0 % Seat::COUNT_MAX))
    }

    /// Whether the set contains `seat`.
    #[must_use]
    pub const fn contains(self, seat: Seat) -> bool {
        self.0 & Self::only(seat).0 != 0
    }

    /// This set with `seat` added.
    #[must_use]
    pub const fn with(self, seat: Seat) -> Self {
        Self(self.0 | Self::only(seat).0)
    }

    /// The nodes in either set.
    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// The nodes in this set but not in `other`.
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// The nodes in both sets.
    #[must_use]
    pub const fn within(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The number of nodes.
    #[must_use]
    pub const fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Whether the set is empty.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The nodes in ascending order.
    pub fn iter(self) -> impl Iterator<Item = Seat> {
        let mut rest = self;
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let next = Seat(rest.0.trailing_zeros() as u8);
            rest = rest.minus(Self::only(next));
            Some(next)
        })
    }
}

impl FromIterator<Seat> for SeatSet {
    fn from_iter<I: IntoIterator<Item = Seat>>(seats: I) -> Self {
        seats.into_iter().fold(Self::NONE, Self::with)
    }
}

impl From<Vec<Seat>> for SeatSet {
    fn from(seats: Vec<Seat>) -> Self {
        seats.into_iter().collect()
    }
}

impl From<SeatSet> for Vec<Seat> {
    fn from(set: SeatSet) -> Self {
        set.iter().collect()
    }
}
