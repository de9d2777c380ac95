"""The locks of the blocking client."""

import functools
import inspect
from collections.abc import Callable
from typing import ParamSpec, TypeVar

from .. import _native
from .._bridge._blocking import refuse_event_loop, wait
from .._common import _deferred, _scope
from .._common._arguments import refuse_generator
from .._common._cached_property import cached_property
from .._common._held_lock import HeldLock, HeldRun, used_request
from ._keys import Keys

P = ParamSpec("P")
T = TypeVar("T")


class Lock(HeldLock):
    """See `quorate.Lock`. Blocking code can't be cancelled, so call `check` between its steps."""

    @cached_property
    def state(self) -> Keys:
        """The keys, fenced by this lock even in threads outside of its scope."""
        return Keys(self._loan.state)

    def ends(self, timeout: float | None = None) -> bool:
        """Waits until the holder should finish. Returns False if `timeout` passes first."""
        return self.is_ending or bool(wait(self._ends(timeout)))


class Run(Lock, HeldRun):
    """See `quorate.Run`."""


class LockRequest(_native.LockBlock):
    """Holds a lock during a `with` block, or during each call of a function that it decorates.

    `__exit__` is native, because a signal handler could raise at the start of a Python method.
    """

    def __init__(self, name: str, call: Callable[[], _native.Call]) -> None:
        self._name = name
        self._call = call
        self._is_used = False

    def __enter__(self) -> Lock:
        if self._is_used:
            raise used_request()
        self._is_used = True
        refuse_event_loop()
        fence = _scope.Fence()
        try:
            loan = self._acquire(self._call(), self._name, (_scope.current, fence))
            fence.lock = lock = Lock(self._name, loan)
            _scope.enter(fence)
            return lock
        except BaseException:
            self._abandon()  # Keep this first: Python checks for signals after each call.
            raise

    def __call__(self, function: Callable[P, T]) -> Callable[P, T]:
        refuse_generator("a locked function", function)
        if inspect.iscoroutinefunction(function):
            raise TypeError("an async function would run after the release: use quorate.connect")

        @functools.wraps(function)
        def locked(*args: P.args, **kwargs: P.kwargs) -> T:
            with LockRequest(self._name, self._call):
                result = function(*args, **kwargs)
            _deferred.refuse_coroutine("a locked function", result)
            _deferred.refuse("a locked function", function, result)
            return result

        return locked
