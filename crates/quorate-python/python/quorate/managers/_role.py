"""Holds the primary role for the managers, whose programs ask `is_primary` or call `as_primary`."""

import asyncio
import contextlib
import logging
import threading
import time
from collections.abc import Callable

from .. import _native
from .._bridge import _log
from .._errors import Error
from .._jobs import Offer

#: How long the role waits for the program after it has been asked to move.
HANDOVER = 10.0


class ManagedRole:
    """Competes in a thread, so that the role doesn't depend on any one event loop.

    The thread ends when the node stops, or when the node replaces its failover settings.
    """

    def __init__(
        self,
        node: _native.Node,
        delay: float,
        loop: Callable[[], asyncio.AbstractEventLoop | None],
    ) -> None:
        self._loan: _native.Loan | None = None
        self._loop = loop
        self._call = node.as_primary(HANDOVER, None)
        name = "quorate primary"
        threading.Thread(target=self._compete, name=name, args=[delay], daemon=True).start()

    @property
    def is_primary(self) -> bool:
        return self._loan is not None and not self._loan.is_ending()

    @property
    def is_working(self) -> bool:
        return self._loan is not None and not self._loan.is_returned()

    def wind_down(self) -> None:
        self._call.wind_down()

    def _compete(self, delay: float) -> None:
        time.sleep(delay)
        inbox = _native.Inbox(self._call)
        try:
            while loan := inbox.next_loan():
                self._loan = loan
                loan.ends(None).wait()
                self._wait_for_program()
                loan.finish(None)
        except Error as error:
            _log.from_background(logging.ERROR, "this node can no longer be primary: %s", error)

    def _wait_for_program(self) -> None:
        """Code that has seen `is_primary` may still be running, up to its next `await`."""
        loop = self._loop()
        if loop and loop.is_running():
            turned = threading.Event()
            with contextlib.suppress(RuntimeError):  # The loop has just been closed.
                loop.call_soon_threadsafe(turned.set)
                while loop.is_running() and not turned.wait(0.05):
                    pass


class WorkingRole(Offer):
    """Competes with the function of `as_primary`."""

    @property
    def is_primary(self) -> bool:
        return any(not run.is_ending for run in self.runs)
