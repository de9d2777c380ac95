"""The locks of `acquire_lock`, which last until they are released by name."""

import asyncio
import secrets
import weakref
from dataclasses import dataclass
from typing import Any

from . import _bridge
from ._errors import Deadlock, LockHeld
from ._locks import Lock
from ._log import logger
from ._node import Node


@dataclass(eq=False)
class _Held:
    lock: Lock
    ttl: float
    #: The task that has asked for the lock.
    task: asyncio.Task[Any] | None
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
        self._held: dict[str, _Held] = {}
        self._owners: weakref.WeakKeyDictionary[object, _Owner] = weakref.WeakKeyDictionary()

    @property
    def is_any_held(self) -> bool:
        return any(held.lock.is_held for held in self._held.values())

    async def acquire(
        self, node: Node, name: str, ttl: float, timeout: float, task: asyncio.Task[Any] | None
    ) -> int | None:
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
        held = self._held[name] = _Held(lock, ttl, task, owner)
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

    async def release(self, name: str, token: int) -> bool:
        """Returns whether the lock was still held. Cancelling this doesn't stop the release."""
        held = self._held.get(name)
        if held is None or held.lock.token != token:
            return False
        del self._held[name]
        if held.task:
            held.task.remove_done_callback(held.task_ended)
        was_held = held.lock.is_held
        held.lock._close()
        await _bridge.run(held.lock._loan.released())
        if held.owner:
            held.owner.locks.discard(name)
        return was_held

    async def release_all(self) -> None:
        locks = [held.lock for held in self._held.values()]
        await asyncio.gather(*(self.release(lock.name, lock.token) for lock in locks))
