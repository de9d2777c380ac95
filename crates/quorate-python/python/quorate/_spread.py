"""Jobs that spread over the processes."""

from collections.abc import Callable

from . import _arguments
from ._jobs import Job, Work
from ._runs import JobSettings


class Spread:
    """A named set of jobs that spread evenly over the processes that offer them."""

    def __init__(self, name: str, new_job: Callable[[JobSettings, Work], Job]) -> None:
        self.name = _arguments.text("name", name)
        self._new_job = new_job

    def __repr__(self) -> str:
        return f"<quorate.Spread {self.name!r}>"

    def job(
        self,
        name: str,
        work: Work,
        *,
        every: float | None = None,
        cron: str | None = None,
        zone: str = "UTC",
        takeover: float = 10,
        finish_within: float = 10,
        timeout: float | None = None,
        attempts: int | None = None,
    ) -> Job:
        """Like `Client.job`. A continuous job moves as in a shutdown, and others between runs."""
        settings = JobSettings(
            name, every, cron, zone, takeover, finish_within, timeout, attempts, self.name
        )
        return self._new_job(settings, work)
