//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::{Instant, renamed};

use crate::applier::background_work::{BackgroundWork, WorkResult};
use crate::node::NodeMachine;

renamed!(type EncodedState = BackgroundWork);
renamed!(type DecodedState = WorkResult);

impl BackgroundWork {
    renamed!(#[must_use] fn decode(self) -> WorkResult = run);
}

impl NodeMachine {
    renamed!(
        fn lacking_format_3(&self) -> impl Iterator<Item = &quorate_core::NodeId>
            = lacking_next_format
    );
    renamed!(#[must_use] const fn keeps_lead_until(&self) -> Instant = keeps_leadership_until);
    renamed!(#[must_use] fn is_handing_over(&self) -> bool = is_transferring_leadership);
    renamed!(#[must_use] fn hand_over_patience(&self) -> std::time::Duration = transfer_patience);
    renamed!(#[must_use] const fn is_mustered(&self) -> bool = is_disk_trusted);
    renamed!(#[must_use] const fn must_start_again(&self) -> bool = must_restart);
}
