//! The progress of long commands. It is drawn on standard error if that is a terminal, and vanishes when it is dropped.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// Counts keys, whose total is unknown.
pub(crate) fn keys(action: &'static str) -> ProgressBar {
    styled(ProgressBar::no_length(), action, "{msg}: {human_pos} keys")
}

/// Shows which share of `total` steps is done.
pub(crate) fn share(action: &'static str, total: u64) -> ProgressBar {
    styled(ProgressBar::new(total), action, "{msg}: {percent} % {wide_bar}")
}

fn styled(bar: ProgressBar, action: &'static str, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    bar.with_style(style).with_message(action).with_finish(ProgressFinish::AndClear)
}
