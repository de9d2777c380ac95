"""Logs the tasks that outlive the run that has started them, such as the poller of a library."""

import asyncio
import weakref

from .._bridge._log import logger
from .._common import _runs, _scope
from .._common._held_lock import HeldRun
from ._cancellation import CLEANUP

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
        run = _runs.run_of(_scope.context_of(task))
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
