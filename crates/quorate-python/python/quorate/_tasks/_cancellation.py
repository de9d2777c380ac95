"""Ends a task that must not go on, even if it misses a cancellation."""

import asyncio
import sys
from collections.abc import Iterator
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
        if not self._count and self._task.cancel(self._message()):
            self._count = 1
            self._cleanup_ends = self._loop.time() + CLEANUP

    def enforce(self) -> None:
        """Like `request`, but repeats the cancellation once the time to clean up is over."""
        self.request()
        if self._timer is None:
            self._timer = self._loop.call_at(self._cleanup_ends, self._repeat)

    def withdraw(self, error: BaseException | None) -> bool:
        """Lets the task go on. Returns whether `error` is our cancellation, and nobody else's."""
        if self._timer:
            self._timer.cancel()
        for _ in range(self._count):
            self._task.uncancel()
        if not self._count or not isinstance(error, asyncio.CancelledError):
            return False
        others = self._task.cancelling()
        if others <= self._earlier:
            return True
        # Before Python 3.13, a `TaskGroup` whose child fails may cancel the task without ever
        # calling `uncancel`. Ignore the cancellations that had been handled when ours was sent.
        return sys.version_info < (3, 13) and all(
            isinstance(message, _Message) and others <= message.others
            for message in _unhandled_messages(error)
        )

    def _message(self) -> object:
        # Two cancellations can arrive as one exception, which must have the message of the first.
        for undelivered in _undelivered_messages(self._task):
            return undelivered
        message = _Message("cancelled by quorate")
        message.others = self._task.cancelling() - self._count
        return message

    def _repeat(self) -> None:
        if self._task.done():
            return
        message = self._message()
        if sys.version_info < (3, 12):
            _cancel_call_of_wait_for(self._task, message)
        self._task.cancel(message)
        self._timer = self._loop.call_later(_PAUSES[(self._count - 1) % len(_PAUSES)], self._repeat)
        self._count += 1


class _Message(str):
    """Marks a `CancelledError` as ours."""

    #: How often others had cancelled the task before.
    others: int


def _unhandled_messages(error: BaseException | None) -> Iterator[object]:
    """The messages of `error`, and of the cancellations whose cleanup it has interrupted."""
    is_handled = False
    while error is not None:
        if isinstance(error, asyncio.CancelledError) and not is_handled:
            yield error.args[0] if error.args else None
        # A timeout or a `TaskGroup` replaces its own cancellation with `raise .. from`.
        is_handled = isinstance(error, Exception) and error.__suppress_context__
        error = error.__context__


def _undelivered_messages(future: object) -> Iterator[object]:
    """The messages of the cancellations that a task, or one that it awaits, has yet to receive."""
    if getattr(future, "_must_cancel", False):
        yield getattr(future, "_cancel_message", None)
    for awaited in (getattr(future, "_fut_waiter", None), *getattr(future, "_children", ())):
        if awaited is not None:
            yield from _undelivered_messages(awaited)


def _cancel_call_of_wait_for(task: asyncio.Task[Any], message: object) -> None:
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
                other.cancel(message)
