"""What a row of the table does, and how a step is timed. `src/features/loads.rs` describes both."""

import time
from collections.abc import Iterator
from dataclasses import dataclass

import pydantic

HOUR = 3600
TURNS = 10
HOLD = 0.005

#: How long the changes of a backlog get to arrive.
SETTLE = 0.1


@dataclass(frozen=True)
class Load:
    feature: str
    size: int
    prefix: str
    keys: list[str]
    value: str

    @property
    def key(self) -> str:
        return self.keys[0]

    def batches(self) -> Iterator[list[str]]:
        """As many keys as fit into a transaction."""
        return (self.keys[first : first + 125] for first in range(0, len(self.keys), 125))

    def order(self) -> "Order":
        return Order(lines=[Line(sku=f"s{n}", count=n, price=1.5) for n in range(self.size)])


class Line(pydantic.BaseModel):
    sku: str
    count: int
    price: float
    note: str | None = None


class Order(pydantic.BaseModel):
    lines: list[Line]


def changed(value: bytes | None) -> bytes:
    """Another JSON string of the same size."""
    assert value
    return value[:-2] + (b'y"' if value.endswith(b'x"') else b'x"')


class Timer:
    """Repeats a step for a tenth of a second, after one that warms up."""

    def __init__(self) -> None:
        self._since = 0.0
        self._times: list[float] = []

    def __iter__(self) -> Iterator[None]:
        yield
        end = time.perf_counter() + 0.1
        while not self._times or time.perf_counter() < end:
            self.restart_step()
            yield
            self._times.append(time.perf_counter() - self._since)

    def restart_step(self) -> None:
        """The step so far was only its preparation."""
        self._since = time.perf_counter()

    def seconds(self) -> float | None:
        """The mean time of a step, if there was one."""
        return sum(self._times) / len(self._times) if self._times else None
