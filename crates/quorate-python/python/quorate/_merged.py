"""Multi-master data, which every node writes without a leader."""

from collections.abc import Callable

from . import _bridge, _native
from ._common._arguments import Data, data, integer, text

_LEVELS = ("eventual", "quorum", "strong")


class Merged:
    """Registers, counters and sets (CRDTs) that stay writable during a network partition.

    Reads return the data of this node, which converges with that of the others once they are
    connected. A write that raises `Unknown` may still count, so don't repeat an addition.
    """

    def __init__(self, node: Callable[[], _native.Node], level: str | None = None) -> None:
        self._node = node
        self._level = level

    def at_level(self, level: str) -> "Merged":
        """The same data, with writes that wait for a majority ("quorum") or all nodes ("strong").

        The default is `replication.consistency` if you have set it. Otherwise a write is
        acknowledged once it is on this node's disk ("eventual").
        """
        if text("level", level) not in _LEVELS:
            raise ValueError(f"level must be one of {', '.join(_LEVELS)}, not {level!r}")
        return Merged(self._node, level)

    async def get(self, name: str) -> bytes | None:
        """The value of a register, or None."""
        return self._data().get(text("name", name))

    async def set(self, name: str, value: Data) -> None:
        """Sets a register. Among concurrent writes, the last one wins."""
        await _bridge.run(self._data().set(text("name", name), _value("value", value)))

    async def delete(self, name: str) -> None:
        """Deletes a register."""
        await _bridge.run(self._data().delete(text("name", name)))

    async def count(self, name: str) -> int:
        """The sum of a counter, which begins at zero."""
        return self._data().count(text("name", name))

    async def add(self, name: str, by: int = 1) -> None:
        """Adds to a counter. `by` may be negative, and concurrent additions all count."""
        await _bridge.run(self._data().add(text("name", name), integer("by", by)))

    async def contains(self, name: str, element: Data) -> bool:
        """Whether a set has this element."""
        return self._data().contains(text("name", name), _value("element", element))

    async def elements(self, name: str) -> list[bytes]:
        """The elements of a set, in order."""
        return self._data().elements(text("name", name))

    async def insert(self, name: str, element: Data) -> None:
        """Inserts an element into a set. For each element, the last insertion or removal wins."""
        await _bridge.run(self._data().insert(text("name", name), _value("element", element)))

    async def remove(self, name: str, element: Data) -> None:
        """Removes an element from a set."""
        await _bridge.run(self._data().remove(text("name", name), _value("element", element)))

    def _data(self) -> _native.Merged:
        return self._node().merged(self._level)


def _value(name: str, value: Data) -> bytes:
    return data(name, value, hint="; convert it with str() or json.dumps()")
