"""Handles SIGTERM and Ctrl-C for `serve`."""

import contextlib
import os
import signal
import threading
from collections.abc import Callable, Iterator
from typing import Any

from . import _native

_SIGNALS = (signal.SIGTERM, signal.SIGINT)

_listeners: list[Callable[[int], None]] = []
_replaced: dict[int, Any] = {}


@contextlib.contextmanager
def stop_at_signal(stop: Callable[[], object], finish_within: float) -> Iterator[None]:
    """Calls `stop` at the first SIGTERM or Ctrl-C. A second one has its usual effect.

    If the block or one of its runs has still not ended long after that, Rust ends the process.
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
        _listeners.remove(listen)
        if not _listeners:
            _restore_handlers()


def _install_handlers() -> None:
    process = os.getpid()

    def handle(number: int, _: object) -> None:
        _restore_handlers()
        if os.getpid() != process:  # A forked child has inherited this handler.
            return signal.raise_signal(number)
        for listener in _listeners:
            listener(number)

    for number in _SIGNALS:
        if number not in _replaced:
            _replaced[number] = signal.signal(number, handle)


def _restore_handlers() -> None:
    while _replaced:
        number, handler = _replaced.popitem()
        signal.signal(number, signal.SIG_DFL if handler is None else handler)
