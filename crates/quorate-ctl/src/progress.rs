//! The progress of long commands. It is drawn on standard error if that is a terminal, and vanishes when it is dropped.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// Counts keys, whose total is unknown.
pub(crate) fn keys(action: &'static str) -> ProgressBar {
    styled(ProgressBar::no_length(), action, "{msg}: {human_pos} keys")
}

/// Shows which share of `total` steps is done.
pub(crate) fn share(action: &'static str, total: u64) -> ProgressBar {
    styled(ProgressBar::new(total), action, "{msg}: {percent} % {wide_bar}")
}

/// Shows for how long a command has been waiting.
pub(crate) fn waiting(action: &'static str) -> ProgressBar {
    let bar = styled(ProgressBar::no_length(), action, "{msg}: {elapsed}");
    bar.enable_steady_tick(Duration::from_secs(1));
    bar
}

fn styled(bar: ProgressBar, action: &'static str, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    bar.with_style(style).with_message(action).with_finish(ProgressFinish::AndClear)
}
