"""The blocking client's jobs that spread over the processes."""

from collections.abc import Callable

from . import _arguments
from ._runs import JobSettings
from ._sync_jobs import Job
from ._sync_locks import Run


class Spread:
    """A named set of jobs that spread evenly over the processes that offer them."""

    def __init__(
        self, name: str, new_job: Callable[[JobSettings, Callable[[Run], object]], Job]
    ) -> None:
        self.name = _arguments.text("name", name)
        self._new_job = new_job

    def __repr__(self) -> str:
        return f"<quorate.sync.Spread {self.name!r}>"

    def job(
        self,
        name: str,
        work: Callable[[Run], object],
        *,
        every: float | None = None,
        cron: str | None = None,
        zone: str = "UTC",
        takeover: float = 10,
        finish_within: float = 10,
        timeout: float | None = None,
        attempts: int | None = None,
    ) -> Job:
        """See `quorate.Spread.job`."""
        settings = JobSettings(
            name, every, cron, zone, takeover, finish_within, timeout, attempts, self.name
        )
        return self._new_job(settings, work)
