"""The locks of `acquire_lock`, which last until they are released by name."""

import asyncio
from dataclasses import dataclass
from typing import Any

from . import _bridge
from ._errors import LockHeld
from ._locks import Lock
from ._log import logger
from ._node import Node


@dataclass(eq=False)
class _Held:
    lock: Lock
    ttl: float
    #: The task that has asked for the lock.
    task: asyncio.Task[Any] | None

    def task_ended(self, task: asyncio.Task[Any]) -> None:
        task.get_loop().call_later(self.ttl, self._warn)

    def _warn(self) -> None:
        if self.lock.is_held:
            text = "the lock %r has outlived its task by its TTL, and is held until release_lock"
            logger.warning(text, self.lock.name)


class ManagedLocks:
    def __init__(self) -> None:
        self._held: dict[str, _Held] = {}

    @property
    def is_any_held(self) -> bool:
        return any(held.lock.is_held for held in self._held.values())

    async def acquire(
        self, node: Node, name: str, ttl: float, timeout: float, task: asyncio.Task[Any] | None
    ) -> int | None:
        try:
            lock = await node._request(name, ttl, timeout).acquire()
        except LockHeld:
            return None
        held = self._held[name] = _Held(lock, ttl, task)
        if task:
            task.add_done_callback(held.task_ended)
        return lock.token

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
        return was_held

    async def release_all(self) -> None:
        locks = [held.lock for held in self._held.values()]
        await asyncio.gather(*(self.release(lock.name, lock.token) for lock in locks))
