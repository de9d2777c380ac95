"""Ends a task that must not go on, even if it misses a cancellation."""

import asyncio
import sys
from typing import Any

#: How long a cancelled task that has lost its lock may clean up.
CLEANUP = 2.0

#: The pauses between later cancellations. A loop around `wait_for` can be cancelled in only one of
#: three turns of the event loop, so they come in consecutive turns.
_PAUSES = (0, 0, 0, 0.1)


class Cancellation:
    """Cancels one task, and counts how often."""

    def __init__(self, task: asyncio.Task[Any]) -> None:
        self._task = task
        self._loop = task.get_loop()
        self._earlier = task.cancelling()
        self._count = 0
        self._cleanup_ends = 0.0
        self._timer: asyncio.TimerHandle | None = None

    def request(self) -> None:
        """Cancels the task only once, so that it can clean up."""
        if not self._count and self._task.cancel():
            self._count = 1
            self._cleanup_ends = self._loop.time() + CLEANUP

    def enforce(self) -> None:
        """Like `request`, but repeats the cancellation once the time to clean up is over."""
        self.request()
        if self._timer is None:
            self._timer = self._loop.call_at(self._cleanup_ends, self._repeat)

    def withdraw(self) -> bool:
        """Lets the task go on. Returns whether it was cancelled, and by nobody else."""
        if self._timer:
            self._timer.cancel()
        for _ in range(self._count):
            self._task.uncancel()
        return self._count > 0 and self._task.cancelling() <= self._earlier

    def _repeat(self) -> None:
        if self._task.done():
            return
        if sys.version_info < (3, 12):
            _cancel_call_of_wait_for(self._task)
        self._task.cancel()
        self._timer = self._loop.call_later(_PAUSES[(self._count - 1) % len(_PAUSES)], self._repeat)
        self._count += 1


def _cancel_call_of_wait_for(task: asyncio.Task[Any]) -> None:
    """If `task` is in the `wait_for` of Python 3.11, cancels the task that it waits for.

    That `wait_for` swallows a cancellation if its call has finished, and a call that needn't wait,
    such as `get` of a full queue, always finishes first. Only private fields link the two tasks.
    """
    waiter = getattr(task, "_fut_waiter", None)
    wake_up = getattr(asyncio.tasks, "_release_waiter", None)
    if waiter is None or wake_up is None:
        return
    for other in asyncio.all_tasks():
        for callback, _ in getattr(other, "_callbacks", None) or ():
            if getattr(callback, "func", None) is wake_up and callback.args == (waiter,):
                other.cancel()
