//! Recognises an older copy of a disk that lacks no promised data.

use quorate_core::Recovered;
use quorate_sim_engine::Seat;

use super::Checks;
use crate::node::program::NodeProgram;

impl Checks {
    /// A node started. If its disk is an older copy that lacks nothing that counts, the copy is
    /// treated as the original.
    pub(super) fn check_old_copy(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
        recovered: &Recovered,
    ) {
        if program.is_on_copy() && self.disks.is_whole_copy(seat, program.disk(), recovered) {
            program.trust_copy();
        }
    }
}
