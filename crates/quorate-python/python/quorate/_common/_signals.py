"""Handles SIGTERM and Ctrl-C for `serve`."""

import contextlib
import os
import signal
import threading
from collections.abc import Callable, Iterator
from typing import Any

from .. import _native

_SIGNALS = (signal.SIGTERM, signal.SIGINT)

#: How often an idle main thread wakes up. Any thread may receive a signal, and Python runs the
#: handler only when the main thread next does something.
SIGNAL_POLL = 0.25

_listeners: list[Callable[[int], None]] = []
_replaced: dict[int, Any] = {}
_forking = threading.local()


@contextlib.contextmanager
def stop_at_signal(stop: Callable[[], object], finish_within: float) -> Iterator[None]:
    """Calls `stop` at the first SIGTERM or Ctrl-C. A second one has its usual effect.

    If the block or one of its runs has still not ended long after that, Rust ends the process.

    That misses a call that hangs in `asyncio.to_thread`. After the first use in a process or its
    parent, it also misses native code that blocks the main thread or holds the GIL.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    watchdog = None

    def listen(number: int) -> None:
        if watchdog:
            watchdog.notice(number)
        stop()

    _listeners.append(listen)
    try:
        _install_handlers()
        watchdog = _native.Watchdog(finish_within)
        for number in _SIGNALS:
            # Rust's handlers restart system calls, so that Python's would not get to run.
            signal.siginterrupt(number, True)
        yield
    finally:
        if watchdog:
            watchdog.served()
        with contextlib.suppress(ValueError):  # A forked child has forgotten its listeners.
            _listeners.remove(listen)
        if not _listeners:
            _restore_handlers()


def take_back_signals() -> None:
    """Libraries install handlers of their own, which then run in addition to that of `serve`."""
    if threading.current_thread() is not threading.main_thread():
        return
    for number in list(_replaced):
        current = signal.getsignal(number)
        if not isinstance(current, _Handler) and current != signal.SIG_IGN:
            is_default = not callable(current) or current is signal.default_int_handler
            signal.signal(number, _Handler(None if is_default else current))


class _Handler:
    def __init__(self, displaced: Any) -> None:
        self._displaced = displaced

    def __call__(self, number: int, frame: object) -> None:
        _restore_handlers()
        for listener in _listeners:
            listener(number)
        if self._displaced:
            self._displaced(number, frame)


def _install_handlers() -> None:
    for number in _SIGNALS:
        if number not in _replaced:
            _replaced[number] = signal.signal(number, _Handler(None))


def _restore_handlers() -> None:
    while _replaced:
        number, handler = _replaced.popitem()
        signal.signal(number, signal.SIG_DFL if handler is None else handler)


def _block_during_fork() -> None:
    """Python would forget a signal that reaches the child before it has restored the handlers."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS) if _replaced else None


def _unblock_after_fork() -> None:
    if (mask := getattr(_forking, "mask", None)) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _reset_in_child() -> None:
    """The child doesn't serve, so it must respond to signals as if `serve` had never been called."""
    _listeners.clear()
    _restore_handlers()
    _unblock_after_fork()


os.register_at_fork(
    before=_block_during_fork, after_in_parent=_unblock_after_fork, after_in_child=_reset_in_child
)
