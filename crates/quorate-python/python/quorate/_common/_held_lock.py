"""What the locks and runs of both APIs have in common."""

from datetime import UTC, datetime, tzinfo

from .. import _native
from .._errors import Failed, LockLost
from ._arguments import seconds, text


class HeldLock:
    """A held lock. Rust extends it, also while Python is busy."""

    def __init__(self, name: str, loan: _native.Loan, zone: tzinfo = UTC) -> None:
        self.name = name
        #: The fencing token. Each later holder has a higher one.
        self.token: int = loan.token
        self._loan = loan
        self._zone = zone

    def __repr__(self) -> str:
        kind = "Run" if isinstance(self, HeldRun) else "Lock"
        return f"<quorate.{kind} {self.name!r} token={self.token}>"

    @property
    def is_held(self) -> bool:
        """Whether the lock is held right now. It needs no event loop, and works in any thread."""
        return self._loan.is_held()

    @property
    def is_ending(self) -> bool:
        """Whether `ends` would return at once."""
        return self._loan.is_ending()

    def check(self) -> None:
        """Raises `LockLost` unless the lock is held. Call it between the steps of blocking work."""
        if self.is_held:
            return
        if self._loan.is_returned():
            raise released(self.name)
        raise loss_of(self.name)

    def _ends(self, timeout: float | None) -> _native.Call:
        wait = None if timeout is None else seconds("timeout", timeout, may_be_zero=True)
        return self._loan.ends(wait)


class HeldRun(HeldLock):
    """The lock of a job or of the primary, during one call of its function."""

    @property
    def due(self) -> datetime:
        """When this run of a cron job was due, in the job's zone. A retry has the same time."""
        return datetime.fromtimestamp(self._scheduled()[0], self._zone)

    def key(self, step: str) -> str:
        """An idempotency key for one step of this run of a cron job."""
        return self._scheduled()[1] + text("step", step)

    def _scheduled(self) -> tuple[float, str]:
        if self._loan.run is None:
            raise Failed("only the runs of a job with cron= have a due time and keys")
        return self._loan.run


def lock_arguments(
    name: str, ttl: float, timeout: float, owner: str | None
) -> tuple[str, float, float, str | None]:
    wait = seconds("timeout", timeout, may_be_zero=True)
    named = None if owner is None else text("owner", owner)
    return text("name", name), seconds("ttl", ttl), wait, named


def loss_of(name: str) -> LockLost:
    return LockLost(f'the lock "{name}" was lost, and somebody else may hold it')


def released(name: str) -> LockLost:
    return LockLost(f'the lock "{name}" has been released: use it only in its block')


def used_request() -> Failed:
    return Failed("this request for a lock has been used: call lock() for each block")
