//! Shrinks limits in simulations, so that a short run reaches them.

/// The limit `real`, or `small` in a simulated run that shrinks the limits called `name`.
///
/// Unlike [`buggify`](crate::buggify()), the result is the same on all nodes and throughout a run. Without the `rare`
/// feature it is always `real`.
#[inline]
#[must_use]
#[cfg_attr(not(feature = "rare"), expect(unused_variables, clippy::missing_const_for_fn))]
pub fn limit<T: Copy>(name: &str, real: T, small: T) -> T {
    #[cfg(feature = "rare")]
    if SHRUNK.with_borrow(|names| names.contains(&name)) {
        return small;
    }
    real
}

/// Shrinks the limits with these names on this thread, and restores all others.
#[cfg(feature = "rare")]
pub fn shrink_limits(names: Vec<&'static str>) {
    SHRUNK.set(names);
}

#[cfg(feature = "rare")]
thread_local! {
    static SHRUNK: std::cell::RefCell<Vec<&'static str>> = const { std::cell::RefCell::new(Vec::new()) };
}

#[cfg(all(test, feature = "rare"))]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_limits_shrink_and_only_until_they_are_restored() {
        shrink_limits(vec!["queue"]);
        assert_eq!((limit("queue", 100, 2), limit("pool", 100, 2)), (2, 100));
        shrink_limits(Vec::new());
        assert_eq!(limit("queue", 100, 2), 100);
    }
}
