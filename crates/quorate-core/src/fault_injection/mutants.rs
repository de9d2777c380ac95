//! Seeded bugs for mutation tests, chosen at run time. Compiled only with feature `mutants`.

use std::cell::{Cell, RefCell};

thread_local! {
    /// Whether a bug is chosen. Each line with a seeded bug reads this flag first, because it is
    /// cheap.
    static ANY: Cell<bool> = const { Cell::new(false) };
    static CHOSEN: RefCell<Option<String>> = const { RefCell::new(None) };
    static REACHED: Cell<u64> = const { Cell::new(0) };
}

/// Switches the seeded bug `name` on for this thread; `None` switches all seeded bugs off.
pub fn choose_mutant(name: Option<&str>) {
    ANY.set(name.is_some());
    CHOSEN.set(name.map(str::to_owned));
    REACHED.set(0);
}

/// The seeded bug that is switched on for this thread.
#[must_use]
pub fn chosen_mutant() -> Option<String> {
    CHOSEN.with_borrow(Clone::clone)
}

/// Whether `name` is the chosen bug. If it is, counts that its line was reached.
#[inline]
#[must_use]
pub fn mutant_active(name: &str) -> bool {
    ANY.get() && is_chosen(name)
}

#[cold]
fn is_chosen(name: &str) -> bool {
    let active = CHOSEN.with_borrow(|chosen| chosen.as_deref() == Some(name));
    REACHED.set(REACHED.get() + u64::from(active));
    active
}

/// The number of times that the line of the chosen bug was reached on this thread.
#[must_use]
pub fn mutant_reached() -> u64 {
    REACHED.get()
}
