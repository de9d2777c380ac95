//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::renamed;

use super::{Actions, ClientAnswer, LiveNodes, MachineEvent};

renamed!(type Happened<'a> = MachineEvent);
renamed!(type Wants = Actions);
renamed!(type Told = ClientAnswer);
renamed!(type Live<'a, M> = LiveNodes);

impl<'a, M> LiveNodes<'a, M> {
    renamed!(#[must_use] const fn told(&self) -> &'a [ClientAnswer] = answers);
}
