"""Jobs that spread over the processes."""

from collections.abc import Callable
from typing import Unpack

from ._common import _arguments
from ._common._runs import JobOptions, JobSettings
from ._jobs import Job, Work


class Spread:
    """A named set of jobs that spread evenly over the processes that offer them."""

    def __init__(self, name: str, new_job: Callable[[JobSettings, Work], Job]) -> None:
        self.name = _arguments.text("name", name)
        self._new_job = new_job

    def __repr__(self) -> str:
        return f"<quorate.Spread {self.name!r}>"

    def job(self, name: str, work: Work, **options: Unpack[JobOptions]) -> Job:
        """Like `Client.job`. A continuous job moves as in a shutdown, and others between runs."""
        return self._new_job(JobSettings(name, spread=self.name, **options), work)
