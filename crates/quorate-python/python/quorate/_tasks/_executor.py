"""Follows the calls in an event loop's default executor, such as those of `asyncio.to_thread`.

Cancelling such a call doesn't stop its thread, so the locks around it have to know when it ends.
"""

import asyncio
import inspect
from collections.abc import Callable
from concurrent.futures import Executor, Future
from dataclasses import dataclass
from typing import Any

from .._common import _scope


@dataclass(frozen=True, eq=False)
class ExecutorCall:
    #: The task that has begun the call.
    task: asyncio.Task[Any] | None
    #: What that task awaits.
    result: asyncio.Future[Any]
    #: Done once the function has returned, or can no longer start.
    ended: Future[None]

    def is_in_background_of(self, holder: asyncio.Task[Any] | None) -> bool:
        """Whether a task with work of its own, which `holder` has started, awaits the call."""
        if self.task is None or self.task is holder or self.result.cancelled():
            return False
        # `gather` and `wait` put each call into a task.
        return getattr(self.task.get_coro(), "cr_code", None) is not asyncio.to_thread.__code__


def follow(loop: asyncio.AbstractEventLoop, report: Callable[[ExecutorCall], None]) -> None:
    """Reports each call that begins in the scope of a lock, from now on.

    This wraps the loop's method and not its executor, which the program may replace at any time.
    """
    if not isinstance(loop.run_in_executor, _RunInExecutor):
        loop.run_in_executor = _RunInExecutor(loop, report)  # type: ignore[method-assign, assignment]


class _RunInExecutor:
    def __init__(
        self, loop: asyncio.AbstractEventLoop, report: Callable[[ExecutorCall], None]
    ) -> None:
        self._loop = loop
        self._run = loop.run_in_executor
        self._report = report

    def __call__(
        self, executor: Executor | None, func: Callable[..., Any], *args: Any
    ) -> asyncio.Future[Any]:
        scope = _scope.current.get()
        # The loop refuses a coroutine function.
        if executor is not None or not scope or inspect.iscoroutinefunction(func):
            return self._run(executor, func, *args)
        ended: Future[None] = Future()

        def call() -> Any:
            if not ended.set_running_or_notify_cancel():
                return None
            outside = _scope.current.set(scope)
            try:
                return func(*args)
            finally:
                _scope.current.reset(outside)
                ended.set_result(None)

        result = self._run(None, call)
        # This has no effect once the function has started.
        result.add_done_callback(lambda _: ended.cancel())
        self._report(ExecutorCall(asyncio.current_task(self._loop), result, ended))
        return result
