"""A lock for coroutines of any event loop."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

_POLL_INTERVAL = 0.005


class Turns:
    """Lets one coroutine run at a time, in order. `asyncio.Lock` works only within one loop."""

    def __init__(self) -> None:
        self._waiting: dict[object, asyncio.AbstractEventLoop] = {}

    @contextlib.asynccontextmanager
    async def take(self) -> AsyncIterator[None]:
        ticket = object()
        self._waiting[ticket] = asyncio.get_running_loop()
        try:
            while self._next() is not ticket:
                await asyncio.sleep(_POLL_INTERVAL)
            yield
        finally:
            del self._waiting[ticket]

    def _next(self) -> object:
        # A loop that was stopped would never end its turn.
        return next(ticket for ticket, loop in self._waiting.copy().items() if loop.is_running())
