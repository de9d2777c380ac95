//! Notices the panics of every task on the simulation's thread. tokio would catch those of spawned tasks silently.

use std::cell::{Cell, RefCell};
use std::panic;
use std::sync::Once;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_core::internal::panic_message;

thread_local! {
    static FIRST: RefCell<Option<String>> = const { RefCell::new(None) };
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
}

/// How many panics are being printed, on any thread.
static PRINTING: AtomicUsize = AtomicUsize::new(0);

pub(super) fn install_hook() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            let file = panic.location().map_or("", |location| location.file());
            let text = explained(panic_message(panic.payload()), file);
            // This fails only while a thread exits.
            let _ = FIRST.try_with(|first| first.replace_with(|first| first.take().or(Some(text))));
            if !IS_QUIET.get() {
                PRINTING.fetch_add(1, Ordering::Relaxed);
                print(panic);
                PRINTING.fetch_sub(1, Ordering::Relaxed);
            }
        }));
    });
}

/// Whether panics still reach the hook. A service may have replaced it.
pub(super) fn are_noticed() -> bool {
    let was_quiet = IS_QUIET.replace(true);
    let _ = panic::catch_unwind(|| panic!("the simulator checks that it notices panics"));
    IS_QUIET.set(was_quiet);
    take().is_some()
}

/// Whether a panic is being printed. A backtrace can take many seconds on a busy machine, which is no endless loop.
pub(super) fn is_printing() -> bool {
    PRINTING.load(Ordering::Relaxed) > 0
}

/// Stops printing the panics of this thread, because minimising a failure repeats the same panic hundreds of times.
pub(super) fn quieten() {
    IS_QUIET.set(true);
}

/// The message of the first panic on this thread since the last call.
pub(super) fn take() -> Option<String> {
    FIRST.take()
}

/// Replaces tokio's advice to enable I/O, which a simulated service cannot follow.
fn explained(message: &str, file: &str) -> String {
    let needs_io = message.contains("enable_io") || message.contains("signal driver");
    let text = if !needs_io {
        message
    } else if file.contains("signal") {
        "the service waits for a real signal. Use `Me::terminated`, or `run_until_signal` of the node or its runner"
    } else {
        "the service uses a real socket. Use `Me::listen` and `Me::connect`, and model a database behind `Outside`"
    };
    text.to_owned()
}
