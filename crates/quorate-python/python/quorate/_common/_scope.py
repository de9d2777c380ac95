"""The locks under which the calling code runs. They fence its writes, whichever handle it uses.

A task inherits the scope in which it was created. Rust decides which of those locks still count:
all but the ones that were released cleanly.
"""

import asyncio
import contextlib
import contextvars
import gc
from collections.abc import Callable
from typing import Any

from .. import _native
from ._held_lock import HeldLock


class Fence:
    """One lock in a scope. A manager's lock enters the scope before it has been acquired."""

    def __init__(self, lock: HeldLock | None = None) -> None:
        self.lock = lock
        #: Set if the lock was never acquired.
        self.is_void = False

    @property
    def is_over(self) -> bool:
        return self.is_void or self.lock is not None and self.lock._loan.is_released()


#: The outermost lock comes first.
current: contextvars.ContextVar[tuple[Fence, ...]]
current = contextvars.ContextVar("quorate scope", default=())


def locks() -> list[HeldLock]:
    return [fence.lock for fence in current.get() if fence.lock]


def enter(fence: Fence) -> None:
    current.set((*(outer for outer in current.get() if not outer.is_over), fence))


def leave(fence: Fence, holder: asyncio.Task[Any] | None) -> None:
    """Ends `fence` for the caller, and for the task that has entered it, if that is another one."""
    _remove(fence)
    if holder is not None:
        with contextlib.suppress(RuntimeError):  # It is the caller's own context.
            context_of(holder).run(_remove, fence)


def _remove(fence: Fence) -> None:
    current.set(tuple(other for other in current.get() if other is not fence))


def fenced(state: Callable[[], _native.State]) -> Callable[[], _native.State]:
    """Wraps the function through which each call of a client gets its state, once, at its start."""

    def in_current_scope() -> _native.State:
        if current.get():
            return state().in_scope([lock._loan for lock in locks()])
        return state()

    return in_current_scope


def context_of(task: asyncio.Task[Any]) -> contextvars.Context:
    if get_context := getattr(task, "get_context", None):
        context: contextvars.Context = get_context()
        return context
    # Python 3.11 has no accessor. The task's own context comes before those of its callbacks.
    contexts = (it for it in gc.get_referents(task) if isinstance(it, contextvars.Context))
    return next(contexts, contextvars.Context())
