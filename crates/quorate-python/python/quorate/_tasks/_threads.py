"""Runs blocking functions beside the event loop."""

import asyncio
import contextlib
import contextvars
import threading
from collections.abc import Callable
from typing import Any, TypeVar

from .. import _bridge
from .._bridge._log import logger

T = TypeVar("T")


async def in_thread(function: Callable[[], T], ended: Callable[[], None] = lambda: None) -> T:
    """Calls `function` and then `ended` in a new thread, even if the caller is cancelled."""
    future: asyncio.Future[tuple[Any, BaseException | None]]
    future = asyncio.get_running_loop().create_future()
    context = contextvars.copy_context()

    def call() -> None:
        try:
            outcome: tuple[Any, BaseException | None] = (context.run(function), None)
        except BaseException as error:  # noqa: BLE001 - it is raised in the caller
            outcome = (None, error)
        try:
            if outcome[1] is not None and future.cancelled():
                logger.error("a thread failed after its caller was cancelled", exc_info=outcome[1])
        finally:
            ended()
            settle_from_any_thread(future, outcome)

    try:
        # Unlike the threads of an executor, a daemon can't keep the interpreter from exiting.
        threading.Thread(target=call, name="quorate-work", daemon=True).start()
    except RuntimeError:
        ended()
        raise
    result: T
    result, error = await future
    if error is not None:
        raise error
    return result


def settle_from_any_thread(future: asyncio.Future[Any], value: object) -> None:
    with contextlib.suppress(RuntimeError):  # The loop is closed.
        future.get_loop().call_soon_threadsafe(_bridge.settle, future, value)
