"""Lets a program of the managers hand the role over before SIGTERM ends it."""

import asyncio
import os
import signal
import threading
from collections.abc import Callable

from .._common._signals import SIGNAL_POLL


class Sigterm:
    """Only delays the default effect. A program that handles the signal ends by itself, and its
    exit stops the node.
    """

    def __init__(self, hand_over: Callable[[], None]) -> None:
        self.has_arrived = False
        self._hand_over = hand_over
        self._process = os.getpid()

    def install(self) -> None:
        """Call this from the event loop."""
        if _is_main_thread() and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
            self._process = os.getpid()
            signal.signal(signal.SIGTERM, self._handle)
            self.keep_waking()

    def uninstall(self) -> None:
        if _is_main_thread() and signal.getsignal(signal.SIGTERM) == self._handle:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)

    def keep_waking(self) -> None:
        """Wakes the running event loop regularly, so that the handler runs even if it is idle."""
        if signal.getsignal(signal.SIGTERM) == self._handle:
            asyncio.get_running_loop().call_later(SIGNAL_POLL, self.keep_waking)

    def _handle(self, number: int, frame: object) -> None:
        # A later handler of the program may call the one that it has replaced.
        if signal.getsignal(signal.SIGTERM) != self._handle:
            return
        self.uninstall()
        if self._process != os.getpid():
            signal.raise_signal(signal.SIGTERM)
        self.has_arrived = True
        # The handover needs the event loop, which this handler has interrupted.
        threading.Thread(target=self._end_process, name="quorate handover").start()

    def _end_process(self) -> None:
        try:
            self._hand_over()
        finally:
            os.kill(os.getpid(), signal.SIGTERM)
            # The kernel drops that signal for process 1, as in a container.
            if signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
                os._exit(128 + signal.SIGTERM)


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()
