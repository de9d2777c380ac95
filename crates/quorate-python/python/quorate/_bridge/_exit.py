"""Stops whatever is still running when the interpreter exits.

Python first shuts down its thread pools, then waits for the threads that aren't daemons, and
finally calls the `atexit` handlers. A run may need a pool, so jobs finish before the first step.
Nodes and clients stop in the last one, because other threads may use them until then.

A thread that isn't a daemon keeps jobs on offer after the main thread has returned, but some
versions of Python, such as 3.12.1, can't start a thread for a run by then.
"""

import atexit
import contextlib
import functools
import importlib
import threading
from typing import Any

from .. import _native
from . import _log


@atexit.register
def _stop_all() -> None:
    _wait(_native.stop_all())


@functools.cache
def finish_jobs_before_pools() -> None:
    # CPython has no public hook for this step. Without the private one, `_stop_all` ends the jobs.
    with contextlib.suppress(AttributeError, ImportError, RuntimeError):
        # Hooks run in reverse order, so those of the pools must be registered first.
        threads: Any = importlib.import_module("concurrent.futures.thread")
        processes: Any = importlib.import_module("concurrent.futures.process")
        pools = (threads._threads_queues, processes._threads_wakeups)
        threading._register_atexit(_finish_jobs, pools)  # type: ignore[attr-defined]


def _finish_jobs(pools: tuple[Any, ...]) -> None:
    others = set(threading.enumerate()) - {threading.main_thread()}
    # A program may return from its main thread, and go on serving in another one.
    if all(it.daemon or any(it in pool for pool in pools) for it in others):
        _wait(_native.finish_all_jobs())


def _wait(call: _native.Call | None) -> None:
    if call:
        call.wait()
        _log.forward()
