"""Stops whatever is still running when the interpreter exits."""

import atexit
import os
import select
import time

from . import _bridge, _native

_WAIT = 15.0

#: The nodes and clients that have not been closed.
running: set[_native.State] = set()


@atexit.register
def _stop_all() -> None:
    states = list(running)
    if not states:
        return
    # There may be no event loop any more, so this drains a queue by itself.
    queue, poll = _native.Queue(), select.poll()
    poll.register(queue, select.POLLIN)
    for state in states:
        state.stop().start(queue, 0)
    pending, end = len(states), time.monotonic() + _WAIT
    while pending and (left := end - time.monotonic()) > 0:
        poll.poll(left * 1000)
        pending -= len(queue.drain())
        _bridge.forward_log()
    if pending:
        _bridge.logger.error("the node did not stop within %g s; exiting anyway", _WAIT)


os.register_at_fork(after_in_child=running.clear)
