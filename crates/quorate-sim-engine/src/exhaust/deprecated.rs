//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::renamed;

use super::{Actor, Counterexample, TransitionCache};

renamed!(type Broken = Counterexample);
renamed!(type Memory<A> = TransitionCache);

impl<A: Actor> TransitionCache<A> {
    renamed!(
        fn audit(&mut self, same: impl Fn(&A::Input, &A::Output, &A::Output) -> bool) -> (u64, Option<(u32, A::Input)>)
            = verify_fingerprint
    );
}
