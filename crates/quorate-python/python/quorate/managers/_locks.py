"""The locks of `acquire_lock`, which last until they are released by name."""

import asyncio
import secrets
import sys
import weakref
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Any

from .. import _bridge
from .._bridge._blocking import is_in_event_loop
from .._bridge._log import logger
from .._common import _scope
from .._errors import Deadlock, LockHeld
from .._locks import Lock
from .._node import Node


class _Request(_scope.Fence):
    """A call of `acquire_lock`. Once it has succeeded, its lock fences the caller."""

    def __init__(self) -> None:
        super().__init__()
        #: The task that has asked for the lock.
        self.task = _calling_task()


@dataclass(eq=False)
class _Held:
    lock: Lock
    ttl: float
    request: _Request
    owner: "_Owner | None"

    def task_ended(self, task: asyncio.Task[Any]) -> None:
        task.get_loop().call_later(self.ttl, self._warn)

    def _warn(self) -> None:
        if self.lock.is_held:
            text = "the lock %r has outlived its task by its TTL, and is held until release_lock"
            logger.warning(text, self.lock.name)


class _Owner:
    """Each task is an owner, so that a cycle of waiting tasks is detected."""

    def __init__(self, node: Node, task: asyncio.Task[Any]) -> None:
        self.name = f"{node.info().node_id}/{task.get_name()[:64]}/{secrets.token_hex(8)}"
        #: The locks that it holds or waits for.
        self.locks: set[str] = set()


class ManagedLocks:
    def __init__(self) -> None:
        self._held: dict[tuple[str, int], _Held] = {}
        self._owners: weakref.WeakKeyDictionary[object, _Owner] = weakref.WeakKeyDictionary()

    @property
    def is_any_held(self) -> bool:
        return any(held.lock.is_held for held in self._held.values())

    def acquire(
        self, node: Callable[[], Node], name: str, ttl: float, timeout: float
    ) -> Coroutine[Any, Any, int | None]:
        """Not async, because `wait_for` and `gather` would run it in a task that ends at once."""
        request = _Request()
        _scope.enter(request)

        async def acquire() -> int | None:
            try:
                return await self._acquire(node(), name, ttl, timeout, request)
            finally:
                request.is_void = request.lock is None

        return acquire()

    async def _acquire(
        self, node: Node, name: str, ttl: float, timeout: float, request: _Request
    ) -> int | None:
        task = request.task
        owner = self._enter_owner(node, name, task)
        lock = None
        try:
            lock = await node._request(name, ttl, timeout, owner.name if owner else None).acquire()
        except Deadlock as error:
            logger.warning("%s", error)
            return None
        except LockHeld:
            return None
        finally:
            if owner and lock is None:
                owner.locks.discard(name)
        lock._enter(task)
        request.lock = lock
        held = self._held[name, lock.token] = _Held(lock, ttl, request, owner)
        if task:
            task.add_done_callback(held.task_ended)
        return lock.token

    def _enter_owner(self, node: Node, name: str, task: asyncio.Task[Any] | None) -> _Owner | None:
        """An owner would get its own lock again, so a second call for it has none."""
        if task is None:
            return None
        if task not in self._owners:
            self._owners[task] = _Owner(node, task)
        owner = self._owners[task]
        if name in owner.locks:
            return None
        owner.locks.add(name)
        return owner

    def release(self, name: str, token: int) -> Coroutine[Any, Any, bool]:
        """Returns whether the lock was still held. Cancelling this doesn't stop the release.

        Not async, so that it ends the fence of the caller, in whichever task the release runs.
        """
        held = self._held.get((name, token))
        if held:
            # If the lock was handed to another task, the holder's other tasks are not its work.
            if (error := sys.exception()) and _calling_task() is held.request.task:
                held.lock._note_exception(error)
            _scope.leave(held.request, held.request.task)
        return self._release(name, token)

    async def release_all(self) -> None:
        """The holders don't know of it, so they stay fenced."""
        for held in self._held.values():
            held.lock._loan.interrupt()
        await asyncio.gather(*(self._release(name, token) for name, token in self._held))

    async def _release(self, name: str, token: int) -> bool:
        held = self._held.pop((name, token), None)
        if held is None:
            return False
        lock, task = held.lock, held.request.task
        if task:
            task.remove_done_callback(held.task_ended)
        was_held = lock.is_held
        lock._close()
        released = _bridge.begin(lock._loan.released())
        if owner := held.owner:
            released.add_done_callback(lambda _: owner.locks.discard(name))
        # Waiting for a thread could deadlock: the code after this call may be what ends it.
        if not lock._keepers:
            await asyncio.shield(released)
        return was_held


def _calling_task() -> asyncio.Task[Any] | None:
    return asyncio.current_task() if is_in_event_loop() else None
