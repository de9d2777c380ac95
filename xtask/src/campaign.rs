//! `cargo xtask campaign bugs`: checks that random runs find each seeded bug.

use crate::cargo::succeeds;
use crate::parts::all_pass;
use crate::searches::Tools;

/// Whether random runs find each seeded bug. A bug of the cluster must show without debug assertions.
pub(crate) fn find_seeded_bugs() -> bool {
    let find = |tools: Option<Tools>, option| {
        tools.is_some_and(|tools| succeeds(tools.command().args(["sim", "--mutants", option])))
    };
    all_pass([
        find(Tools::unchecked(), "--budget=10m"),
        find(Tools::checked(), "--scenario=product"),
    ])
}
