"""Runs native calls in the calling thread."""

import asyncio
from typing import Any

from .. import _native
from .._errors import Failed


def wait(call: _native.Call) -> Any:
    refuse_event_loop()
    return call.wait()


def refuse_event_loop() -> None:
    if is_in_event_loop():
        raise Failed("this call would block the event loop: use `await` with quorate.connect(..)")


def is_in_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
