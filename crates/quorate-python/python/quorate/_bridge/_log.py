"""Passes the log lines of the native module to `logging`."""

import contextlib
import logging
import select
import threading

from .. import _native

logger = logging.getLogger("quorate")

_threads: dict[int, threading.Thread] = {}


def forward() -> None:
    lines, dropped = _native.log_lines()
    for level, text in lines:
        logger.log(level, "%s", text)
    if dropped:
        logger.warning("dropped %d log lines, because Python was not reading them", dropped)


def forward_in_background() -> None:
    """For processes without an event loop. The thread holds no lock, so a handler can't harm."""
    process = _native.process_id()
    if process not in _threads:
        thread = threading.Thread(target=_keep_forwarding, name="quorate-log", daemon=True)
        if _threads.setdefault(process, thread) is thread:
            # No thread can start while the interpreter exits.
            with contextlib.suppress(RuntimeError):
                thread.start()


def from_background(level: int, message: str, *arguments: object) -> None:
    """Logs from a thread that must survive whatever a handler raises."""
    with contextlib.suppress(BaseException):
        logger.log(level, message, *arguments)


def _keep_forwarding() -> None:
    queue = _native.Queue()
    poll = select.poll()
    poll.register(queue, select.POLLIN)
    while True:
        queue.drain()
        with contextlib.suppress(BaseException):
            forward()
        poll.poll()
