"""Logs the tasks that outlive the run that has started them, such as the poller of a library."""

import asyncio
import contextvars
import gc
import weakref
from typing import Any

from . import _runs
from ._cancellation import CLEANUP
from ._held import HeldRun
from ._log import logger

#: The runs that wait for the next search of each event loop. One search serves them all.
_due: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, set[HeldRun]]
_due = weakref.WeakKeyDictionary()

_GATHER_FOR = 0.5
_NAMED_MAX = 10


def report_later(run: HeldRun) -> None:
    """The function of `run` has ended. Its tasks get the time to clean up."""
    asyncio.get_running_loop().call_later(CLEANUP, _add, run)


def _add(run: HeldRun) -> None:
    loop = asyncio.get_running_loop()
    if loop not in _due:
        loop.call_later(_GATHER_FOR, _search)
    _due.setdefault(loop, set()).add(run)


def _search() -> None:
    runs = _due.pop(asyncio.get_running_loop())
    leftovers: dict[str, list[str]] = {}
    for task in asyncio.all_tasks():
        run = _runs.run_of(_context_of(task))
        if run is not None and run in runs:
            function = getattr(task.get_coro(), "__qualname__", "?")
            leftovers.setdefault(run.name, []).append(f"{task.get_name()} ({function})")
    for name, tasks in leftovers.items():
        logger.warning(
            "a run of %r has ended, but tasks that it has started are still running without its "
            "lock. Start them in a TaskGroup, or end them in `finally`: %s",
            name,
            ", ".join(sorted(tasks)[:_NAMED_MAX]),
        )


def _context_of(task: asyncio.Task[Any]) -> contextvars.Context:
    if get_context := getattr(task, "get_context", None):
        context: contextvars.Context = get_context()
        return context
    # Python 3.11 has no accessor. The task's own context comes before those of its callbacks.
    contexts = (it for it in gc.get_referents(task) if isinstance(it, contextvars.Context))
    return next(contexts, contextvars.Context())
